#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/cluster.bash [PART...]
# The parts are listed at the end of this file.
#
# Three real daemons on one disk. The parts in ON_ONE_RING run on loopback. They
# compare the daemons with the floor (floor.c) and with Debian's etcd: three
# members on the same disk, in the same run, in alternation; a client in C asks
# them in gRPC over a connection that stays open. `grow` uses more nodes and
# callers, and makes the curves of README.md; `behind` has a node that missed
# many claims; `fleet` compares a large cluster with a small one. The other files in
# this folder describe their parts. Most parts in ON_HOSTS lose a node, and measure
# the time from the loss to the first IN_CREATE in recover/ of a surviving node.
#
# There are ROUNDS of kill -9 (15), and SLOW_ROUNDS of a partition (1). A
# missed goal is printed, but is not a failure. This needs root, and the packages
# of `fs/packaging/deps bench`.
set -u
cd "$(dirname "$0")/../.." || exit
RINGFS_BIN=$(realpath "${RINGFS_BIN:-build/ringfs}")
BENCH=$(dirname "$RINGFS_BIN")/tests/bench
D=$(realpath -m "${BENCH_DIR:-build/bench}")
ROUNDS=${ROUNDS:-15}
SLOW_ROUNDS=${SLOW_ROUNDS:-1}
N_MANY=${N_MANY:-100000}
ETCD_PORT=23790 # and the next five ports
ETCD=()
TELLERS=() # events.bash's
ANSWERING=() # requests.bash's
ALONE=()    # parts that start their own nodes
MANY=()     # parts that lose nodes

die() {
	printf 'bench: %s\n' "$*" >&2
	exit 1
}

# Stand-ins for what the helpers of the tests expect from bats.
bats_require_minimum_version() { :; }
skip() { die "$*"; }
BATS_TEST_TMPDIR=$D
export DEFAULT_LEASE=1 # instead of the short one of the tests
# shellcheck source=tests/helper.bash
. tests/helper.bash
# shellcheck source=tests/hosts.bash
. tests/hosts.bash
# shellcheck source=tests/cluster.bash
. tests/cluster.bash
# shellcheck source=tests/siege.bash
. tests/siege.bash

# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash
# shellcheck source=tests/bench/claims.bash
. tests/bench/claims.bash
# shellcheck source=tests/bench/grow.bash
. tests/bench/grow.bash
# shellcheck source=tests/bench/elect.bash
. tests/bench/elect.bash
# shellcheck source=tests/bench/events.bash
. tests/bench/events.bash
# shellcheck source=tests/bench/work.bash
. tests/bench/work.bash
# shellcheck source=tests/bench/fleet.bash
. tests/bench/fleet.bash
# shellcheck source=tests/bench/requests.bash
. tests/bench/requests.bash
# shellcheck source=tests/bench/peers.bash
. tests/bench/peers.bash
# shellcheck source=tests/bench/queues.bash
. tests/bench/queues.bash
# shellcheck source=tests/bench/sessions.bash
. tests/bench/sessions.bash
# shellcheck source=tests/bench/commands.bash
. tests/bench/commands.bash
# shellcheck source=tests/bench/options.bash
. tests/bench/options.bash
# shellcheck source=tests/bench/release.bash
. tests/bench/release.bash
# shellcheck source=tests/bench/concurrent.bash
. tests/bench/concurrent.bash
# shellcheck source=tests/bench/idioms.bash
. tests/bench/idioms.bash
# shellcheck source=tests/bench/failover.bash
. tests/bench/failover.bash
# shellcheck source=tests/bench/bandwidth.bash
. tests/bench/bandwidth.bash

clean_up() {
	local pid left
	stop_floor
	stop_listeners
	stop_answering
	stop_etcd
	stop_peers
	siege_ends
	stop_nodes >/dev/null 2>&1
	hosts_gone
	for left in $(mounts | tac); do
		fusermount3 -uz "$left" 2>/dev/null
	done
	for pid in $(ours); do kill -KILL "$pid" 2>/dev/null; done
	rm -rf "$D" ${FLEET_STATES:+"$FLEET_STATES"}
}

must() {
	"$@" || die "$*"
}

# ---- The two systems, on loopback ----

start_ring() { # N
	local k first voters=(0 1 2 3 3)
	BIND=127.0.0.1:0 must start_node n1
	first=$(fact n1 n1 address)
	for ((k = 2; k <= $1; k++)); do
		BIND=127.0.0.1:0 must start_node "n$k" \
			--join "$first" --key-file "$(key_of n1)"
	done
	must all_see "$1"
	must wait_for 40 voters n1 "${voters[$1]-5}"
	LEADER=$(leader n1)
	FOLLOWER=$(others "$1" "$LEADER" | head -n 1)
}

stop_ring() {
	must unmount_nodes
	rm -rf "${D:?}"/[nos][0-9]*
}

start_beside() { # PREFIX [OPTION...]: another cluster, of nodes PREFIX1 to PREFIX3
	local k
	must start_node "${1}1" "${@:2}"
	for k in 2 3; do must join_node "$1$k" "${1}1" "${@:2}"; done
	must wait_for 40 voters "${1}1" 3
	for k in 1 2 3; do must wait_for 10 test -d "$(mnt "$1$k")/.attempts"; done
}

cluster_lease_ms() { # of node n1
	awk '$1 == "lease_ms" { print $2 }' "$(mnt n1)/status/limits"
}

# The goal for the failover from a silent node, in ms. A lease includes a second for an
# election, and the leader waits 10 % longer.
silence_goal() { # follower|leader
	local extra_ms=250
	[ "$1" = follower ] || extra_ms=1250
	echo "<=$((($(cluster_lease_ms) + 1000) * 11 / 10 + extra_ms))"
}

follower_of() { # LEADER: prints the name of another node of its cluster
	if [[ $1 == *2 ]]; then echo "${1%?}3"; else echo "${1%?}2"; fi
}

siblings() { # ID: prints the other two nodes of its cluster
	printf '%s\n' "${1%?}"{1,2,3} | grep -vx "$1"
}

follower_beside() { # PREFIX: prints its mount
	mnt "$(follower_of "$(leader "${1}1")")"
}

# Member K of etcd is on host K, if there are hosts.
etcd_ip() { # K
	if [ -n "${HOSTS-}" ]; then echo "10.77.0.$1"; else echo 127.0.0.1; fi
}

etcd_host() { # K: prints the wrapper that runs a command there
	[ -z "${HOSTS-}" ] || echo "nsenter --net=/run/netns/$(host_ns "$1")"
}

etcd_addr() { # K
	echo "$(etcd_ip "$1"):$((ETCD_PORT + $1))"
}

etcd_ctl() { # K ARG...
	ETCDCTL_API=3 $(etcd_host "$1") etcdctl --endpoints "$(etcd_addr "$1")" "${@:2}"
}

etcd_peer() { # K
	echo "e$1=http://$(etcd_ip "$1"):$((ETCD_PORT + 3 + $1))"
}

etcd_is() { # K true|false: returns whether it leads, or does not
	etcd_ctl "$1" endpoint status 2>/dev/null |
		awk -F', ' -v want="$2" '{ found = $5 == want }
			END { exit !found }'
}

# It gets the priority that ringfs gives itself, and the same wrapper $ON.
start_etcd() {
	local k peers
	command -v etcd >/dev/null && command -v etcdctl >/dev/null || return
	peers=$(etcd_peer 1),$(etcd_peer 2),$(etcd_peer 3)
	for k in 1 2 3; do
		# shellcheck disable=SC2046 # a list of words
		spawn $(etcd_host $k) ${ON-} nice -n -15 etcd \
			--name "e$k" --data-dir "$D/etcd/$k" \
			--listen-peer-urls "$(etcd_peer $k | cut -d= -f2)" \
			--initial-advertise-peer-urls \
			"$(etcd_peer $k | cut -d= -f2)" \
			--listen-client-urls "http://$(etcd_addr $k)" \
			--advertise-client-urls "http://$(etcd_addr $k)" \
			--initial-cluster "$peers" --log-level error \
			>>"$D/log/etcd" 2>&1
		ETCD+=($!)
	done
	for k in 1 2 3; do
		must wait_for 20 etcd_ctl $k put ready 1
	done
	for k in 1 2 3; do
		if etcd_is $k true; then
			ETCD_LEADER=$(etcd_addr $k)
		else
			ETCD_FOLLOWER=$(etcd_addr $k)
		fi
	done
}

stop_etcd() {
	local pid
	for pid in "${ETCD[@]}"; do kill -KILL "$pid"; done
	for pid in "${ETCD[@]}"; do wait "$pid"; done
	ETCD=()
	rm -rf "$D/etcd"
} 2>/dev/null

# ---- A node is lost ----

# How one of three nodes is lost, by its ID, and how it comes back, by its number.
lose_kill() { kill_node "$1"; }
lose_cut() { split "${1#n}" "$(siblings "$1" | tr -d n | tr '\n' ' ')"; }

# A clean restart ends the node's streak of crashes. Otherwise it would soon count as
# flapping, and have no share of the keys when it is killed again.
regain_kill() {
	back "$1" && stop_node "n$1" && back "$1"
}

regain_cut() {
	heal
	wait_for 20 is "n$1" ready
}

# Lose node ID, and wait for N of its keys with PREFIX. Sets FIRST and LAST, in
# milliseconds, and HEARD.
lose() { # HOW ID N PREFIX
	local how=$1 lost=$2 n=$3 id dirs=() old=- first last empty begin
	for id in $(siblings "$lost"); do dirs+=("$(mnt "$id")/recover"); done
	[ "$how" != cut ] || old=$(mnt "$lost")/owned
	exec {CLOCK}< <(exec "$BENCH/takeover" "$n" "$4" "$old" "${dirs[@]}" 3>&-)
	read -rt 10 first <&"$CLOCK" || die "the clock does not start"
	begin=${EPOCHREALTIME/./}
	"lose_$how" "$lost"
	read -r first last HEARD empty <&"$CLOCK" || die "the clock stopped"
	exec {CLOCK}<&-
	FIRST=never LAST=never
	((first == 0)) || FIRST=$(awk -v us=$((first - begin)) \
		'BEGIN { printf "%.1f", us / 1000 }')
	((first == 0)) || LAST=$(((last - begin) / 1000))
	if [ "$how" = cut ] && ((empty == 0 || empty > first)); then
		die "$lost still shows what others have"
	fi
}

batch_on() { # COMMAND ID PREFIX N
	local ctl
	exec {ctl}<>"$(mnt "$2")/ctl"
	{
		echo "$1"
		seq -f "$3%.0f" "$4"
	} >&"$ctl"
	[ "$(grep -c '^ok ' <&"$ctl")" = "$4" ] || die "a batch of $1 failed"
	exec {ctl}>&-
}

claim_on() { batch_on claim "$@"; }

finish_all() { # ID...: finishes all keys that were offered to them
	local id
	for id in "$@"; do
		find "$(mnt "$id")/recover" -type f -delete
	done
}

has_healed() {
	local k id
	for k in 1 2 3; do
		is "n$k" ready && voters "n$k" 3 || return
	done
	all_see 3 && id=$(leader n1) && [ -n "$id" ] &&
		[ "$(leader n2)" = "$id" ] && [ "$(leader n3)" = "$id" ]
}

settled() {
	local id
	has_healed || return
	for id in n1 n2 n3; do
		[ -z "$({ names $id recover && names $id owned; } |
			grep -v '^siege-')" ] || return
	done
}

victim() { # leader|other: prints its number
	local id
	id=$(leader n1)
	[ "$1" = leader ] || id=$(others 3 "$id" | shuf -n 1)
	echo "${id#n}"
}

rounds() { # HOW leader|other N
	local i k
	FIRSTS=()
	for ((i = 0; i < $3; i++)); do
		must wait_for 30 settled
		k=$(victim "$2")
		claim_on "n$k" "r$i-" 16
		lose "$1" "n$k" 1 "r$i-"
		FIRSTS+=("$FIRST")
		must "regain_$1" "$k"
		must wait_for 10 inherited_all "$i" 16
		finish_all n1 n2 n3
	done
}

# The keys may be offered by the survivors and by the node that has come back,
# because offers follow the ring.
inherited_all() { # ROUND N
	local id n=0
	for id in n1 n2 n3; do
		n=$((n + $(names "$id" recover | grep -c "^r$1-")))
	done
	((n == $2))
}

worst() { # "never" is the worst of all
	printf '%s\n' "${FIRSTS[@]}" | sed 's/never/999999/' | quantile "$1"
}

kill_9() {
	rounds kill other "$ROUNDS"
	limit "kill -9 of a node, median of $ROUNDS" "$(worst 50)" ms "<=50"
	limit "kill -9 of a node, longest" "$(worst 100)" ms "<=150"
	rounds kill leader "$ROUNDS"
	limit "kill -9 of the leader, median" "$(worst 50)" ms "<=250"
	limit "kill -9 of the leader, longest" "$(worst 100)" ms "<=600"
}

# Submit keys until N_MANY are unfinished, and wait until all are announced.
refill() { # ROUND
	must wait_for 30 has_healed
	seq -f "$1-%.0f" $((N_MANY - $(<"$(mnt n1)/status/keys"))) |
		must ringfs submit -m "$(mnt n1)" -
	heralds_rest
}

# Its workers end with a node.
hire() { # K
	spawn "$RINGFS_BIN" work -j 4 -m "$(mnt "n$1")" \
		-- "$BENCH/meter" job "$D/jobs" 20 2>>"$D/log/work"
	CREW[$1]=$!
}

busy_rounds() { # leader|other N
	local i k
	FIRSTS=()
	for ((i = 0; i < $2; i++)); do
		refill "$1$i"
		k=$(victim "$1")
		claim_on "n$k" "held-$1$i-" 16
		lose kill "n$k" 1 "held-$1$i-"
		FIRSTS+=("$FIRST")
		wait "${CREW[k]}"
		must regain_kill "$k"
		hire "$k"
	done
}

# The same while each node has four workers, and a third of many keys.
busy() {
	local k CREW=() n=$(((ROUNDS + 4) / 5))
	for k in 1 2 3; do hire $k; done
	busy_rounds other $n
	limit "12 workers, $N_MANY keys: kill -9 of a node, median of $n" \
		"$(worst 50)" ms "<=50"
	limit "the same, longest" "$(worst 100)" ms "<=150"
	busy_rounds leader $n
	limit "12 workers, $N_MANY keys: kill -9 of the leader, median" \
		"$(worst 50)" ms "<=250"
	limit "the same, longest" "$(worst 100)" ms "<=600"
	kill "${CREW[@]}"
	wait "${CREW[@]}"
	names n1 keys | must ringfs finish --force -m "$(mnt n1)" - >/dev/null
}

partition() {
	rounds cut other "$SLOW_ROUNDS"
	limit "a follower has its cable cut, longest of $SLOW_ROUNDS" "$(worst 100)" ms \
		"$(silence_goal follower)"
	rounds cut leader "$SLOW_ROUNDS"
	limit "the leader has its cable cut, longest of $SLOW_ROUNDS" "$(worst 100)" ms \
		"$(silence_goal leader)"
	echo "  and nobody showed a key that its owner still showed"
}

# Lose a node while all nodes are attacked in all ways.
besieged() {
	local peace n=$(((ROUNDS + 2) / 3))
	rounds kill other $n
	peace=$(worst 50)
	siege
	rounds kill other $n
	siege_ends
	row "kill -9 of a node under attack, median" "$(worst 50)" "$peace" ms \
		"without attack" "<=2"
}

bare_mknods() { # prints them per second, through a bare libfuse loop
	start_bare
	"$BENCH/meter" mknod "$D/bare/keys" 100000
	stop_peers
}

# Each survivor gets about half of the keys, and announces them with its own
# herald.
many() {
	local k id n=0 rate
	must wait_for 30 settled
	rate=$(bare_mknods)
	k=$(victim other)
	claim_on "n$k" "a-key-" "$N_MANY"
	heralds_rest
	lose kill "n$k" "$N_MANY" a-key-
	for id in $(others 3 "n$k"); do
		n=$((n + $(names "$id" recover | grep -c '^a-key-')))
	done
	limit "kill -9 of a node, the first of $N_MANY keys" "$FIRST" ms "<=50"
	limit "kill -9 of a node, the last of $N_MANY keys" "$LAST" ms "<=3000"
	echo "  $((N_MANY - HEARD)) not heard," \
		"$((N_MANY - n)) lost; a bare loop's mknods take" \
		"$(awk -v n="$N_MANY" -v r="$rate" \
			'BEGIN { printf "%.0f", 1000 * n / r }') ms"
}

# ---- The run ----

need fuse root ip nsenter
[ -x "$BENCH/takeover" ] || die "run it as 'make bench'"
ON_ONE_RING=(serial batch isolated free_lock elect waiters events requests)
ON_THEIR_OWN=(callers slow_callers producers handlers writers takers listing failover idle grow
	behind work jobs_rate crowds latencies commands submissions large_notes large_outputs growth
	idioms_{real,slow,reading} options follower sessions fleet
	release_{claims,slow,files,script,queues,commands})
ON_HOSTS=(slow_link bandwidth release_failover kill script busy partition siege many)
(($# > 0)) || set -- "${ON_ONE_RING[@]}" "${ON_THEIR_OWN[@]}" "${ON_HOSTS[@]}"
trap clean_up EXIT
trap 'exit 1' INT TERM
rm -rf "$D"
mkdir -p "$D/log"
for part; do
	case $part in
	serial | batch | free_lock | elect | events) SPEED=1 WITH_ETCD=1 ;;
	isolated | waiters | requests) SPEED=1 ;;
	kill) MANY+=(kill_9) ;;
	siege) MANY+=(besieged) ;;
	script | busy | partition | many | slow_link | bandwidth | release_failover) MANY+=("$part") ;;
	*)
		[[ " ${ON_THEIR_OWN[*]} " == *" $part "* ]] || die "no part named $part"
		ALONE+=("$part")
		;;
	esac
done
header "3 nodes"
if [ -n "${SPEED-}" ]; then
	[ -z "${WITH_ETCD-}" ] || start_etcd || true
	start_ring 3
	for part; do
		[[ " ${ON_ONE_RING[*]} " != *" $part "* ]] || $part
	done
	stop_etcd
	stop_ring
fi
for part in "${ALONE[@]}"; do
	forget_samples
	$part
done
if ((${#MANY[@]} > 0)); then
	must hosts 4 # the last one is the attacker's
	# A network does not wait for a processor while the nodes are busy.
	must renice -n -20 -p "$WIRE" >/dev/null
	MEMBER_ARGS+=(--group "$SIEGE_GROUP")
	must cluster 3
	for part in "${MANY[@]}"; do $part; done
fi
exit 0
