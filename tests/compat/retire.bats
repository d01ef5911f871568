#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Retired members, beside a node of 1.5.0, which still waits for them.

load ../helper
load ../hosts
load ../cluster
load compat

RELEASE=1.5.0

@test "a key change that leaves out a replaced member does not lock out an older node" {
	local old new
	cluster_of "$OLD" "$NEW" "$NEW"
	export RINGFS
	RINGFS=$(mnt n2)
	cut_power n3
	rm -r n3/state
	as n3 member 3
	wait_for 30 ringfs status --check
	old=$(ringfs keys | awk '$2 == "used" { print $1 }')
	new=$(ringfs keys add)
	retry_on EBUSY ringfs keys use "$new"
	can_claim n1 before
	ringfs forget "$(cd "$RINGFS/peers" && echo n3~*)"
	ringfs keys remove --timeout 1m "$old"
	can_claim n1 after
}
