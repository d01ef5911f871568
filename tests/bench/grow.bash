# SPDX-License-Identifier: MIT
# How cost grows with nodes and callers, for cluster.bash. Each figure is
# a point of a curve; values for comparison are measured in the same run.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

# Print the processor time that all daemons and heralds have used, in
# microseconds.
cpu_us() {
	local pid
	for pid in $(ours); do
		[[ $(<"/proc/$pid/comm") == ringfs* ]] &&
			cat "/proc/$pid"/task/*/schedstat
	done 2>/dev/null | awk '{ ns += $1 } END { printf "%.0f", ns / 1000 }'
}

grow_nodes() {
	local n before took
	for n in 1 3 5 9; do
		start_ring $n
		start_floor $((n < 5 ? n : 5))
		claim_and_finish "$(mnt "$LEADER")" 200 >/dev/null # warm
		before=$(cpu_us)
		took=$(claim_and_finish "$(mnt "$LEADER")" 1000)
		point "processor time of all nodes" $n $((($(cpu_us) - before) / 1000))
		point "claim and finish" $n "$took"
		point "the same by the floor" $n \
			"$(claim_and_finish "$D/floor/mnt" 1000)"
		stop_floor
		stop_ring
	done
}

# Print the claims per second of N callers, who share the directories.
claims_by() { # N DIR...
	local n=$1 i pids=() begin=${EPOCHREALTIME/./}
	shift
	for ((i = 0; i < n; i++)); do
		spawn "$BENCH/meter" serial "${@:i % $# + 1:1}" $((1024 / n)) \
			>/dev/null
		pids+=($!)
	done
	wait "${pids[@]}"
	echo $((1024 * 1000000 / (${EPOCHREALTIME/./} - begin)))
}

# The kernel locks a directory for each change in it.
grow_callers() {
	local n id dirs=()
	for id in "$LEADER" $(others 3 "$LEADER"); do
		dirs+=("$(mnt "$id")/keys" "$(mnt "$id")/owned")
	done
	for n in 1 4 16 64; do
		point "in one directory" $n "$(claims_by $n "${dirs[0]}")"
		point "in six, on three nodes" $n "$(claims_by $n "${dirs[@]}")"
	done
}

# Watchers of a directory hear of all changes in it, even of those by other nodes.
watchers() { # N
	local i pids=() cpu=() before
	for i in 0 1; do
		before=$(cpu_us)
		claim_and_finish "$(mnt "$LEADER")" 1000 >/dev/null
		cpu+=($((($(cpu_us) - before) / 1000)))
		((i == 0)) || break
		while ((${#pids[@]} < $1)); do
			spawn inotifywait -qq -m "$(mnt "$LEADER")/keys"
			pids+=($!)
		done
		sleep 1
	done
	kill "${pids[@]}"
	wait "${pids[@]}"
	row "processor time of all nodes, $1 watchers" "${cpu[1]}" "${cpu[0]}" us \
		"no watcher"
}

# One of three nodes misses N_MANY claims. When it is back, it gets the store of
# another node, while the leader goes on.
behind() {
	local id calm busy begin
	start_ring 3
	id=$(others 3 "$LEADER" "$FOLLOWER")
	must stop_node "$id"
	claim_on "$LEADER" missed- "$N_MANY"
	heralds_rest "$LEADER"
	read -r _ calm < <("$BENCH/meter" claims "$(mnt "$LEADER")" 2000)
	begin=${EPOCHREALTIME/./}
	BIND=127.0.0.1:0 launch_node "$id" --key-file "$(key_of n1)" \
		--join "$(fact "$LEADER" "$LEADER" address)"
	read -r _ busy < <("$BENCH/meter" claims "$(mnt "$LEADER")" 2000)
	must wait_for 60 has_all "$id"
	limit "a node has caught up with $N_MANY claims" \
		"$(quotient $((${EPOCHREALTIME/./} - begin)) 1000000)" s
	row "claims meanwhile, p99" "$busy" "$calm" us "the usual"
	stop_ring
}

has_all() { # ID
	is "$1" ready && (($(names "$1" keys | grep -c ^missed-) == N_MANY))
}

grow() {
	grow_nodes
	start_ring 3
	watchers 64
	grow_callers
	stop_ring
}
