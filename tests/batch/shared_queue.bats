#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A batch whose queue also has other jobs, or the items of other runs.
# shellcheck disable=SC2016,SC2030,SC2031 # the commands' variables; each test's own

load ../helper
load ../lib/batch

# ./job prints its item and the file `version`, once the file hold-ITEM is gone.
node_and_job() {
	batch_node
	echo old >version
	install /dev/stdin job <<-'EOF'
		#!/bin/sh
		echo "$1" >>ran
		while [ -e "hold-$1" ]; do sleep 0.1; done
		echo "$1 $(cat version)"
	EOF
}

@test "beside another job, --fresh repeats an idle batch and joins a running one" {
	node_and_job
	touch hold-other hold-2
	ringfs submit -Q q other
	start w work -Q q -j3 -- ./job
	wait_for 30 ran 1
	ringfs map -Q q <<<1
	echo new >version
	seq 2 | tee m.in >joins.in
	start m map -Q q -k --fresh
	wait_for 30 test -s m.out
	[ "$(<m.out)" = '1 new' ]
	wait_for 30 ran 4
	start joins map -Q q -k --fresh
	wait_for 30 test -s joins.out
	rm hold-*
	ends m 0
	ends joins 0
	ran 4
	kill "${PID[w]}"
	ends w 0
}

@test "--fresh waits for the commands of a killed map, even if they ignore SIGTERM" {
	node_and_job
	sed -i '1a trap "" TERM' job
	touch hold-2
	seq 2 | tee m.in >fresh.in
	start m map -Q q -j1 ./job
	wait_for 30 ran 2
	kill -KILL "${PID[m]}"
	ends m 137
	echo new >version
	start fresh map -Q q -j1 -k --fresh ./job
	wait_for 30 ran_at_least 3
	rm hold-2
	ends fresh 0
	seq -f '%g new' 2 | cmp - fresh.out
}

@test "--fresh waits for the commands that ^C has stopped, whether or not that map is then killed" {
	node_and_job
	sed -i '1a trap "touch stopped" TERM' job
	seq 2 | tee m.in >fresh.in
	local signal queue=-Qq
	for signal in 0 KILL; do
		echo old >version
		: >ran
		rm -f stopped
		touch hold-2
		start m map ${queue:+"$queue"} -j1 ./job {} $signal
		wait_for 30 ran 2
		kill -INT "${PID[m]}"
		wait_for 30 test -e stopped
		kill -$signal "${PID[m]}" || gone "${PID[m]}"
		echo new >version
		start fresh map ${queue:+"$queue"} -j1 -k --fresh ./job {} $signal
		wait_for 30 ran_at_least 3
		rm hold-2
		ends fresh 0
		seq -f '%g new' 2 | cmp - fresh.out
		wait "${PID[m]}" || true
		queue=
	done
}

@test "--fresh runs the items again after the clock has stepped back" {
	RINGFS_CLOCK_S=3600 LD_PRELOAD=$TOOLS/../shim/clock.so \
		ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 node_and_job
	ringfs map -Q q ./job <<<1
	ringfs map ./job <<<1
	stop_node a
	batch_node
	ringfs map --fresh -Q q ./job <<<1
	ringfs map --fresh ./job <<<1
	ran 4
}

@test "an edit also outdates a result that arrives while the next map reads its table" {
	node_and_job
	touch hold-1
	echo 1 >first.in
	start first map --csv ./job
	wait_for 30 ran 1
	sed -i 's/cat version/echo edited/' job
	mkfifo table
	start second map --csv -a table ./job
	{
		rm hold-1
		ends first 0
		echo 1
	} >table
	ends second 0
	[ "$(<second.out)" = '1 edited' ]
}

@test "--fresh that is interrupted before the end of its input says to start over" {
	node_and_job
	touch hold-1
	mkfifo m.in
	start m map -Q q --fresh ./job
	{
		echo 1
		wait_for 30 ran 1
		kill "${PID[m]}"
		ends m 143
	} >m.in
	grep 'run the same command again to start over' m.err
}

@test "map refuses a queue with other jobs, unless -Q names it or there is no command" {
	node_and_job
	touch hold-a
	ringfs submit -Q mail a b
	start w work -Q mail -- ./job
	wait_for 30 ran 1
	RINGFS_QUEUE=mail run -78 ringfs map echo <<<1
	[[ $output == *"2 other jobs in the queue 'mail'"* ]]
	run -78 env -C "$M/queues/mail" "$RINGFS_BIN" map echo <<<1
	counts mail waiting 1
	echo 1 >m.in
	RINGFS_QUEUE=mail start m map
	wait_for 30 counts mail waiting 2
	ringfs map -Q mail echo <<<1
	ends m 0
	rm hold-a
	kill "${PID[w]}"
	ends w 0
}

@test "map runs in RINGFS_QUEUE, without a warning, if its input has all waiting jobs" {
	node_and_job
	export RINGFS_QUEUE=q
	ringfs submit --priority 9 3
	run -0 ringfs map ./job </dev/null
	run -78 ringfs map ./job <<<1
	run -0 ringfs map -j1 -k ./job < <(seq 3)
	[ "$output" = "$(seq -f '%g old' 3)" ]
}

@test "beside another worker, a stream waits until it has named the other jobs or they have ended" {
	node_and_job
	export RINGFS_QUEUE=q
	touch hold-a
	ringfs submit a b
	start w work -- ./job
	wait_for 30 ran 1
	mkfifo m.in
	start m map echo
	{
		echo 1
		wait_for 30 grep "nothing runs yet: the queue 'q'" m.err
		counts q waiting 1
		rm hold-a
		wait_for 30 test -s m.out
	} >m.in
	ends m 0
	grep -x b ran
	kill "${PID[w]}"
	ends w 0
}

@test "a map joins a running batch in RINGFS_QUEUE although a job arrives before its input" {
	node_and_job
	export RINGFS_QUEUE=q
	touch hold-1
	echo 1 >first.in
	start first map -j1 ./job
	wait_for 30 ran 1
	mkfifo m.in
	start m map -j1 ./job
	{
		# More than a pipe holds, so map has opened the queue when this returns.
		yes '' | head -n 200000
		ringfs submit other
		echo 2
	} >m.in
	ends m 0
	[ "$(<m.out)" = '2 old' ]
	rm hold-1
	ends first 0
}

@test "map warns once that it runs later jobs of RINGFS_QUEUE, but not for -Q or another map's items" {
	node_and_job
	local queue
	export RINGFS_QUEUE
	echo 1 >m.in
	for RINGFS_QUEUE in implicit named items; do
		touch hold-1
		: >ran
		queue=()
		[ $RINGFS_QUEUE != named ] || queue=(-Q named)
		start m map "${queue[@]}" -j2 ./job
		wait_for 30 ran 1
		if [ $RINGFS_QUEUE = items ]; then ringfs map <<<a; else ringfs submit a b; fi
		ringfs wait a
		[ $RINGFS_QUEUE = items ] || ringfs wait b
		rm hold-1
		ends m 0
		cat m.err >>said
	done
	[ "$(wc -l <said)" = 1 ]
	grep "jobs that no map has submitted to the queue 'implicit'" said
}

@test "an item that arrives alone on a stream costs two log entries" {
	batch_node
	local before item line
	log_index() { cut -d ' ' -f 1 "$M/status/hash"; }
	mkfifo m.in m.out
	start m map echo
	{
		for item in {0..40}; do
			echo "$item"
			read -r line
			[ "$line" = "$item" ]
			before=${before-$(log_index)}
		done
		(($(log_index) - before < 3 * 40))
		exec >&- # end the input while the output is still open
		ends m 0
	} >m.in <m.out
}

@test "a batch in RINGFS_QUEUE resumes after a restart, beside a parked job" {
	node_and_job
	export RINGFS_QUEUE=q
	seq 2 >m.in
	start m map
	wait_for 30 counts q waiting 2
	kill "${PID[m]}"
	ends m 143
	ringfs submit other
	ringfs cancel other
	stop_node a
	batch_node
	ringfs map ./job <m.in
	ran 2
}

@test "map warns of late output of another worker's command, also in a second run" {
	batch_node
	printf '%s\n' late timely >m.in
	start m map -Q q
	wait_for 30 counts q waiting 2
	ringfs work -Q q --once -- sh -c '[ $0 = timely ] || { read -r _ <never & }'
	echo >never
	ends m 0
	grep "'late': the command has left a process behind" m.err
	run -0 ringfs map -Q q <m.in
	[[ $output == *"'late': the command has left"* && $output != *timely* ]]
}

@test "the field batch of a watch's counts follows the fields of earlier releases" {
	node_and_job
	touch hold-1
	echo 1 >m.in
	start m map -Q q -- ./job
	wait_for 30 ran 1
	{
		echo watch >&0
		read -r counts
	} <>"$M/queues/q/ctl"
	[ "$(sed 's/=[^ ]*//g' <<<"$counts")" = \
		'counts left failed done workers retrying paused series discards batch' ]
	rm hold-1
	ends m 0
}
