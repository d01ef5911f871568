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

@test "a host that missed ^C starts no item on its return, and its result is not reused if the input has changed" {
	logins 3
	make_via
	seq 9 >items
	local back job line=(ringfs map --ssh 'sh via' -S 'n1,n2,n3' -j1 -k -- ./job {} 'in{}')
	for back in before during; do
		make_job 1
		# shellcheck disable=SC2016 # the script's own variable
		echo 'cat $2' >>job
		echo old | tee in{1..9} >/dev/null
		miss_stop "${line[@]}"
		sed -i s/old/new/ in?
		if [ $back = before ]; then
			heal
			wait_for 60 is_paused 3
			[ "$(wc -l <starts)" = 3 ]
			as_ann "${line[@]}" <items >out
			are_bare 1 2 3
		else
			echo n3 >dead
			start_as_ann items out "${line[@]}"
			job=$!
			wait_for 60 has_lines 11 starts
			heal
			wait $job
		fi
		results 9 | sed 'a new' | cmp - out
	done
}

@test "a host that misses ^C starts no old item while --fresh waits for it" {
	logins 3
	make_via
	make_job 1
	seq 9 >items
	local job line=(--ssh 'sh via' -S 'n1,n2,n3' -j1 -k -- ./job)
	miss_stop ringfs map "${line[@]}"
	: >starts
	echo n3 >dead
	seq 2 >items
	start_as_ann items out ringfs map --fresh "${line[@]}"
	job=$!
	wait_for 60 grep 'missed the last stop' out.err
	heal
	wait $job
	results 2 | cmp - out
	[ "$(cut -d ' ' -f 1 starts | sort | xargs)" = '1 2' ]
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

# With its own boot ID, no host can tell that it shares a file with another.
strangers() {
	local k
	# shellcheck disable=SC2034 # for logins.bash
	for k in 1 2 3; do
		BEFORE_SSHD[k]='cat /proc/sys/kernel/random/uuid >/run/id
			mount -c --bind /run/id /proc/sys/kernel/random/boot_id'
	done
	logins 3
}

last_reader() {
	(cd "$BATS_TEST_TMPDIR" && echo h?/var-tmp/*/reader | cut -c 2)
}

@test "after ^C, only the items with edited files run again, even if the previous reader is slow or gone" {
	strangers
	make_via
	seq 6 >items
	local round job line=(ringfs map --ssh 'sh via' -S 'n1,n2,n3' -j1 -k -- ./job {} data 'in{}')
	for round in slow:job dead:job dead:data dead:in1 dead:other; do
		make_job 2
		# shellcheck disable=SC2016 # the script's own variables
		echo 'echo old; cat $2 $3' >>job
		echo old | tee other data in{1..6} >/dev/null
		: >out
		start_as_ann items out "${line[@]}"
		job=$!
		wait_for 60 has_lines 4 out
		interrupt $job
		echo "n$(last_reader)" >"${round%:*}"
		sed -i s/old/new/ "${round#*:}"
		touch -d yesterday "${round#*:}"
		rm hold
		as_ann "${line[@]}" <items >out 2>err
		(for k in {1..6}; do ./job "$k" data "in$k"; done) | cmp - out
		[ $round != dead:other ] || grep '1 of the results' err
		rm "${round%:*}"
		[ $round = slow:job ] || drop_batch <err
	done
}

@test "after ^C, an edit or --fresh restarts the batch although a dead host holds keys" {
	logins 3
	local change job line=(-S 'n1,n2,n3' --outage 8s -j1 -k -- ./job)
	for change in edit fresh; do
		make_job 2
		seq 6 >items
		: >out
		start_as_ann items out ringfs map "${line[@]}"
		job=$!
		wait_for 60 has_lines 1 out
		wait_for 60 has_lines 4 starts
		halt_host 1
		interrupt $job
		rm hold
		: >starts
		if [ $change = edit ]; then
			sed -i 's/result of/new/' job
			as_ann ringfs map "${line[@]}" <items >out 2>err
			seq -f 'new %g' 6 | cmp - out
			boot 1
			drop_batch <err
		else
			as_ann ringfs map --fresh "${line[@]}" <<<$'1\n2' >out
			results 2 | cmp - out
			[ "$(cut -d ' ' -f 1 starts | sort | xargs)" = '1 2' ]
		fi
	done
}

@test "an interrupted batch is resumed, one that has ended is repeated, and --fresh drops what is left" {
	logins 2
	local ring line=(-S 'n1,n2' -j1 -k -- ./job)
	seq 6 >items
	make_job 9
	for _ in 1 2; do ann_on 1 ringfs map -S : ./job ::: 1; done
	[ "$(wc -l <starts)" = 2 ]
	for ring in temporary up; do
		[ $ring = temporary ] || as_ann ringfs up n1 n2
		stop_after_first ringfs map "${line[@]}"
		runs '2 3 4 5 6' 6 "${line[@]}"
		runs '1 2 3 4 5 6' 6 "${line[@]}"
		stop_after_first ringfs map "${line[@]}"
		runs '1 2' 2 --fresh "${line[@]}"
	done
	runs '1 2' 2 -Q q "${line[@]}"
	touch job
	runs 3 3 -Q q "${line[@]}"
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

@test "a second run of a halted batch starts no command, and refused input gets no advice to resume" {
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

@test "an empty or partial input deletes neither failed nor unfinished items" {
	logins 1
	make_job 9
	# shellcheck disable=SC2016 # the script's own variable
	echo '[ ! -e bad$1 ]' >>job
	local line=(-S n1 --attempts 1 -j1 -k -- ./job)
	touch bad2 bad3
	run -1 as_ann ringfs map "${line[@]}" ::: 1 2 3
	rm bad?
	run -64 as_ann ringfs map --retry-failed "${line[@]}" < <(:)
	runs 2 2 --retry-failed "${line[@]}"
	runs 3 3 --retry-failed "${line[@]}"
	are_bare 1

	seq 3 >items
	stop_after_first ringfs map "${line[@]}"
	as_ann ringfs map "${line[@]}" < <(:)
	runs '2 3' 3 "${line[@]}"
	are_bare 1
}
