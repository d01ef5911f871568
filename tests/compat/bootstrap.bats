#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The bootstrap among empty nodes of this program and of release 1.5.0, which
# compares the listed addresses instead of the nodes.

load ../helper
load ../gossip/members
load ../gossip/bootstrap

setup_file() {
	OLD=$("$ROOT/tests/compat/release.bash" 1.5.0)
	export OLD NEW=$RINGFS_BIN
}

# Node 1 is the only server, so it is the candidate.
boot_mix() { # PROGRAM PROGRAM PROGRAM
	configure 1 2 3
	RINGFS_BIN=$1 boot 1
	RINGFS_BIN=$2 boot 2 --client
	RINGFS_BIN=$3 boot 3 --client
}

# The votes for a lost creator bind the voters after a change of their program.
keeps_votes() { # BEFORE AFTER
	local i
	lose_creator "$1" "$1" "$2"
	for i in 1 2; do stop_node n$i; done
	configure 1 2 4
	for i in 1 2 4; do RINGFS_BIN=$2 boot $i; done
	for i in 1 2; do waits $i 'the node that was chosen to create it is missing'; done
	is_empty 4
}

@test "a node of 1.5.0 creates a cluster together with newer nodes" {
	boot_mix "$OLD" "$NEW" "$OLD"
	one_cluster 1 2 3
}

# A new cluster has the feature level of its creator.
@test "a node of 1.5.0 votes for a newer creator, and joins after its upgrade" {
	boot_mix "$NEW" "$OLD" "$NEW"
	exits_with 78 "$(pid_of n2)"
	grep 'understands only level 7; install ringfs' "$(log_of n2)"
	boot 2 --client
	one_cluster 1 2 3
}

@test "two lists that share only a node of 1.5.0 create no cluster" {
	configure 1 2 3 4 5
	RINGFS_BIN=$OLD boot 3
	for i in 1 2; do boot $i --join "$NET.1:7411,$NET.2:7411,$NET.3:7411"; done
	for i in 4 5; do boot $i --join "$NET.3:7411,$NET.4:7411,$NET.5:7411"; done
	waits 4 "runs ringfs 1.5, which needs the same on all nodes; this node has $NET.3:7411, $NET.4:7411"
	for i in 1 2 3 5; do is_empty $i; done
}

@test "a vote survives an upgrade from 1.5.0" {
	keeps_votes "$OLD" "$NEW"
}

@test "a vote survives a downgrade to 1.5.0" {
	keeps_votes "$NEW" "$OLD"
}
