# SPDX-License-Identifier: MIT
# This program in turn with the release $BESIDE, for cluster.bash. The goals allow for
# the noise of each measurement.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

# Start a cluster of each program: nodes o1 to o3 of the release, and n1 to n3.
start_both() {
	OLD_BIN=$(optimized_release) || exit
	RINGFS_BIN=$OLD_BIN start_beside o
	start_beside n
}

stop_both() {
	stop_ring
	rm -rf "${D:?}"/o[123]
}

on_cluster() { # old|new COMMAND...
	local RINGFS_BIN=$RINGFS_BIN LEADER FOLLOWER QUEUE prefix=${1:0:1}
	[ "$1" = new ] || RINGFS_BIN=$OLD_BIN
	LEADER=$(leader "${prefix}1")
	FOLLOWER=$(follower_of "$LEADER")
	"${@:2}"
	heralds_rest "$prefix"{1,2,3}
}

# The speed of a machine can drift by a third within a minute. So each row has many
# short turns, and neither program is always the first.
in_turns() { # N FUNCTION: it is called with "old" or "new", and the number of the turn
	local turn who order=(old new)
	for ((turn = 0; turn < $1; turn++)); do
		for who in "${order[@]}"; do on_cluster "$who" "$2" "$who" "$turn"; done
		order=("${order[1]}" "${order[0]}")
	done
}

versus_release() { # reads lines of NAME UNIT GOAL WHAT
	local name unit goal what
	while read -r name unit goal what; do
		versus "$what, and $BESIDE" "new $name" "old $name" "$unit" "$BESIDE" "$goal"
	done
}

claims_turn() { sample "$1 claims" "$(claim_and_finish "$(mnt "$FOLLOWER")" 100)"; }

release_claims() {
	start_both
	in_turns 21 claims_turn
	versus_release <<<"claims us <=1.1 claim and finish on a follower"
	stop_both
}

queues_turn() {
	make_queue "jobs$2"
	files_turn "$1 file" 64
	produce "$1 record" record 64 "${QUEUE[@]}"
	consume "$1 session" session 64 20 "${QUEUE[@]}"
}

latency_turn() {
	make_queue "quiet$2"
	wake_turn "$1 wake" record 1
	descriptors_turn "$1 descriptors" 1000
}

lines_turn() { timed "$1 lines" submit_to "lines$2" --jsonl "$D/in"; }

release_queues() {
	start_both
	in_turns 11 latency_turn
	in_turns 11 queues_turn
	noted_lines "$N_NOTED" 100 >"$D/in"
	in_turns 7 lines_turn
	versus_release <<-EOT
		file /s >=0.9 files of 64 producers
		record /s >=0.9 records of 64 producers
		session /s >=0.9 takes of 64 workers
		wake us <=1.1 a job for an idle worker
		descriptors us <=1.1 a file of a process with 1000 descriptors
		descriptors-other us <=1.1 another caller meanwhile
		lines s <=1.1 $N_NOTED lines for ringfs submit
	EOT
	stop_both
}

top_turn() { run_all "$1 top" $((N_TRUE / 3)) by_top_level "r$2-"; }
work_turn() { run_all "$1 work" $((N_TRUE / 3)) by_work "r$2-"; }

map_turn() {
	run_all "$1 map" $((N_TRUE / 3)) \
		ringfs map -m "$(mnt "$FOLLOWER")" -Q "map$2" -j 12 -- /bin/true
}

with_workers() { # HIRE FUNCTION
	local crew=()
	on_cluster old "$1"
	on_cluster new "$1"
	in_turns 21 "$2"
	kill "${crew[@]}"
	wait "${crew[@]}"
}

release_commands() {
	start_both
	with_workers hire_at_top_level top_turn
	with_workers hire_for_true work_turn
	in_turns 21 map_turn
	versus_release <<-EOT
		top /s >=0.9 true from the top level
		work /s >=0.9 true from a queue
		map /s >=0.9 true by ringfs map
	EOT
	stop_both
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
	local old
	old=$(optimized_release) || exit
	for _ in 1 2; do
		failover_turn old "$old"
		failover_turn new "$RINGFS_BIN"
	done
	versus "kill -9 of a node, and $BESIDE (medians)" "new kill" "old kill" ms "$BESIDE" "<=1.25"
	versus "a node is stopped, and $BESIDE" "new stop" "old stop" ms "$BESIDE" "<=1.25"
}
