#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Batches that print more than their node can store.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

# The item NAME-SIZE prints SIZE bytes, once the file hold-NAME is gone.
JOB='echo "$0" >>ran
	while [ -e "hold-${0%-*}" ]; do sleep 0.1; done
	! rm "fail-${0%-*}" 2>/dev/null && yes "$0" | head -c "${0#*-}"'

expected() { # reads the items
	local item
	while read -r item; do head -c "${item#*-}" < <(yes "$item"); done
}

has_pins() {
	(($(ringfs status --json | jq .level) >= 5))
}

small_node() {
	batch_node --output-mib 16
	wait_for 20 has_pins
}

small_tmpdir() { # SIZE
	need root
	small_state tmp "$1"
	SMALL=$PWD/tmp/state
}

# Leave the batch m.in in queue q without a caller, and run it until it pauses.
abandon() {
	start m map -Q q
	wait_for 20 counts q waiting "$(wc -l <m.in)"
	kill "${PID[m]}"
	ends m 143
	ln -s /dev/null w.out
	start w work -Q q -- sh -c "$JOB"
	wait_for 30 grep -q 'pausing new commands' w.err
	kill "${PID[w]}"
	ends w 0
}

@test "a slow consumer pauses the commands when the state and TMPDIR share a small disk" {
	need root
	small_state a 130m
	batch_node
	wait_for 20 has_pins
	seq -f '%g-2M' 30 >items
	# shellcheck disable=SC2094 # the reader waits for the message
	TMPDIR=$PWD/a/state ringfs map -j2 -k -a items -- sh -c "$JOB" 2>err | {
		wait_for 60 grep -qs 'pausing new commands' err
		wc -l <ran >early
		cmp - <(expected <items)
	}
	[ "${PIPESTATUS[*]}" = '0 0' ]
	(($(<early) < 30))
	ran 30
}

@test "with -k, results that wait for a slow first item do not fill TMPDIR" {
	small_tmpdir 20m
	small_node
	seq -f '%g-1M' 30 >m.in
	touch hold-1
	TMPDIR=$SMALL start m map -j2 -k -- sh -c "$JOB"
	wait_for 30 grep -q 'pausing new commands' m.err
	rm hold-1
	ends m 0
	expected <m.in | cmp - m.out
	ran 30
}

@test "with -k, later results are fetched early when a retry of the first item needs their space" {
	small_tmpdir 60m
	small_node
	{ echo 1-10M && seq -f '%g-1M' 2 22; } >m.in
	touch hold-1 fail-1
	TMPDIR=$SMALL start m map -j2 --attempts 2 -k -- sh -c "$JOB"
	wait_for 30 grep -q 'pausing new commands' m.err
	rm hold-1
	ends m 0
	expected <m.in | cmp - m.out
	ran 23
}

@test "a batch completes without reruns although its parallel outputs exceed the store's size" {
	small_node
	seq -f '%g-7M' 5 >m.in
	start m map -j5 -k -- sh -c "$JOB"
	ends m 0
	expected <m.in | cmp - m.out
	ran 5
}

@test "an abandoned batch keeps its results through a restart, and blocks no other queue" {
	small_node
	seq -f '%g-1M' 12 >m.in
	abandon
	stop_node a
	small_node
	seq 12 | ringfs submit -Q plain -
	ringfs work -Q plain --once -- sh -c 'head -c 1M /dev/zero' >/dev/null 2>err
	run ! grep pausing err
	ringfs output -Q plain 12 | cmp - <(head -c 1M /dev/zero)
	ringfs map -- sh -c "$JOB" ::: other-3M | cmp - <(expected <<<other-3M)
	start m map -Q q --resume -k -- sh -c "$JOB"
	ends m 0
	expected <m.in | cmp - m.out
	ran 13
}

@test "runs whose reader has quit keep no space from later ones" {
	small_tmpdir 20m
	small_node
	local i
	for i in 1 2; do
		# shellcheck disable=SC2094 # the reader waits for the message
		TMPDIR=$SMALL ringfs map -j2 -- sh -c "$JOB" ::: {1..40}-1M 2>"err$i" |
			wait_for 60 grep -qs 'pausing new commands' "err$i"
	done
	ringfs map -j1 -- sh -c "$JOB" ::: large-10M | cmp - <(expected <<<large-10M)
}

@test "uncollected results of an abandoned batch do not block a new batch in the same queue" {
	small_node
	echo old-9M >m.in
	abandon
	echo new-1M >m.in
	start m map -Q q -- sh -c "$JOB"
	ends m 0
	expected <m.in | cmp - m.out
}

@test "a result that can never fit frees its space, and --retry-failed runs it again" {
	small_node
	run -1 ringfs map -Q q -- sh -c "$JOB" ::: a-17M
	[[ $output == *'does not fit on a'* ]]
	[ -z "$(ls a/state/output.d)" ]
	run -0 --separate-stderr ringfs map -Q q --retry-failed -- echo ::: a-17M
	[ "$output" = a-17M ]
}

@test "large results that wait for their turn survive eviction from the store" {
	small_node
	: >hold-1
	seq -f '%g-1500K' 24 >m.in
	start m map -j2 -k -- sh -c "$JOB"
	wait_for 60 ran 24
	rm hold-1
	ends m 0
	expected <m.in | cmp - m.out
	ran 24
}

@test "a large result is whole although another map of its queue has ended" {
	small_node
	start w work -Q q -j2 -- sh -c "$JOB"
	touch hold-running
	mkfifo m.in
	start m map -Q q
	{
		echo running-5M
		wait_for 30 ran 1
		ringfs map -Q q <<<a-1 >/dev/null
		rm hold-running
		wait_for 30 test -s m.out
		ringfs map -Q q <<<b-1 >/dev/null
		echo later-5M
	} >m.in
	ends m 0
	printf '%s\n' running-5M later-5M | expected | cmp - m.out
	kill "${PID[w]}"
	ends w 0
}

@test "unread results outlast another map of their queue, and an error names them as the obstacle" {
	small_node
	ringfs map -Q q -- sh -c "$JOB" ::: a-1
	echo unread-9M >m.in
	abandon
	ringfs map -Q q --resume <<<a-1
	echo b-10M >other.in
	start other map -Q other -- sh -c "$JOB"
	ends other 1 60
	grep 'unread results of other batches.*ringfs queue --remove --force' other.err
	ringfs output -Q q unread-9M | cmp - <(expected <m.in)
	ringfs queue --remove --force q
	start other map -Q other --retry-failed -- sh -c "$JOB"
	ends other 0
	expected <other.in | cmp - other.out
}

@test "a run that ends because TMPDIR is full says how to resume" {
	small_tmpdir 100k
	head -c 100k /dev/zero >"$SMALL/filler"
	batch_node
	local resume line=(-k -- sh -c 'head -c 1400k /dev/zero' ::: 1 2 3 4)
	TMPDIR=$SMALL run -71 ringfs map "${line[@]}"
	resume=$(grep -oE -- '--resume=[^ ]+' <<<"$output")
	[ "$(ringfs map "$resume" "${line[@]}" 2>err | wc -c)" = $((5600 << 10)) ]
	grep -E '[1-4] of the results' err
}
