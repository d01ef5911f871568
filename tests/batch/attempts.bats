#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# When map runs a failed command again.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

FAIL=(-c 'echo {} >>ran; false')

@test "a failed command does not run again in the same place" {
	batch_node
	seq 200000 | gzip >whole.gz
	head -c 100000 whole.gz >cut.gz
	run -1 ringfs map -c '[ -e {.} ] || gzip -dc {} >{.}' ::: cut.gz
	run -1 ringfs map "${FAIL[@]}" ::: a
	run -1 ringfs map -Q q "${FAIL[@]}" ::: a
	run -1 ringfs map --timeout 100ms -c 'echo {} >>ran; cat never' ::: a
	ran 3
}

@test "a failed command runs once more in another slot" {
	batch_node
	run -1 ringfs map --slots GPU=0,1,2 -c ': {}; echo $GPU >>ran; false' ::: a
	ran 2
	(($(sort -u ran | wc -l) == 2))
	run -0 ringfs map --slots GPU=bad,0,1 -c ': {}; [ $GPU != bad ]' ::: {1..20}
	: >ran
	run -1 ringfs map --slots GPU=0,1,2 --attempts 1 "${FAIL[@]}" ::: a
	ran 1
}

@test "a failed command waits for another slot while that is busy" {
	batch_node
	# The long item outlasts two backoffs.
	local job='echo {} $GPU >>ran; [ {} != long ] || exec sleep 4; false'
	run -1 ringfs map --slots GPU=0,1 -c "$job" ::: long bad
	[ "$(grep bad ran | sort | xargs)" = 'bad 0 bad 1' ]
}

@test "--attempts allows more than the default limit in the batch's own queue" {
	batch_node
	run -1 ringfs map --attempts 6 -c \
		'echo {} >>ran; setfattr -n user.ring.backoff -v 0 "$RINGFS/queues/$RINGFS_QUEUE"; false' ::: a
	ran 6
}

@test "a policy attempts applies if somebody has set it, even to its default" {
	batch_node
	ringfs queue q backoff=0
	run -1 ringfs map -Q q "${FAIL[@]}" ::: a
	ran 1
	ringfs queue q attempts=5
	stop_node a
	batch_node
	run -1 ringfs map -Q q "${FAIL[@]}" ::: b
	ran 6
	run -1 ringfs map -Q q --attempts 2 "${FAIL[@]}" ::: c
	ran 8
	setfattr -x user.ring.attempts "$M/queues/q"
	run -1 ringfs map -Q q "${FAIL[@]}" ::: d
	ran 9
}
