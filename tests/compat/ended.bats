#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The record of ended keys, across a time in which the node runs 1.11.0, which keeps none.

load ../helper
load ../hosts
load ../cluster
load compat
load ../lib/ended

RELEASE=1.11.0

@test "an upgrade records the ends that are still in the log" {
	alone "$OLD"
	RINGFS_BIN=$OLD succeed good bad
	RINGFS_BIN=$OLD discard bad
	upgrade_to n1 "$NEW"
	ringfs wait good
	run -1 ringfs wait bad
	[ "$(ends bad)" = 'finished:succeeded discarded:failed' ]
}

@test "a time on 1.11.0 that the log no longer covers is a gap" {
	cluster_of "$OLD" "$NEW"
	export RINGFS=$PWD/n2/mnt
	insist succeed k
	ringfs wait k
	restart_with 2 "$OLD"
	RINGFS_BIN=$OLD discard k
	RINGFS_BIN=$OLD pass_snapshot n2
	upgrade_to n2 "$NEW"
	is_unknown k
}
