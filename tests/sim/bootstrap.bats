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

@test "planted: a vote is lost in a crash" {
	finds forget-votes 2
}

@test "planted: lists that are compared by node ids" {
	finds compare-ids 2
}

@test "planted: a candidate does not store its own vote" {
	finds forget-campaigns 0
}

@test "planted: machines that keep the id of their image" {
	finds keep-ids 0
}
