#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A new node beside voters of 1.5.0, whose own nodes are ready before they have a vote.

load ../helper
load ../hosts
load ../cluster
load compat

RELEASE=1.5.0

@test "a replacement is ready only when an older leader has given it the vote" {
	cluster_of "$OLD" "$OLD" "$OLD"
	crash_node n3
	rm -r n3/state*
	wait_for 20 sees n1 n3 dead
	member 3
	grep -qx 'tolerates 1' n3/mnt/status/quorum
}

@test "a new node does not wait if the older voters are alive" {
	hosts 4
	cluster_of "$OLD" "$OLD" "$OLD"
	member 4
	run ! grep 'voter is still missing' "$(log_of n4)"
}
