#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The vote on who creates a cluster, in virtual time (tests/sim/bootstrap.c).
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

finds() { # FAULT N_CLUSTERS
	run -1 "$SIM" --seed 1 bootstrap 20000 "$1"
	[[ $output == *": $2 clusters"* ]]
}

@test "crashes, partitions, changing lists, aliases and images end in exactly one cluster" {
	"$SIM" bootstrap 10000
}

@test "planted: the simulator detects a bootstrap vote that is lost in a crash" {
	finds forget-votes 2
}

@test "planted: the simulator detects a second cluster if join lists are compared by node id" {
	finds compare-ids 2
}

@test "planted: the simulator detects a candidate that does not store its own vote" {
	finds forget-campaigns 0
}

@test "planted: the simulator detects cloned machines that keep the node id of their disk image" {
	finds keep-ids 0
}
