# SPDX-License-Identifier: MIT
# This program in turn with release 1.0.0, for cluster.bash. The goals allow for the
# noise of each measurement.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

# Two clusters run side by side.
release_claims() {
	local i old old_follower k
	old=$(optimized_release) || exit
	RINGFS_BIN=$old must start_node o1
	for k in 2 3; do RINGFS_BIN=$old must join_node "o$k" o1; done
	start_ring 3
	must wait_for 40 voters o1 3
	old_follower=o2
	[ "$(leader o1)" != o2 ] || old_follower=o3
	for ((i = 0; i < 21; i++)); do
		sample new "$(claim_and_finish "$(mnt "$FOLLOWER")" 100)"
		sample old "$(claim_and_finish "$(mnt $old_follower)" 100)"
	done
	versus "claim and finish on a follower, and 1.0.0" new old us 1.0.0 "<=1.1"
	stop_ring
	rm -rf "${D:?}"/o[123]
}

failover_turn() { # NAME PROGRAM
	local first RINGFS_BIN=$2
	stop_ring
	must cluster 3
	rounds kill other $(((ROUNDS + 7) / 8))
	for first in "${FIRSTS[@]}"; do sample "$1 kill" "${first/never/999999}"; done
	rounds stop other 1
	sample "$1 stop" "$(worst 100)"
}

# It runs on hosts, and leaves a cluster of this program there.
release_failover() {
	local i old
	old=$(optimized_release) || exit
	for i in 1 2; do
		failover_turn old "$old"
		failover_turn new "$RINGFS_BIN"
	done
	versus "kill -9 of a node, and 1.0.0 (medians)" "new kill" "old kill" ms 1.0.0 "<=1.25"
	versus "a node is stopped, and 1.0.0" "new stop" "old stop" ms 1.0.0 "<=1.25"
}
