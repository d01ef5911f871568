#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The lease of a cluster that 2.1.0 has created with its default.

load ../helper
load ../hosts
load ../cluster
load compat

RELEASE=2.1.0

has_lease() { # ID MS
	grep -x "lease_ms $2" "$(mnt "$1")/status/limits"
}

@test "an upgraded cluster keeps its lease, which can be changed once all nodes are upgraded" {
	DEFAULT_LEASE=1 cluster_of "$OLD" "$OLD"
	ringfs queue -m "$(mnt n1)" / | grep '^attempts '
	stop_node n2
	install_on n2 "$NEW"
	as n2 back 2 --lease 30s
	has_lease n2 1500
	run ! ringfs queue -m "$(mnt n2)" / lease=10s
	[[ $output == *upgrade* ]]

	upgrade_to n1 "$NEW"
	wait_for 20 has_level n2 "$NEW_LEVEL"
	has_lease n2 1500
	insist setfattr -n user.ring.lease -v 10s "$(mnt n2)"
	wait_for 10 has_lease n1 10000
}

@test "a node with another --lease joins a cluster of the release" {
	hosts 2
	DEFAULT_LEASE=1 cluster_of "$OLD"
	member 2 --lease 30s
	has_lease n2 1500
}
