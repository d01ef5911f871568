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

is_paused() { # K
	ann_on "$1" sh -c 'readlink /var/tmp/*/lifecycle' | grep ^paused
}

@test "a host that misses ^C starts no item when it is back, and the batch resumes" {
	logins 3
	make_job 1
	seq 9 >items
	local job line=(ringfs map -S 'n1,n2,n3' -j1 -k -- ./job)
	start_as_ann items out "${line[@]}"
	job=$!
	wait_for 60 has_lines 3 starts
	wait_for 30 knows_three_voters 1
	split 3 0
	signal_job INT $job
	wait_for 60 ann_on 1 sh -c 'getfattr --only-values -n user.ring.closed /var/tmp/*/mnt/queues/* | grep -x 1'
	# Without this, the host would get the caller's request when it is back.
	signal_job KILL $job
	wait $job || true
	# shellcheck disable=SC2016 # expanded in the host's PID namespace
	root_on 3 sh -c 'kill -KILL $(grep -lsz "^sshd[a-z-]*: ann" /proc/[0-9]*/cmdline | cut -d / -f 3)'
	wait_for 60 is_paused 1
	wait_for 60 is_paused 2
	rm hold
	heal
	wait_for 60 is_paused 3
	[ "$(wc -l <starts)" = 3 ]

	as_ann "${line[@]}" <items >out
	results 9 | cmp - out
	are_bare 1 2 3
}

@test "after ^C and an edit of the script, no old result is printed if another host answers first" {
	# With its own boot ID, no host can tell that it shares the script with another.
	local k
	# shellcheck disable=SC2034 # for logins.bash
	for k in 1 2 3; do
		BEFORE_SSHD[k]='cat /proc/sys/kernel/random/uuid >/run/id
			mount -c --bind /run/id /proc/sys/kernel/random/boot_id'
	done
	logins 3
	seq 4 >items
	# shellcheck disable=SC2016 # the script's own variables
	echo 'case " $* " in *" $(cat slow) "*) sleep 3 ;; *" $(cat dead) "*) exit 255 ;; esac; exec ssh "$@"' >via
	local fault job reader line=(ringfs map --ssh 'sh via' -S 'n1,n2,n3' -j1 -k -- ./job)
	for fault in slow dead; do
		echo none | tee slow >dead
		make_job 2
		start_as_ann items out "${line[@]}"
		job=$!
		wait_for 60 has_lines 1 out
		interrupt $job
		reader=$(cd "$BATS_TEST_TMPDIR" && echo h?/var-tmp/*/reader)
		echo "n${reader:1:1}" >$fault
		sed -i 's/result of/new/' job
		# Then only the reader's record shows the change.
		[ $fault = dead ] || touch -d yesterday job
		rm hold
		as_ann "${line[@]}" <items >out
		seq -f 'new %g' 4 | cmp - out
	done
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

@test "a halted batch starts nothing when it is run again, and a refused input is not told to resume" {
	logins 1
	install -m 666 /dev/null starts
	local line=(ringfs map -S n1 -j1 --attempts 1 --halt 1 -c 'echo {} >>starts; [ {} != 2 ]')
	for _ in 1 2 3 4; do
		run -1 as_ann "${line[@]}" ::: 1 2 3 4 5 6
		[ "$(xargs <starts)" = '1 2' ]
	done
	run -78 as_ann "${line[@]}" ::: 1
	[[ $output == *'down --batch'* && $output != *resume* ]]
	run -0 as_ann "${line[@]}" --fresh ::: 1
}
