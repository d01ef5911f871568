#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Submitting a key again, while a node is still of release 1.1.0.

RELEASE=1.1.0

load ../helper
load ../hosts
load ../cluster
load compat

at() { # ID VERB ARG...
	RINGFS=$(mnt "$1") ringfs "${@:2}"
}

@test "short: again is refused, and changes nothing, until the last node is upgraded" {
	cluster_of "$OLD" "$NEW"
	insist at n2 submit -Q q --note old k
	wait_for 10 test -e "$(mnt n1)/queues/q/keys/k"
	for id in n1 n2; do
		run -78 at $id submit -Q q --again --note new k
		[[ $output == *upgrade* ]]
		run -78 at $id submit --again --note new top
	done
	run -78 at n2 queue q again=1
	[ "$(cat "$(mnt n2)/queues/q/keys/k")" = old ]
	hides n2 keys top

	upgrade_to n1 "$NEW"
	wait_for 20 has_level n1 4
	insist at n1 submit -Q q --again --note new k
	[ "$(cat "$(mnt n1)/queues/q/keys/k")" = new ]
	wait_for 10 agree n1 n2
}
