#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Each run of map is a batch of its own, which only --resume continues.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

make_job() { # LINE...
	printf '%s\n' '#!/bin/sh' 'echo "$1" >>ran' "$@" >job
	chmod +x job
}

log_index() {
	ringfs status --json | jq .index
}

n_queues() {
	find "$M/queues" -mindepth 1 -maxdepth 1 | wc -l
}

@test "a second run runs every item, and a run that succeeds leaves no queue" {
	batch_node
	make_job '. ./settings; echo "$1 $VALUE"'
	local value
	for value in old new; do
		echo VALUE=$value >settings
		run -0 ringfs map -k ./job ::: a b
		output_is <<<"a $value"$'\n'"b $value"
	done
	ringfs map ./job </dev/null
	(($(n_queues) == 0))
}

@test "two runs at once keep their own variables" {
	batch_node
	make_job ': >began.$RATE' 'until [ -e began.1 ] && [ -e began.2 ]; do sleep 0.1; done' 'echo $1/$RATE'
	RATE=1 start one map -k -j1 ./job ::: a b c
	RATE=2 start two map -k -j1 --env RATE ./job ::: a b c
	ends one 0
	ends two 0
	[ "$(cat one.out two.out | xargs)" = 'a/1 b/1 c/1 a/2 b/2 c/2' ]
}

@test "equal items each run, have their own results, and are found again by --resume" {
	batch_node
	make_job 'echo "$1 $(wc -l <ran)"' '[ "$(wc -l <ran)" != 3 ]'
	local items=(a b/c a b/c a)
	run -1 --separate-stderr ringfs map -k -j1 --joblog jobs ./job ::: "${items[@]}"
	[ "$(xargs <<<"$output")" = 'a 1 b/c 2 a 3 b/c 4 a 5' ]
	[ "$(cut -f7 jobs | xargs)" = 'Exitval 0 0 1 0 0' ]
	run -0 --separate-stderr ringfs map -k "$(resume_option <<<"$stderr")" --retry-failed ./job ::: "${items[@]}"
	[ "$(xargs <<<"$output")" = 'a 1 b/c 2 a 6 b/c 4 a 5' ]
}

@test "after ^C, the printed option continues the batch, and a plain second run leaves it alone" {
	batch_node
	make_job '[ $1 = 1 ] || [ -e go ] || read -r _ <>never; echo "$1"'
	seq 3 >m.in
	start m map -j1 ./job
	wait_for 30 ran 2
	kill -INT "${PID[m]}"
	ends m 130
	touch go
	run -0 ringfs map ./job ::: other
	output_is <<<other
	local resume
	resume=$(resume_option <m.err)
	wait_for 30 counts "${resume#*=}" workers 0
	run -78 ringfs map "$resume" ./job </dev/null
	: >ran
	run -0 --separate-stderr ringfs map -k -j1 "$resume" ./job <m.in
	seq 3 | output_is
	[ "$(xargs <ran)" = '2 3' ]
	(($(n_queues) == 0))
	run -64 ringfs map "$resume" ./job <m.in
	[[ $output == *'there is no batch'* ]]
	(($(n_queues) == 0))
}

@test "--resume reports failures again, and --retry-failed runs them" {
	batch_node
	make_job 'echo "$1"; [ $1 != bad ] || [ -e fixed ]'
	run -1 ringfs map ./job ::: a bad b
	[[ ${lines[-1]} == *'repeat the command with --resume=job-'*' --retry-failed' ]]
	local resume
	resume=$(resume_option <<<"$output")
	touch fixed
	run -1 ringfs map "$resume" ./job ::: a bad b
	ran 3
	run -0 --separate-stderr ringfs map -k "$resume" --retry-failed ./job ::: a bad b
	output_is <<<$'a\nbad\nb'
	ran 4
	(($(n_queues) == 0))
}

# Interrupt a batch of ./job while its second item runs, and set $resume.
interrupt_second() { # ITEM...
	make_job '[ $(wc -l <ran) != 2 ] || read -r _ <>never; echo "$1"'
	start m map -j1 ./job ::: "$@"
	wait_for 30 ran 2
	kill -INT "${PID[m]}"
	ends m 130
	resume=$(resume_option <m.err)
	wait_for 30 counts "${resume#*=}" workers 0
}

@test "--resume=BATCH runs only its input, names the other unfinished items, and keeps them for a later run" {
	batch_node
	local resume
	interrupt_second 1 in/2 3 4 3
	run -0 --separate-stderr ringfs map -k "$resume" ./job ::: 3 4
	output_is <<<$'3\n4'
	[[ $stderr == *'0 of the results'*'their number is 2'* && $stderr == *"'in/2'"* && $stderr != *resume* ]]
	[ "$(sort ran | xargs)" = '1 3 4 in/2' ]
	counts "${resume#*=}" parked 0
	run -78 ringfs map "$resume" ./job </dev/null
	run -0 --separate-stderr ringfs map -k "$resume" ./job ::: 1 in/2 3 4 3
	[ "$(xargs <<<"$output")" = '1 in/2 3 4 3' ]
	ran 6
	(($(n_queues) == 0))
}

@test "the items that an input lacks are postponed, and later released, with few commits" {
	batch_node
	local resume before
	start m map -j1 -c 'echo {} >>ran; cat never' ::: $(seq 1500)
	wait_for 30 ran 1
	wait_for 30 eval '(($(cat "$M"/queues/*/status/waiting) == 1499))'
	kill -INT "${PID[m]}"
	ends m 130
	resume=$(resume_option <m.err)
	before=$(log_index)
	ringfs map "$resume" true ::: 1
	counts "${resume#*=}" delayed 1499
	(($(log_index) - before < 300))
	before=$(log_index)
	start m map "$resume" -j1 -c ': {}; cat never' ::: $(seq 1500)
	wait_for 30 counts "${resume#*=}" delayed 0
	(($(log_index) - before < 300))
	kill -INT "${PID[m]}"
	ends m 130
}

@test "a resumed run keeps a start time that the user has set" {
	batch_node
	local resume
	interrupt_second 1 2 3
	setfattr -n user.ring.at -v +1h "$M/queues/${resume#*=}/keys/2"
	start m map "$resume" ./job ::: 1 2 3
	wait_for 30 grep -x 3 m.out
	counts "${resume#*=}" delayed 1
	ringfs retry -Q "${resume#*=}" 2
	ends m 0
}

@test "a batch is over when a resumed run succeeds, even if its input lacks done or failed items" {
	batch_node
	local resume
	interrupt_second 1 2 3
	run -0 ringfs map "$resume" ./job ::: 2 3
	[[ $output == *'the batch stays'* ]] # for the output of 1
	run -0 ringfs map "$resume" -k ./job ::: 1 2 3
	(($(n_queues) == 0))
	run -1 ringfs map test {} != tpyo ::: a tpyo
	resume=$(resume_option <<<"$output")
	# A run that has rejected an item has not succeeded.
	run -64 ringfs map "$resume" test {} != tpyo ::: a "$(printf %5000s typo)"
	[[ $output == *'an item cannot be longer'* ]]
	run -0 ringfs map "$resume" --retry-failed test {} != tpyo ::: a typo
	[[ $output == *"not retried; their number is 1: 'tpyo'" ]]
	(($(n_queues) == 0))
}

@test "--resume=BATCH refuses an input that has no item of a batch with results" {
	batch_node
	local resume
	interrupt_second a b
	run -78 ringfs map "$resume" ./job ::: ./a ./b
	[[ $output == *'leave out --resume'*"their number is 1: 'a'" ]]
	mkfifo m.in
	start m map -k "$resume" ./job
	{
		echo new
		wait_for 30 grep 'nothing runs until the input has an item of the batch' m.err
		ran 2
		echo b
		wait_for 30 ran 4
	} >m.in
	ends m 0
	# Without results, there is no work to repeat.
	run -1 ringfs map test {} != tpyo ::: tpyo
	run -0 ringfs map "$(resume_option <<<"$output")" test {} != tpyo ::: typo
	output_is <<<'ringfs: map: 0 of the results were there already
ringfs: map: failed items that are not in this input were not retried; their number is 1: '"'tpyo'"
}

@test "the advice after a failed run with --fresh replaces that option" {
	batch_node
	run -1 ringfs map --fresh false ::: a
	[[ $output == *' --retry-failed instead of --fresh'* ]]
}

@test "--resume needs a batch, and takes no other queue for one" {
	batch_node
	ringfs submit -Q mail job
	run -64 ringfs map --resume echo ::: job
	run -64 ringfs map --resume=mail echo ::: job
	run -64 ringfs map -Q mail --resume=mail echo ::: job
	counts mail waiting 1
}

@test "map says how old reused results are, even if the input stays open" {
	RINGFS_CLOCK_S=-10800 LD_PRELOAD=$TOOLS/../shim/clock.so \
		ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 batch_node
	ringfs map -Q q echo ::: a
	stop_node a
	batch_node
	run -0 ringfs map -Q q --resume echo ::: b
	[[ $output == *'0 of the results were there already'* ]]
	run -0 ringfs map -Q q --resume echo ::: b
	[[ $output == *'1 of the results were there already (up to '*' s old)'* ]]
	mkfifo m.in
	start m map -Q q --resume echo
	{
		printf '%s\n' a b
		wait_for 30 grep -F '2 of the results were there already (up to 3 h old)' m.err
	} >m.in
	ends m 0
	(($(wc -l <m.err) == 1))
}

@test "only -Q selects a queue" {
	batch_node
	ringfs submit -Q mail job
	RINGFS_QUEUE=mail run -0 ringfs map echo ::: 1
	output_is <<<1
	run -0 env -C "$M/queues/mail" "$RINGFS_BIN" map echo ::: 2
	output_is <<<2
	counts mail waiting 1
	counts mail 'done' 0
}

@test "a command of map cannot submit into its batch by accident" {
	batch_node
	export RINGFS_BIN
	run -1 ringfs map -c 'echo {} >>ran; "$RINGFS_BIN" submit mail-{}' ::: a
	[[ $output == *'name the queue with -Q'* ]]
	ran 1
	run -0 ringfs map -c '"$RINGFS_BIN" submit -Q mail mail-{}' ::: a
	counts mail waiting 1
}

@test "a repeated command keeps 16 abandoned batches: those with the most results, besides those in use" {
	batch_node
	make_job '[ $1 != slow ] || read -r _ <>never; [ $1 != bad ]'
	local large other i
	start busy map ./job ::: slow
	wait_for 30 ran 1
	run -1 ringfs map ./job ::: 1 2 bad
	large=$(resume_option <<<"$output")
	run -1 ringfs map false ::: bad
	other=$(resume_option <<<"$output")
	for i in {1..20}; do run -1 ringfs map ./job ::: "$i" bad; done
	(($(n_queues) == 16 + 3))
	[ -d "$M/queues/${large#*=}" ]
	[ -d "$M/queues/${other#*=}" ]
	echo >never
	ends busy 0
}

@test "a batch that a map has open is not removed as surplus, although it has no workers and no results" {
	batch_node
	local resume i
	run -1 ringfs map test {} != bad ::: bad
	resume=$(resume_option <<<"$output")
	mkfifo m.in
	start m map "$resume" --retry-failed test {} != worse
	{
		wait_for 30 watches m
		for i in {1..18}; do run -1 ringfs map test {} != bad ::: "$i" bad; done
		(($(n_queues) == 16 + 2))
		echo bad
	} >m.in
	ends m 0
}

@test "a failed or interrupted batch raises no alarm, but a failure in a named queue does" {
	batch_node
	run -1 ringfs map false ::: a
	start m map -c 'echo {} >>ran; cat never' ::: a
	wait_for 30 ran 1
	kill "${PID[m]}"
	ends m 143
	run -0 ringfs status --check
	run -1 ringfs map -Q q false ::: a
	wait_for 30 eval 'ringfs status --check | grep keys_parked; ((PIPESTATUS[1] == 0))'
}

@test "map explains why nothing runs while an open input lacks the queue's unfinished items" {
	batch_node
	ringfs submit -Q q 1 2
	mkfifo m.in
	exec {feed}<>m.in
	start m map -k -Q q --resume -- echo {feed}>&-
	printf '2\n3\n' >&"$feed"
	wait_for 20 grep -q "cancel --all -Q 'q'" m.err
	grep 'nothing runs yet' m.err
	ringfs cancel -Q q 1
	wait_for 10 grep -qx 3 m.out
	exec {feed}>&-
	ends m 0
}

@test "map warns of a file that looks like an option" {
	batch_node
	echo text >-n
	run -0 ringfs map cat <<<-n
	[[ $output == *"'-n' may be taken for an option"* ]]
	[ "$(ringfs map cat ./{} <<<-n 2>&1)" = text ]
	[ "$(ringfs map cat -- <<<-n 2>&1)" = text ]
	[ "$(ringfs map echo <<<-5 2>&1)" = -5 ]
}

@test "a resumed run with less input keeps the batch only if that has other output" {
	batch_node
	local resume job='[ {} != bad ] && echo $SAY'
	SAY=word run -1 ringfs map -c "$job" ::: good bad
	resume=$(grep -oE -- '--resume=[^ ]+' <<<"$output")
	run -0 ringfs map "$resume" --retry-failed true ::: bad
	[[ $output == *'the batch stays'* ]]
	run -0 --separate-stderr ringfs map "$resume" false ::: good bad
	[ "$output" = word ]
	[ -z "$(ls "$M/queues")" ]

	run -1 ringfs map -c '[ {} != bad ]' ::: good bad
	resume=$(grep -oE -- '--resume=[^ ]+' <<<"$output")
	ringfs map "$resume" --retry-failed true ::: bad
	[ -z "$(ls "$M/queues")" ]
}
