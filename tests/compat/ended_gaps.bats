#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Gaps in the record of ended keys, beside 2.0.0, which does not answer requests for it.

load ../helper
load ../hosts
load ../cluster
load compat
load ../lib/ended

RELEASE=2.0.0

@test "a member of 2.0.0 leaves a gap, and fills it from its old record once it is upgraded" {
	cluster_of "$OLD" "$NEW"
	export RINGFS=$PWD/n2/mnt
	insist succeed k
	ringfs wait k
	RINGFS_BIN=$OLD ringfs wait -m n1/mnt k
	rm n2/state/ended
	is_unknown k
	restart_with 1 "$NEW"
	wait_for 20 ringfs wait k
	ringfs history --json --since 1h | jq -e '[.ends[].key] == ["k", "after-gap"] and .gaps == []'
}
