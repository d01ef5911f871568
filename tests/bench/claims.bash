# SPDX-License-Identifier: MIT
# Claims, for cluster.bash: compared with the floor, which is the least that
# such a claim can cost, and with etcd, in alternation.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash
FLOOR=

start_floor() { # N: the number of servers
	mkdir -p "$D/floor/mnt"
	spawn ${ON-} "$BENCH/floor" "$D/floor/mnt" "$D/floor" "$1" >>"$D/log/floor" 2>&1
	FLOOR=$!
	must wait_for 10 test -d "$D/floor/mnt/keys"
}

stop_floor() {
	[ -n "$FLOOR" ] || return 0
	kill "$FLOOR" 2>/dev/null
	wait "$FLOOR" 2>/dev/null
	FLOOR=
	rm -rf "$D/floor"
}

# Print the median time of N claims plus that of their finishes.
claim_and_finish() { # MNT N
	"$BENCH/meter" serial "$1/keys" "$2" | awk '{ print $1 + $2 }'
}

# The speed of a disk changes from second to second, so the turns are short.
serial_at() { # WHERE ID ETCD-ADDR GOAL
	local mine floor put ours=() floors=() puts=()
	while ((${#ours[@]} < 21)); do
		ours+=("$(claim_and_finish "$(mnt "$2")" 100)")
		floors+=("$(claim_and_finish "$D/floor/mnt" 100)")
		((${#ETCD[@]} == 0)) || puts+=("$("$BENCH/etcd" serial "$3" 60 |
			awk '{ print $1 + $2 }')")
	done
	mine=$(printf '%s\n' "${ours[@]}" | quantile 50)
	floor=$(printf '%s\n' "${floors[@]}" | quantile 50)
	row "claim and finish on the $1" "$mine" "$floor" us "the floor" "<=$4"
	((${#ETCD[@]} > 0)) || return 0
	put=$(printf '%s\n' "${puts[@]}" | quantile 50)
	row "claim and finish on the $1, and etcd" "$mine" "$put" us etcd ">=1.8"
}

serial() {
	start_floor 3
	claim_and_finish "$(mnt "$FOLLOWER")" 300 >/dev/null # warm
	serial_at "leader" "$LEADER" "${ETCD_LEADER-}" 1.3
	serial_at "follower" "$FOLLOWER" "${ETCD_FOLLOWER-}" 1.6
	stop_floor
}

heralds_rest() { # [ID...]: those of n1, n2 and n3 by default
	local id
	(($# > 0)) || set -- n1 n2 n3
	for id; do
		must wait_for 60 grep -qx 'ringfs_herald_waiting 0' \
			"$(mnt "$id")/status/metrics.prom"
	done
}

claims_in_batches() { # ID SIZE: prints them per second
	heralds_rest
	"$BENCH/meter" batch "$(mnt "$1")" "$2" 10000
}

# Small batches are shown, but have no goal: most of their time is the flush.
batch() {
	local size led followed leads follows theirs=0 goal
	((${#ETCD[@]} == 0)) || theirs=$("$BENCH/etcd" many 3200 64 \
		"$(etcd_addr 1)" "$(etcd_addr 2)" "$(etcd_addr 3)" | cut -d ' ' -f 1)
	for size in 64 1000 10000; do
		led=() followed=()
		while ((${#led[@]} < 5)); do # one run may take only 30 ms
			led+=("$(claims_in_batches "$LEADER" $size)")
			followed+=("$(claims_in_batches "$FOLLOWER" $size)")
		done
		leads=$(printf '%s\n' "${led[@]}" | quantile 50)
		follows=$(printf '%s\n' "${followed[@]}" | quantile 50)
		goal=(">=40" ">=0.75")
		((size >= 1000)) || goal=("" "")
		UNLIKE="a batch is one commit, while each client of etcd puts single keys" \
			row "batches of $size claims on the leader" "$leads" "$theirs" \
			/s "etcd with 64 clients" "${goal[0]}"
		row "batches of $size claims on the follower" "$follows" "$leads" \
			/s "the leader" "${goal[1]}"
	done
	heralds_rest
}

isolated() {
	local where=leader id half most append
	for id in "$LEADER" "$FOLLOWER"; do
		read -r half most < <("$BENCH/meter" isolated "$(mnt "$id")" \
			"${N_ISOLATED:-100}")
		read -r append _ < <("$BENCH/meter" paced "$D/append" 30)
		UNLIKE="the 99th percentile of three nodes beside the median of one disk" \
			row "a claim after a pause on the $where, p99" "$most" "$append" \
			us "a flush" "<=15"
		echo "  its median: $half us"
		where=follower
	done
}
