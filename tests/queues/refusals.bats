#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# open(2) in a queue's submit/ reports each refusal that the node knows, because bash ignores
# errors from close(2).
# shellcheck disable=SC2016 # inner shells have their own variables

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	export LC_ALL=C
}

is_refused() { # PATH MESSAGE
	run -1 bash -c ': >"$0"' "$1"
	[[ $output == *"$2" ]]
}

@test "an empty submission to a closed queue fails, also if its key exists" {
	one_node
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	ringfs queue q again=1
	: >"$M/queues/q/submit/old"
	wait_for 10 test -e "$M/queues/q/recover/old"
	ringfs queue q closed=1
	for key in old new; do is_refused "$M/queues/q/submit/$key" 'Read-only file system'; done
}

@test "an empty submission fails if the memory is full, and raises the alarm" {
	one_node
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	ringfs submit -Q q --note "$(printf %60000s x)" k{1..20}
	echo memory 1 >"$M/ctl"
	is_refused "$M/queues/q/submit/new" 'No space left on device'
	wait_for 10 eval 'ringfs status --check | grep -q memory'
}

@test "a node that has missed the opening of a queue does not refuse a submission" {
	MEMBER_ARGS=(--lease 30s --op-timeout 30s)
	cluster 3
	local head late=3
	head=$(leader n1)
	[ "$head" != n3 ] || late=2
	insist ringfs queue -m "$(mnt n$late)" q closed=1
	split $late "1 $((5 - late))"
	insist ringfs queue -m "$(mnt "$head")" q closed=0
	spawn bash -c 'echo note >"$0"' "$(mnt n$late)/queues/q/submit/k"
	producer=$!
	wait_for 10 eval "gone $producer || in_request $producer"
	heal
	wait $producer
	wait_for 10 grep -qx note "$(mnt "$head")/queues/q/keys/k"
}
