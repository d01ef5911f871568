# SPDX-License-Identifier: MIT
# Hosts that can each send 20 Mbit/s, for cluster.bash. Three clusters share the hosts
# and take turns: nodes n1 to n3, o1 to o3 of the release, and etcd. Callers run on the
# host of a follower, so only the traffic between members is limited.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
N_WRITERS=32
N_BURSTS=3

# The wire's own limit delays every frame by a millisecond, which would hide the cost
# of small calls.
shape_links() { # add|del [QDISC...]
	local k
	for k in 1 2 3; do must on $k tc qdisc "$1" dev eth0 root "${@:2}"; done
}

start_release_on_hosts() {
	local k join=() RINGFS_BIN=$OLD_BIN
	for k in 1 2 3; do
		ON="nsenter --net=/run/netns/$(host_ns $k)" BIND=10.77.0.$k:7401 \
			must start_node "o$k" "${MEMBER_ARGS[@]}" "${join[@]}"
		join=(--join 10.77.0.1:7401 --key-file "$(key_of o1)")
	done
	for k in 1 2 3; do must wait_for 40 voters "o$k" 3; done
}

# The follower is chosen anew each time, because a burst can cause an election.
etcd_follower() { # prints its number
	local k
	for k in 1 2 3; do ! etcd_is $k false || break; done
	echo $k
}

ringfs_burst() { # DIR: prints how many writers fail
	local i pid pids=() n_failed=0
	for ((i = 0; i < N_WRITERS; i++)); do
		cp "$D/note" "$1/$SRANDOM-$i" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || ((++n_failed)); done
	echo $n_failed
}

ringfs_caught_up() { sync "$(mnt "n$1")/status"; } # K
etcd_caught_up() { etcd_ctl "$1" get ready; }      # K

bytes_from_hosts() {
	local k
	for k in 1 2 3; do on $k cat /proc/net/dev; done |
		awk '$1 == "eth0:" { n += $10 } END { printf "%.0f", n }'
}

# The time ends with the last answer. Bytes count until all members have the notes.
sample_burst() { # ringfs|etcd COMMAND...: it prints how many writers fail
	local k before begin n_failed
	before=$(bytes_from_hosts)
	begin=${EPOCHREALTIME/./}
	n_failed=$("${@:2}") || die "the burst of $1 has failed"
	sample "$1 time" "$(seconds_since "$begin")"
	sample "$1 failed" "$n_failed"
	for k in 1 2 3; do must wait_for 30 "$1_caught_up" $k; done
	sample "$1 sent" "$(quotient $(($(bytes_from_hosts) - before)) 1000000)"
}

total() { samples "$1" | awk '{ n += $1 } END { print n }'; } # NAME

bursts() {
	local i k what="20 Mbit/s: $N_WRITERS notes of 60 KB"
	head -c 60000 /dev/urandom >"$D/note"
	on_cluster new make_queue burst
	for ((i = 0; i < N_BURSTS; i++)); do
		sample_burst ringfs ringfs_burst "$(follower_beside n)/queues/burst/submit"
		k=$(etcd_follower)
		sample_burst etcd on "$k" "$BENCH/etcd" burst "$(etcd_addr "$k")" $N_WRITERS
	done
	versus "$what" "ringfs time" "etcd time" s etcd
	versus "$what, sent" "ringfs sent" "etcd sent" MB etcd
	print_row "20 Mbit/s: failed writers, of $((N_BURSTS * N_WRITERS))" \
		"$(total "ringfs failed")" "$(total "etcd failed")" "" "" "<=0" "; other: etcd"
}

small_calls_turn() {
	local k
	sample "$1 claims" "$(claim_and_finish "$(mnt "$FOLLOWER")" 100)"
	[ "$1" = new ] || return 0
	k=$(etcd_follower)
	sample "etcd claims" "$(on "$k" "$BENCH/etcd" serial "$(etcd_addr "$k")" 60 |
		awk '{ print $1 + $2 }')"
}

bandwidth() {
	local k what="20 Mbit/s: claim and finish on a follower"
	forget_samples
	OLD_BIN=$(optimized_release) || exit
	must use_cubic
	start_release_on_hosts
	must start_etcd
	shape_links add tbf rate 20mbit burst 32k latency 50ms
	in_turns small_calls_turn
	versus "$what" "new claims" "etcd claims" us etcd
	versus_release <<<"claims us $what"
	for k in 1 2 3; do must stop_node "o$k"; done
	bursts
	shape_links del
	stop_etcd
}
