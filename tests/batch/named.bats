#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# map -Q: a queue that also has other jobs, or the items of other runs.
# shellcheck disable=SC2016 # the commands' own variables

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

@test "an input of which the queue has an item is refused, and adds no item" {
	node_and_job
	ringfs map -Q q ./job ::: old
	ringfs submit -Q q failed
	ringfs cancel -Q q failed
	echo new >version
	local item
	for item in old failed; do
		# The item comes after several groups of new ones.
		run -78 --separate-stderr ringfs map -Q q ./job < <(seq 5000 && echo $item)
		[[ -z $output && $stderr == *"already has '$item'"*--resume*--fresh* ]]
		run -78 ringfs map -Q q ::: 1 $item
	done
	[ "$(ringfs list -Q q)" = failed ]
	ran 1
	run -0 ringfs map -Q q ./job ::: 1
	output_is <<<'1 new'
	run -0 --separate-stderr ringfs map -k -Q q --resume ./job ::: old 2
	output_is <<<$'old old\n2 new'
	run -0 ringfs map -Q q --fresh ./job ::: old
	output_is <<<'old new'
	counts q 'done' 3
	run -64 ringfs map -Q q --fresh --resume ./job ::: old
}

@test "a stream starts at once in an empty queue; in a used one, map says why it waits" {
	node_and_job
	mkfifo m.in
	start m map -Q q ./job
	{
		echo 1
		wait_for 30 test -s m.out
	} >m.in
	ends m 0
	start m map -Q q ./job
	{
		echo 2
		wait_for 30 grep 'nothing runs until the input ends.*--resume or --fresh' m.err
		ran 1
	} >m.in
	ends m 0
	ran 2
}

@test "an item that arrives in the queue after the check stops map" {
	node_and_job
	mkfifo m.in
	start m map -Q q ./job
	{
		echo 1
		wait_for 30 test -s m.out
		ringfs submit -Q q --at +1h 2
		echo 2
	} >m.in
	ends m 78
	grep "stopped: the queue 'q' already has '2'" m.err
}

@test "while a map works on a queue, another command is refused there, on any node" {
	three_nodes
	printf '#!/bin/sh\necho "$*" >>ran; while [ -e hold ]; do sleep 0.1; done\n' | install /dev/stdin job
	touch hold
	start m map -Q q -j1 ./job keep ::: 1 2
	wait_for 30 ran 1
	ringfs upgrade
	run -78 ringfs map -m b/mnt -Q q --resume ./job remove ::: 3
	[[ $output == *'another command is working on the queue'* ]]
	run -78 ringfs map -Q q --fresh echo ::: 3
	[ "$(ringfs list -Q q | xargs)" = '1 2' ]
	# The end of a run with the same command leaves the queue reserved.
	ringfs map -m b/mnt -Q q ./job keep </dev/null
	run -78 ringfs map -Q q echo ::: 3
	start same map -m c/mnt -Q q ./job keep ::: 4
	wait_for 30 grep 4 ran
	rm hold
	ends m 0
	ends same 0
	run -0 ringfs map -m b/mnt -Q q echo ::: 3
	run ! grep remove ran
}

@test "a map that only waits for its input also reserves the queue" {
	node_and_job
	mkfifo m.in
	start m map -Q q ./job
	{
		yes '' | head -n 200000 # more than a pipe holds
		wait_for 30 watches m
		wait_for 30 is_idle m
		run -78 ringfs map -Q q echo ::: 2
		echo 1
	} >m.in
	ends m 0
}

@test "another command may use the queue after ^C, even beside a worker, and after a kill" {
	node_and_job
	touch hold-1 hold-2
	start m map -Q q ./job ::: 1
	wait_for 30 ran 1
	start w work -Q q -- echo
	wait_for 30 counts q workers $(($(nproc) + 1))
	kill -INT "${PID[m]}"
	ends m 130
	run -0 ringfs map -Q q --resume echo ::: 1
	kill "${PID[w]}"
	ends w 0
	start m map -Q q ./job ::: 2
	wait_for 30 ran 2
	kill -KILL "${PID[m]}"
	ends m 137
	wait_for 30 counts q workers 0
	run -0 ringfs map -Q q --resume echo ::: 2
}

@test "--fresh waits for a run that is working, so that no result is older than itself" {
	node_and_job
	touch hold-2
	seq 2 | tee m.in >fresh.in
	start m map -Q q -j1 ./job
	wait_for 30 ran 2
	start fresh map -Q q -k --fresh ./job
	wait_for 30 grep -e '--fresh waits' fresh.err
	ran 2
	rm hold-2
	ends m 0
	ends fresh 0
	ran 4
}

@test "--fresh does not wait for jobs that no map has submitted" {
	node_and_job
	touch hold-other
	ringfs submit -Q q other
	start w work -Q q -j2 -- ./job
	wait_for 30 ran 1
	ringfs map -Q q <<<1
	echo new >version
	run -0 ringfs map -Q q --fresh <<<1
	output_is <<<'1 new'
	rm hold-other
	kill "${PID[w]}"
	ends w 0
}

@test "a queue that map has created expires, unless it has got a policy or another job" {
	batch_node --keep 2s
	ringfs queue mine limit=5
	mkdir "$M/queues/plain"
	local queue
	for queue in mine plain policy job dated; do
		ringfs map -Q $queue true ::: a
		[ $queue != policy ] || ringfs queue policy attempts=5
		[ $queue != job ] || ringfs submit -Q job --at +1h other
	done
	ringfs cancel -Q job other
	run -1 ringfs map -Q again false ::: a
	ringfs submit -Q again --again a
	run -1 ringfs map -Q failed false ::: a
	wait_for 30 test ! -e "$M/queues/dated" -a ! -e "$M/queues/failed"
	[ "$(cd "$M/queues" && echo *)" = 'again job mine plain policy' ]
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
	local signal
	for signal in 0 KILL; do
		echo old >version
		: >ran
		rm -f stopped
		touch hold-2
		start m map -Q q$signal -j1 ./job
		wait_for 30 ran 2
		kill -INT "${PID[m]}"
		wait_for 30 test -e stopped
		kill -$signal "${PID[m]}" || gone "${PID[m]}"
		echo new >version
		start fresh map -Q q$signal -j1 -k --fresh ./job
		wait_for 30 ran_at_least 3
		rm hold-2
		ends fresh 0
		seq -f '%g new' 2 | cmp - fresh.out
		wait "${PID[m]}" || true
	done
}

@test "--fresh that is interrupted before the end of its input says to repeat it, and later to resume" {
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
	grep -e '--fresh has not reached all items' m.err
	start n map -Q q --fresh ./job ::: 1
	wait_for 30 ran 2
	wait_for 30 is_idle n
	kill "${PID[n]}"
	ends n 143
	grep -e '--resume instead of --fresh' n.err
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

@test "a batch resumes after a restart, beside a parked job" {
	node_and_job
	seq 2 >m.in
	start m map -Q q
	wait_for 30 counts q waiting 2
	kill "${PID[m]}"
	ends m 143
	ringfs submit -Q q other
	ringfs cancel -Q q other
	stop_node a
	batch_node
	ringfs map -Q q --resume ./job <m.in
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
	run -0 ringfs map -Q q --resume <m.in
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
