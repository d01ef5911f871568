#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The vote on who creates a cluster, in virtual time (tests/sim/bootstrap.c).
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

@test "crashes, partitions and changing lists end in exactly one cluster" {
	"$SIM" bootstrap 20000
}

@test "planted: a vote that a crash loses" {
	run -1 "$SIM" --seed 1 bootstrap 20000 forget-votes
	[[ $output == *': 2 clusters'* ]]
}
