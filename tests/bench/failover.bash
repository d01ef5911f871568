# SPDX-License-Identifier: MIT
# The loss of a whole machine, and the cost of a short lease, for cluster.bash.
#
# A machine is lost when its processes are frozen at a random moment, so that nobody
# closes a connection or reports a crash. etcd loses the holder of a lock together with
# its member. The clusters mostly wait, so they are measured at the same time: n1 to n3
# with the defaults, s1 to s3 with --lease 500ms, o1 to o3 of the release, and etcd. The
# release and etcd are given the lease that n1 reports, which is $LEASE_S.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
N_LOSSES=${N_LOSSES:-7} # of a follower, and as many of the leader
declare -A CLUSTERS=([new]=n [short]=s [old]=o)

start_leases() {
	local ms
	OLD_BIN=$(optimized_release) || exit
	start_beside n
	ms=$(cluster_lease_ms)
	((ms >= 2000 && ms % 1000 == 0)) || die "etcd cannot grant a lease of $ms ms"
	LEASE_S=$((ms / 1000))
	RINGFS_BIN=$OLD_BIN start_beside o --lease "${LEASE_S}s"
	start_beside s --lease 500ms
}

random_pause() { # SPREAD_MS
	sleep "$(quotient $((500 + SRANDOM % $1)) 1000)"
}

signal_machine() { # SIGNAL ID
	kill "-$1" "$(herald_of "$2")" "$(pid_of "$2")"
}

lose_machine() { signal_machine STOP "$1"; }

is_in_sync() { # ID
	sync "$(mnt "$1")/status" && is "$1" ready && voters "$1" 3
}

# The job runs until the gate of its cluster is unlocked, and logs its start and its end.
start_healthy_job() { # ID KEY
	local at=$D/$1.job
	rm -f "$at"
	# shellcheck disable=SC2016 # the inner shell's
	spawn "$RINGFS_BIN" once -m "$(mnt "$1")" "$2-$1" -- \
		sh -c 'echo began >>"$0"; flock -s "$1" echo ended >>"$0"' "$at" "$D/${1%?}.gate" \
		2>>"$D/log/once"
	must wait_for 10 test -s "$at"
}

# Each round prints lines of VALUE NAME. Both survivors run a job meanwhile.
ringfs_round() { # new|short|old follower|leader KEY
	local prefix=${CLUSTERS[$1]} id lost gate pids=()
	for id in "$prefix"{1,2,3}; do must wait_for 30 is_in_sync "$id"; done
	lost=$(leader "${prefix}1")
	[ "$2" = leader ] || lost=$(follower_of "$lost")
	must can_claim "$lost" "lost-$3"
	exec {gate}>"$D/$prefix.gate"
	flock "$gate"
	for id in $(siblings "$lost"); do
		start_healthy_job "$id" "$3"
		pids+=($!)
	done
	random_pause 1000
	lose machine "$lost" 1 "lost-$3"
	flock -u "$gate"
	exec {gate}>&-
	signal_machine CONT "$lost"
	wait "${pids[@]}"
	[ "$FIRST" != never ] || die "the key of $lost was not offered"
	echo "$FIRST $1 $2"
	for id in $(siblings "$lost"); do
		[ "$(<"$D/$id.job")" = $'began\nended' ] || echo "$id $1 stopped"
	done
}

# The holder renews its lease after each third of it, so the loss may come at any moment of
# that period. The waiting client has a long lease. It prints a line when it has the lock,
# and runs no command.
etcd_round() { # etcd follower|leader KEY
	local k lost holder waiter output begin
	for k in 1 2 3; do
		must wait_for 30 etcdctl --endpoints "$(etcd_addr $k)" put ready 1
		! etcd_is $k true || lost=$k
	done
	[ "$2" = leader ] || lost=$((lost % 3 + 1))
	spawn etcdctl --endpoints "$(etcd_addr "$lost")" lock --ttl "$LEASE_S" "$3" >"$D/$3.held"
	holder=$!
	must wait_for 10 test -s "$D/$3.held"
	exec {output}< <(exec etcdctl --endpoints "$(etcd_addr $((lost % 3 + 1)))" \
		lock --ttl 60 "$3")
	waiter=$!
	random_pause $((1000 * LEASE_S / 3))
	begin=${EPOCHREALTIME/./}
	kill -STOP "${ETCD[lost - 1]}" $holder
	if read -rt $((LEASE_S + 15)) _ <&"$output"; then
		echo "$(((${EPOCHREALTIME/./} - begin) / 1000)) etcd $2"
	else
		echo "bench: etcd did not pass on the lock $3; this round is not counted" >&2
	fi
	{ kill -KILL $holder $waiter; wait $holder $waiter; } 2>/dev/null
	exec {output}<&-
	kill -CONT "${ETCD[lost - 1]}"
	sleep 1 # A former leader may revoke leases until it learns of its successor.
}

lose_machines() { # FUNCTION NAME
	local i role
	for ((i = 0; i < N_LOSSES; i++)); do
		for role in follower leader; do "$1" "$2" $role "$role-$i-key"; done
	done >>"$D/losses"
}

print_failover() {
	local role
	limit "the default lease, in seconds" "$LEASE_S" ""
	for role in follower leader; do
		versus "the $role's machine is lost" "new $role" "etcd $role" ms etcd
		limit "the $role's machine is lost, longest" \
			"$(samples "new $role" | quantile 100)" ms "$(silence_goal $role)"
		limit "the $role's machine is lost, --lease 500ms" "$(median "short $role")" ms
		versus_release <<<"$role ms the $role's machine is lost"
	done
	print_row "jobs stopped on healthy nodes, of $((4 * N_LOSSES)), --lease 500ms" \
		"$(samples "short stopped" | wc -l)" "$(samples "new stopped" | wc -l)" "" "" \
		"<=0" "; other: the default lease"
}

failover() {
	local name value pid pids=() n_failed=0
	must start_etcd
	start_leases
	lose_machines etcd_round etcd &
	pids+=($!)
	RINGFS_BIN=$OLD_BIN lose_machines ringfs_round old &
	pids+=($!)
	for name in new short; do
		lose_machines ringfs_round $name &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || ((++n_failed)); done
	while read -r value name; do sample "$name" "$value"; done <"$D/losses"
	print_failover
	((n_failed == 0)) || die "$n_failed clusters did not complete their rounds"
	stop_etcd
	stop_ring
}

# Print what an average node spends: percent of a processor, and bytes sent per second.
# The four seconds include two comparisons of the state hashes.
idle_cost() { # PREFIX
	local id
	{
		for id in "$1"{1,2,3}; do spent "$id"; done
		sleep 4
		for id in "$1"{1,2,3}; do spent "$id"; done
	} | awk '{ sign = NR <= 3 ? -1 : 1; us += sign * $1; cpu += sign * $2; bytes += sign * $3 }
		END { printf "%.3f %.0f\n", 100 * cpu / us, 1e6 * bytes / us }'
}

idle() {
	local i name cpu bytes pids
	start_leases
	sleep 3 # for the gossip about the last node
	for ((i = 0; i < TURNS; i++)); do
		pids=()
		for name in new short old; do
			idle_cost "${CLUSTERS[$name]}" >"$D/$name.idle" &
			pids+=($!)
		done
		wait "${pids[@]}"
		for name in new short old; do
			read -r cpu bytes <"$D/$name.idle"
			sample "$name cpu" "$cpu"
			sample "$name bytes" "$bytes"
		done
	done
	limit "processor time of an idle node" "$(median "new cpu")" % "<=0.3"
	limit "sent by an idle node" "$(median "new bytes")" B/s
	versus "processor time of an idle node, --lease 500ms" "short cpu" "new cpu" % "the default"
	versus "sent by an idle node, --lease 500ms" "short bytes" "new bytes" B/s "the default"
	versus_release <<-EOT
		cpu % processor time of an idle node
		bytes B/s sent by an idle node
	EOT
	stop_ring
}
