# SPDX-License-Identifier: MIT
# `map -S` with long commands keeps all healthy work.
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

# The outage, and the wait for a dead host, take their real time.
BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-300}

# ./job N runs until the file go/N exists. Its output is too long to be replicated.
# Items that begin with "bad" fail at once.
make_long_job() {
	cat >job <<-'EOF'
		#!/bin/sh
		case $1 in bad*) echo "$1" >>failures; exit 3 ;; esac
		echo "$1 $(uname -n)" >>starts
		until [ -e "go/$1" ]; do sleep 1; done
		seq -f "$1: %g" 300
	EOF
	chmod 755 job
	mkdir -m 755 go
	install -m 666 /dev/null starts
	install -m 666 /dev/null failures
}

release() { # ITEM...
	touch "${@/#/go/}"
}

long_results() { # N
	local i
	for ((i = 1; i <= $1; i++)); do seq -f "$i: %g" 300; done
}

items_of() { # K
	awk -v host="n$1" '$2 == host { print $1 }' starts | sort
}

hang_up() { # JOB
	signal_job HUP "$1"
	wait "$1" || true
}

@test "long commands survive a 20 s outage, a hang-up and an added host: only a dead host's items and bad inputs run again" {
	logins 4
	make_long_job
	printf '%s\n' {1..6} bad{1..3} {7..18} >items
	local k job status=0 args=(-j2 -k --attempts 3 -- ./job)
	start_as_ann items first env --default-signal=HUP ringfs map -S n1,n2,n3 "${args[@]}"
	job=$!
	wait_for 60 has_lines 6 starts
	for k in 1 2 3; do wait_for 30 knows_three_voters $k; done

	# Nothing reaches anything, and some commands finish meanwhile.
	for k in 1 2 3; do split $k 0; done
	release 1 2 3
	sleep 20
	heal
	wait_for 90 has_lines 900 first
	long_results 3 | cmp - first
	wait_for 60 has_lines 9 starts

	hang_up $job
	release 4 5 6
	wait_for 60 has_lines 12 starts

	start_as_ann items second ringfs map "$(resume_on 1)" -S n1,n2,n3,n4 "${args[@]}"
	job=$!
	wait_for 60 has_lines 14 starts
	wait_for 60 has_lines 1800 second
	works_on 4
	[ -z "$(cut -d ' ' -f 1 starts | sort | uniq -d)" ]

	power_off 1
	release {7..18}
	wait $job || status=$?
	((status == 1))
	long_results 18 | cmp - second
	items_of 1 | awk '$1 > 6' >interrupted
	has_lines 2 interrupted
	cut -d ' ' -f 1 starts | sort | uniq -d | cmp - interrupted
	[ "$(wc -l <starts)" = 20 ]
	while read -r k; do
		grep "'$k' was interrupted on n1: the node died" second.err
	done <interrupted
	[ "$(cat first.err second.err | grep -cE "'[0-9]+' (was interrupted|had finished)")" = 2 ]
	for k in 1 2 3; do grep "'bad$k': .*status 3" second.err; done
	[ "$(sort failures | uniq -d | xargs)" = "bad1 bad2 bad3" ]
}

@test "new hosts that start without the batch's original host join its run once it answers" {
	logins 2
	make_long_job
	seq 4 >items
	release 1
	start_as_ann items first env --default-signal=HUP ringfs map -Q q --resume -S n1 -j1 -k -- ./job
	local job=$!
	wait_for 60 has_lines 2 starts
	hang_up $job

	install -m 755 /dev/stdin flaky-ssh <<-'EOF'
		#!/bin/sh
		case " $* " in *" n1 "*) [ -e go/n1 ] || exit 255 ;; esac
		exec ssh "$@"
	EOF
	rm go/1
	start_as_ann items second ringfs map -Q q --resume -S n1,n2 --ssh ./flaky-ssh -j1 -k -- ./job
	job=$!
	wait_for 60 works_on 2
	release n1
	# Only the first run can have this result.
	wait_for 60 has_lines 300 second
	grep 'already has this batch' second.err
	wait_for 60 grep -x '3 n2' starts
	release 2 3 4
	wait $job
	long_results 4 | cmp - second
	[ "$(grep -c '^2 ' starts)" = 1 ]
	are_bare 1 2
}

@test "map -S reports a barred slot, and explains how to resume after --fresh" {
	logins 1
	seq 6 >items
	# shellcheck disable=SC2016 # the command's own variable
	start_as_ann items out ringfs map -S n1 --attempts 5 --slots G=0,bad -c \
		'[ $G = 0 ] || { touch tried{}; echo no device >&2; exit 3; }
		until [ -e tried6 ]; do sleep 0.1; done'
	wait $!
	[ "$(grep -c "'n1': G=bad: commands fail .*no device" out.err)" = 1 ]

	start_as_ann items out ringfs map -S n1 -Q q --fresh -c 'touch begun{}; sleep 1000'
	local job=$!
	wait_for 60 test -e begun1
	signal_job INT $job
	wait $job || (($? == 130))
	grep -e '--resume instead of --fresh' out.err
}

@test "a new reader does not repeat the report of an interruption" {
	logins 3
	make_long_job
	seq 3 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j1 -k --outage 1s -- ./job
	local job=$!
	wait_for 60 has_lines 3 starts
	# shellcheck disable=SC2016 # expanded in the host's PID namespace
	ann_on 2 sh -c 'kill -KILL $(cat /var/tmp/ringfs-*/state/lock)'
	release "$(items_of 3)"
	wait_for 60 grep 'was interrupted on n2' out.err
	# shellcheck disable=SC2016 # likewise
	local kill='kill -KILL $(grep -lsz ^RINGFS_MAP_ROLE=r /proc/[0-9]*/environ | cut -d / -f 3 | head -n 1)'
	ann_on 1 sh -c "$kill" || ann_on 2 sh -c "$kill" # n2 reads if the login to n1 is slow
	release 1 2 3
	wait $job
	long_results 3 | cmp - out
	[ "$(grep -c 'was interrupted on n2' out.err)" = 1 ]
	run ! grep -E 'were there already' out.err
}
