# SPDX-License-Identifier: MIT
# This program in turn with the release $BESIDE, for cluster.bash. The goals allow for
# the noise of each measurement.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

# Two clusters run side by side.
release_claims() {
	local i old
	old=$(optimized_release) || exit
	RINGFS_BIN=$old start_beside o
	start_ring 3
	for ((i = 0; i < 21; i++)); do
		sample new "$(claim_and_finish "$(mnt "$FOLLOWER")" 100)"
		sample old "$(claim_and_finish "$(follower_beside o)" 100)"
	done
	versus "claim and finish on a follower, and $BESIDE" new old us "$BESIDE" "<=1.1"
	stop_ring
	rm -rf "${D:?}"/o[123]
}

queues_turn() { # NAME PROGRAM
	local crew=() RINGFS_BIN=$2
	start_ring 3
	make_queue jobs
	files_turn "$1 file" 64
	produce "$1 record" record 64 "${QUEUE[@]}"
	consume "$1 session" session 64 20 "${QUEUE[@]}"
	wake_turn "$1 wake" record 1
	descriptors_turn "$1 descriptors" 1000
	hire_for_true
	run_all "$1 work" "$N_TRUE" by_work k
	kill "${crew[@]}"
	wait "${crew[@]}"
	crew=()
	hire_at_top_level
	run_all "$1 top" "$N_TRUE" by_top_level k
	kill "${crew[@]}"
	wait "${crew[@]}"
	heralds_rest
	run_all "$1 map" "$N_TRUE" ringfs map -m "$(mnt "$FOLLOWER")" -Q map -j 12 -- /bin/true
	noted_lines "$N_NOTED" 100 >"$D/in"
	timed "$1 lines" submit_to lines --jsonl "$D/in"
	stop_ring
}

release_queues() {
	local i old name unit what goal
	old=$(optimized_release) || exit
	for i in 1 2 3; do
		queues_turn old "$old"
		queues_turn new "$RINGFS_BIN"
	done
	while read -r name unit goal what; do
		versus "$what, and $BESIDE" "new $name" "old $name" "$unit" "$BESIDE" "$goal"
	done <<-EOT
		file /s >=0.9 files of 64 producers
		record /s >=0.9 records of 64 producers
		session /s >=0.9 takes of 64 workers
		wake us <=1.1 a job for an idle worker
		descriptors us <=1.1 a file of a process with 1000 descriptors
		descriptors-other us <=1.1 another caller meanwhile
		top /s >=0.9 true from the top level
		work /s >=0.9 true from a queue
		map /s >=0.9 true by ringfs map
		lines s <=1.1 $N_NOTED lines for ringfs submit
	EOT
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
	versus "kill -9 of a node, and $BESIDE (medians)" "new kill" "old kill" ms "$BESIDE" "<=1.25"
	versus "a node is stopped, and $BESIDE" "new stop" "old stop" ms "$BESIDE" "<=1.25"
}
