# SPDX-License-Identifier: MIT
# ^C and the next run of `map -S`, when a host is slow or unreachable.
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

interrupt() { # JOB
	signal_job INT "$1"
	wait "$1" || (($? == 130))
}

# Interrupt a batch of ./job once it has printed the first result.
stop_after_first() { # COMMAND...
	make_job 2
	: >out
	start_as_ann items out "$@"
	local job=$!
	wait_for 60 has_lines 1 out
	interrupt $job
	rm hold
}

# Check that `map` prints the results of N items, and starts only these.
runs() { # ITEMS N ARG...
	: >starts
	seq "$2" | as_ann ringfs map "${@:3}" >out
	results "$2" | cmp - out
	[ "$(cut -d ' ' -f 1 starts | sort | xargs)" = "$1" ]
}

is_paused() { # K
	ann_on "$1" sh -c 'readlink /var/tmp/*/lifecycle' | grep ^paused
}

# Interrupt a batch of ./job while n3 is cut off, and let its command end there.
miss_stop() { # COMMAND...
	start_as_ann items out "$@"
	local job=$!
	wait_for 60 has_lines 3 starts
	wait_for 30 knows_three_voters 1
	split 3 0
	signal_job INT $job
	wait_for 60 ann_on 1 sh -c 'getfattr --only-values -n user.ring.closed /var/tmp/*/mnt/queues/* | grep -x 1'
	# Without this, the host would get the caller's request when it is back.
	signal_job KILL $job
	wait $job || true
	wait_for 60 is_paused 1
	wait_for 60 is_paused 2
	rm hold
	wait_for 60 root_on 3 sh -c '! grep -qsx job /proc/[0-9]*/comm'
	# shellcheck disable=SC2016 # expanded in the host's PID namespace
	root_on 3 sh -c 'kill -KILL $(grep -lsz "^sshd[a-z-]*: ann" /proc/[0-9]*/cmdline | cut -d / -f 3)'
}

@test "a host that missed ^C starts no item on its return" {
	logins 3
	make_via
	seq 9 >items
	local back job resume line=(--ssh 'sh via' -S 'n1,n2,n3' -j1 -k -- ./job)
	for back in before during; do
		make_job 1
		miss_stop ringfs map "${line[@]}"
		resume=$(resume_on 1)
		if [ $back = before ]; then
			heal
			wait_for 60 is_paused 3
			[ "$(wc -l <starts)" = 3 ]
			as_ann ringfs map "$resume" "${line[@]}" <items >out
			are_bare 1 2 3
		else
			echo n3 >dead
			start_as_ann items out ringfs map "$resume" "${line[@]}"
			job=$!
			wait_for 60 has_lines 11 starts
			heal
			wait $job
		fi
		results 9 | cmp - out
	done
}

@test "--fresh prints no result of a host that missed ^C, and returns while it waits" {
	logins 3
	make_via
	make_job 1
	seq 9 >items
	local job line=(--ssh 'sh via' -S 'n1,n2,n3' -Q q -j1 -k -- ./job)
	miss_stop ringfs map "${line[@]}"
	: >starts
	echo n3 >dead
	start_as_ann items out ringfs map --fresh "${line[@]}"
	job=$!
	wait_for 60 grep -e '--fresh waits' out.err
	heal
	wait $job
	results 9 | cmp - out
	cut -d ' ' -f 1 starts | sort | cmp - items
}

@test "--fresh waits for stopped commands that ignore SIGTERM, also in a named queue of a ring of up" {
	logins 1
	# shellcheck disable=SC2034 # for logins.bash
	CALLER=1
	seq 2 >items
	local ring job line=(ringfs map -S : -Q q -j1 -k)
	for ring in temporary up; do
		[ $ring = temporary ] || as_ann ringfs up
		make_job 2
		sed -i '1a trap "" TERM' job
		# shellcheck disable=SC2016 # the script's own variable
		echo 'echo $MODEL' >>job
		: >out
		start_as_ann items out env MODEL=old "${line[@]}" -- ./job
		job=$!
		wait_for 60 has_lines 2 out
		wait_for 60 has_lines 2 starts
		signal_job INT $job
		wait_for 60 is_paused 1
		signal_job KILL $job
		wait $job || true
		: >starts
		start_as_ann items out env MODEL=new "${line[@]}" --fresh -- ./job
		job=$!
		wait_for 60 has_lines 1 starts
		rm hold
		wait $job
		results 2 | sed 'a new' | cmp - out
	done
}

@test "after ^C, --fresh restarts a named batch although a dead host holds keys" {
	logins 3
	local job line=(-S 'n1,n2,n3' -Q q --outage 8s -j1 -k -- ./job)
	make_job 2
	seq 6 >items
	start_as_ann items out ringfs map "${line[@]}"
	job=$!
	wait_for 60 has_lines 1 out
	wait_for 60 has_lines 4 starts
	halt_host 1
	interrupt $job
	rm hold
	runs '1 2 3 4 5 6' 6 --fresh "${line[@]}"
}

@test "only --resume continues an interrupted batch, and only while it exists" {
	logins 2
	local ring resume line=(-S 'n1,n2' -j1 -k -- ./job)
	seq 6 >items
	for ring in temporary up; do
		[ $ring = temporary ] || as_ann ringfs up n1 n2
		stop_after_first ringfs map "${line[@]}"
		resume=$(grep -oE -- '--resume=[^;]+' out.err)
		runs '1 2' 2 "${line[@]}"
		runs '2 3 4 5 6' 6 "$resume" "${line[@]}" 2>err
		grep '1 of the results were there already (up to' err
		run -64 as_ann ringfs map "$resume" "${line[@]}" <items
		[[ $output == *'no host has this batch'* ]]
		[ $ring = up ] || are_bare 1 2
	done
	runs '1 2' 2 -Q q "${line[@]}"
	run -78 as_ann ringfs map -Q q "${line[@]}" <items
	[ "$(as_ann ringfs queues -S n1,n2 | wc -l)" = 1 ]
	runs 3 3 -Q q --resume "${line[@]}"
	runs '1 2 3' 3 -Q q --fresh "${line[@]}"
}

@test "after a second signal, a stop that is not confirmed is reported" {
	logins 1
	make_job 1
	seq 3 >items
	start_as_ann items out ringfs map -S n1 -j1 -- ./job
	local job=$! pid
	wait_for 60 has_lines 1 starts
	pid=$(grep -o '[0-9]*' "/proc/$job/task/$job/children")
	split 1 0
	kill -INT "$pid"
	# A signal that is still pending would absorb the second one.
	wait_for 10 grep -q '^ShdPnd:\s*0*$' "/proc/$pid/status"
	interrupt $job
	grep 'second signal' out.err
	grep 'may go on' out.err
}

@test "resuming a halted batch starts no command, and refused input gets no advice to resume" {
	logins 1
	install -m 666 /dev/null starts
	local line=(ringfs map -S n1 -Q q --resume -j1 --attempts 1 --halt 1 -c 'echo {} >>starts; [ {} != 2 ]')
	for _ in 1 2 3 4; do
		run -1 as_ann "${line[@]}" ::: 1 2 3 4 5 6
		[ "$(xargs <starts)" = '1 2' ]
	done
	run -78 as_ann "${line[@]}" ::: 1
	[[ $output == *'down --batch'* && $output != *resume* ]]
}

@test "an empty input deletes no batch, and a partial one no unfinished item" {
	logins 1
	make_job 9
	# shellcheck disable=SC2016 # the script's own variable
	echo '[ ! -e bad$1 ]' >>job
	local line=(-S n1 --attempts 1 -j1 -k -- ./job)
	touch bad2 bad3
	run -1 as_ann ringfs map "${line[@]}" ::: 1 2 3
	rm bad?
	local resume
	resume=$(resume_on 1)
	run -78 as_ann ringfs map "$resume" --retry-failed "${line[@]}" < <(:)
	runs 2 2 "$resume" --retry-failed "${line[@]}" 2>err
	grep "not retried; their number is 1: '3'" err
	run ! grep -e --resume err
	are_bare 1

	seq 3 >items
	stop_after_first ringfs map "${line[@]}"
	resume=$(resume_on 1)
	run -78 as_ann ringfs map "$resume" "${line[@]}" < <(:)
	runs 2 2 "$resume" "${line[@]}" 2>err
	grep "their number is 1: '3'" err
	run ! grep -e --resume err
	as_ann ringfs queues -S n1 | grep ' stopped '
	runs 3 3 "$resume" "${line[@]}"
	are_bare 1
}

@test "two runs with the same -Q overlap in a temporary ring, and leave nothing, whichever ends first" {
	logins 1
	make_job 1
	# shellcheck disable=SC2016 # the script's own variable
	sed -i 's/-e hold/-e hold$1/' job
	local first jobs=() line=(ringfs map -S n1 -Q q -j2 -- ./job :::)
	for first in 1 2; do
		touch hold1 hold2
		: >starts
		start_as_ann /dev/null out1 "${line[@]}" 1
		jobs[1]=$!
		wait_for 60 has_lines 1 starts
		start_as_ann /dev/null out2 "${line[@]}" 2
		jobs[2]=$!
		wait_for 60 has_lines 2 starts
		rm hold$first
		wait "${jobs[first]}"
		rm hold?
		wait "${jobs[3 - first]}"
		results 2 | cmp - <(cat out1 out2)
		[ "$(cat out?.err; wc -l <starts)" = 2 ]
		are_bare 1
	done
}

@test "a run with other items leaves the results that a detached run with its -Q has not printed" {
	logins 1
	make_job 1
	local line=(-S n1 -Q q -- ./job)
	start_as_ann /dev/null out ringfs map "${line[@]}" ::: 1
	wait_for 60 has_lines 1 starts
	signal_job KILL $!
	wait $! || true
	rm hold
	wait_for 60 eval 'as_ann ringfs queues -S n1 | grep "detached.*1 of 1 done"'
	run -0 as_ann ringfs map "${line[@]}" ::: 2
	[[ $output == *'stays on its hosts, because'* && $output != *resume* ]]
	runs '' 2 --resume -k "${line[@]}"
	are_bare 1
}

@test "a resumed run with nothing to do does not wait for a node that is still starting" {
	logins 3
	make_job 1
	# shellcheck disable=SC2016 # the script's own variable
	echo '[ $1 != 1 ]' >>job
	local k=3 line=(-S 'n1,n2,n3' --attempts 1 -j1 -- ./job ::: 1 2 3)
	start_as_ann /dev/null out ringfs map "${line[@]}"
	wait_for 60 has_lines 3 starts
	wait_for 30 knows_three_voters 1
	rm hold
	wait $! || (($? == 1))
	# Only its host has the output of the failed item.
	[ "$(grep '^1 ' starts)" != '1 n3' ] || k=2
	split $k "1 $((5 - k))"
	run -1 as_ann ringfs map "$(resume_on 1)" "${line[@]}"
	[[ $output == *'3 of the results'* && $output != *"'n$k'"* ]]
	root_on $k sh -c '! grep fuse.ringfs /proc/self/mountinfo'
	heal
	sed -i '$d' job
	as_ann ringfs map "$(resume_on 1)" --retry-failed "${line[@]}"
	are_bare 1 2 3
}

@test "a refused run leaves a kept batch stopped, with its results and its job log" {
	logins 1
	make_job 9
	# shellcheck disable=SC2016 # the script's own variable
	echo '[ $1 != 2 ]' >>job
	local line=(ringfs map -S n1 --joblog log) resume
	run -1 as_ann "${line[@]}" ./job ::: 1 2
	resume=$(resume_on 1)
	cp log before
	run -78 as_ann "${line[@]}" "$resume" ./job ::: 3
	run -64 as_ann "${line[@]}" --resume=0123456789ab ./job ::: 1 2
	run -64 as_ann "${line[@]}" --resume=other ./job ::: 1 2
	cmp log before
	as_ann ringfs queues -S n1 | grep ' failed '
	root_on 1 sh -c '! grep fuse.ringfs /proc/self/mountinfo'
	run -1 as_ann "${line[@]}" -Q q ./job ::: 1 2
	run -127 as_ann "${line[@]}" -Q q ./typo ::: 1 2
	has_lines 3 log
	run -1 as_ann "${line[@]}" -Q q --resume ./job ::: 1 2
	[ "$(wc -l <starts) $(wc -l <log)" = '4 3' ]
}
