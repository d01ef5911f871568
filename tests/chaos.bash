#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/chaos.bash SEED SECONDS [NODES [any|owner]]
# Runs a cluster on its own hosts (hosts.bash) under load, while a plan that is
# derived from SEED breaks its nodes and cables. Then everything is repaired,
# and these are checked: the answers that callers got (tools/history_check.c),
# that there was one leader at a time, that all nodes have the same state, that
# the last event for each name agrees with the listing, that every key can be
# finished, that values survive, that no health condition is left, and that every
# process ends. With SIEGE=1, an attacker is active all the time (siege.bash).
#
# Producers get signals or are killed, and repeat failed submissions on any node. None of
# their jobs may be lost (chaos/producer.py). Requests for the moving keys must arrive
# whole or fail (chaos/requests.py). No order under `flock keys/K` may be lost, or stay
# without its worker (chaos/locks.bash). Watchers of recover/ come and go, and must get each
# event once (chaos/watchers.bash). Calls must wait for the next daemon, but not for ever
# (chaos/restarts.bash).
#
# Of seven nodes, two do not vote: they read the log from each other. With most
# seeds, nodes take a snapshot every few seconds (chaos/ringfs.c), or their disks
# are slow at random (shim/disk.c), or both. With every fourth seed, each frame takes
# 5 ms; DELAY_US sets another time.
#
# The plan is printed. The same seed gives the same plan, but not the same run.
# On failure the history and all logs are kept, and their folder is named.
# PLAN=FILE plays the plan in a file instead, ONLY=FAULT a plan of that fault alone;
# KEEP=1 always keeps everything. OLD=PROGRAM OLD_NODES="1 K..." runs these nodes
# with the program of a release (compat/run.bash).
#
# A line of the plan: NUMBER BEGIN_MS FOR_MS FAULT ARG...
#	kill K, power K       kill -9 the daemon, or it and its herald; start it
#	long K                kill -9 the daemon; start it when calls have given up
#	herald K              kill -9 the herald alone
#	freeze K              SIGSTOP, then kill -9; start it
#	late K                stop its herald, kill -9 and start the daemon;
#	                      then the old herald continues
#	all                   kill -9 all daemons and heralds; start them in any order
#	older K               like power, but with the values of its last start
#	lose K                like power, but without its state: a new node joins
#	stop K                SIGSTOP, SIGCONT
#	disk K                its disk does not answer
#	restart K             stop it with SIGTERM, start it
#	planned K             the same with SIGUSR2
#	leave K               it leaves; a new node joins in its place
#	drain K               drain, resume
#	upgrade K             another process takes over its mount
#	cut K, mute K, deaf K its cable: both directions, outgoing, incoming
#	oneway A B            nothing from A reaches B
#	split A,B C,D,E       nothing passes between the two sides
#	loss P, copy P        of 1000 frames, P are lost or duplicated
#	delay US              each frame is delayed
#	rate KBIT             each node can send only so many kbit/s
#	lease K MS            it changes the lease of the cluster
# K is a number, or L for the current leader of the log. Faults of a node that
# is already down are skipped.
# shellcheck disable=SC2034,SC2154 # they belong to the loaded files
set -u
HERE=$(dirname "$(realpath "$0")")
SEED=${1:?seed} LASTS=${2:?seconds}
NODES=${3-$((3 + SEED % 3 * 2))} CLAIMS=${4-$( ((SEED % 2)) && echo owner || echo any)}
KEYS=${KEYS:-30} THREADS=${THREADS:-5}
D=$(mktemp -d "${BATS_TEST_TMPDIR:-${TMPDIR:-/tmp}}/ringfs-chaos-XXXXXX")
BATS_TEST_TMPDIR=$D
BATS_TEST_TIMEOUT=$((LASTS + 900))

# Stand-ins for what bats provides to its tests.
bats_require_minimum_version() { :; }
skip() {
	echo "chaos.bash: $*" >&2
	exit 1
}

cd "$HERE" || exit
source ./helper.bash
source ./hosts.bash
source ./cluster.bash
source ./siege.bash
source ./lib/persistent.bash
source ./lib/last_events.bash
source ./chaos/values.bash
source ./chaos/locks.bash
source ./chaos/watchers.bash
source ./chaos/restarts.bash
cd "$D" || exit
ulimit -c unlimited 2>/dev/null # core dumps are kept, too
MEMBER_ARGS=(--claims "$CLAIMS" --group "$SIEGE_GROUP")
case $((SEED % 5)) in
0) MEMBER_ARGS+=(--max-attempts 1000) ;;
1) MEMBER_ARGS+=(--max-attempts 2 --handover-timeout 1) ;;
2) MEMBER_ARGS+=(--restart-grace 1500) ;;
3) MEMBER_ARGS+=(--lease 600ms --calm 100ms) ;;
4) MEMBER_ARGS+=(--handover-timeout 2 --lease 3000 --restart-grace 500ms) ;;
esac
((SEED % 7 < 2)) || RINGFS_BIN=$(realpath "$TOOLS/../chaos/ringfs")
((SEED % 7 < 2)) || [ -z "${OLD-}" ] || OLD=${OLD%/*}/tests/chaos/ringfs
DISK=$( ((SEED % 7 % 3)) && echo uneven || echo ok)
DELAY_US=${DELAY_US:-$((SEED % 4 ? 0 : 5000))}
HISTORY=$D/history
RUNS=()   # pids of the load
CHANGES=() # pids of the processes that change the lease
RETURNS=() # pids of the processes that wait for a daemon to answer
BROKEN=() # reasons of failure
declare -A UP=() STOPPED=() TARGET=() CUTS=() LEAVES=() BEGAN=() HERALDS=() NAMED=()
declare -A DRAINS=() # pids of the processes that write `drain`, by fault number

say() {
	printf '# %s\n' "$*"
}

broken() { # REASON...: the run continues, but has failed
	printf 'FAIL: %s\n' "$*" >&2
	BROKEN+=("$*")
	return 1
}

# ---- The plan ----

plan() {
	awk -v seed="$SEED" -v lasts="$LASTS" -v nodes="$NODES" -v only="${ONLY-}" '
	function between(low, high) {
		return low + int(rand() * (high - low + 1))
	}
	function someone() { # one time in four the leader
		return rand() < 0.25 ? "L" : between(1, nodes)
	}
	function two_sides(k, a, b) {
		while (a == "" || b == "") {
			a = b = ""
			for (k = 1; k <= nodes; k++)
				if (rand() < 0.5)
					a = a (a == "" ? "" : ",") k
				else
					b = b (b == "" ? "" : ",") k
		}
		return a " " b
	}
	function one_way(a, b) {
		a = between(1, nodes)
		b = between(1, nodes - 1)
		return a " " (b < a ? b : b + 1)
	}
	function add(at, last, what) {
		print ++n, at, last, what
	}
	function fault(i, k) {
		if (only != "") {
			add(at, 100, only " " someone())
			return
		}
		i = between(0, 45)
		if (i < 3) add(at, between(100, 4000), "kill " someone())
		else if (i < 4) add(at, between(100, 5000), "power " someone())
		else if (i < 5) add(at, between(100, 5000), "older " someone())
		else if (i < 8) add(at, between(100, 4000), "stop " someone())
		else if (i < 9) add(at, between(4000, 10000), "stop " someone())
		else if (i < 11) add(at, between(500, 3000), "restart " someone())
		else if (i < 12) add(at, between(2000, 5000), "leave " someone())
		else if (i < 13) add(at, between(1000, 4000), "drain " someone())
		else if (i < 15) add(at, between(300, 5000), "cut " someone())
		else if (i < 16) add(at, between(300, 5000), "mute " someone())
		else if (i < 17) add(at, between(300, 5000), "deaf " someone())
		else if (i < 19) add(at, between(300, 6000), "oneway " one_way())
		else if (i < 22) add(at, between(300, 5000), "split " two_sides())
		else if (i < 24) add(at, between(1000, 5000), "loss " between(100, 300))
		else if (i < 26) add(at, between(1000, 5000), "delay " between(1000, 60000))
		else if (i < 27) add(at, 0, "herald " someone())
		else if (i < 28) add(at, between(500, 5000), "freeze " someone())
		else if (i < 30) add(at, between(500, 4000), "late " someone())
		else if (i < 31) add(at, between(100, 3000), "all")
		else if (i < 32) add(at, between(1000, 5000), "copy " between(50, 500))
		else if (i < 33) {
			# After a second loss, the new nodes could be a
			# majority.
			if (!lost++) add(at, between(100, 3000), "lose " someone())
		} else if (i < 36) add(at, 100, "upgrade " someone())
		else if (i < 38) add(at, between(300, 6000), "disk " someone())
		else if (i < 40) add(at, between(2000, 8000), "rate " between(1000, 10000))
		else if (i < 43) add(at, between(0, 500), "planned " someone())
		else if (i < 44) add(at, 0, "long " someone())
		else for (k = 1; k <= nodes; k++) { # one after another
			add(at, between(100, 500), (i < 45 ? "restart " : "planned ") k)
			at += 1500
		}
	}
	BEGIN {
		srand(seed)
		for (at = 1000; at < lasts * 1000; at += between(200, 3000))
			fault()
		# Changes of the lease overlap the faults.
		for (at = 2000; only == "" && at < lasts * 1000; at += between(3000, 9000))
			add(at, 0, "lease " someone() " " between(600, 3000))
	}'
}

# ---- Faults ----

uptime_ns() {
	local up
	read -r up _ </proc/uptime
	echo "${up/./}0000000"
}

note_return() { # K SINCE_NS
	until [ -e "$(mnt "n$1")/status/state" ] || [ -e "$D/over" ]; do pause 0.05; done
	echo "$1 $2 $(uptime_ns)" >>"$D/away"
}

# Note that node K had no daemon that could answer, from SINCE_NS until one does.
was_away() { # K SINCE_NS
	spawn note_return "$@" {WIRE_IN}>&- {WIRE_OUT}>&-
	RETURNS+=($!)
}

end_returns() {
	touch "$D/over"
	((${#RETURNS[@]} == 0)) || wait "${RETURNS[@]}"
}

leader_now() { # prints the leader that the first healthy node knows
	local k name
	for ((k = 1; k <= NODES; k++)); do
		[ -n "${UP[$k]-}" ] && [ -z "${STOPPED[$k]-}" ] || continue
		name=$(timeout -s KILL 1 cat "$(mnt "n$k")/status/leader" 2>/dev/null)
		name=${name%% *}
		[[ $name == n[1-9] ]] || continue
		echo "${name#n}"
		return
	done
	return 1
}

apply_cuts() {
	local pair all="${CUTS[*]}"
	wire heal 0 0
	for pair in $all; do wire cut "${pair%-*}" "${pair#*-}"; done
}

cuts_of() { # FAULT ARG...: prints a word A-B for each direction that is cut
	local a b k=$2
	case $1 in
	cut) echo "$k-0 0-$k" ;;
	mute) echo "$k-0" ;; # 0 means all hosts
	deaf) echo "0-$k" ;;
	oneway) echo "$2-$3" ;;
	split)
		for a in ${2//,/ }; do
			for b in ${3//,/ }; do echo "$a-$b $b-$a"; done
		done
		;;
	esac
}

reap() { # K
	wait "$(pid_of "n$1")" 2>/dev/null
	local status=$?
	rm "$D/n$1.pid"
	unset "UP[$1]"
	return $status
}

join_args() { # K: prints options to join through all other nodes
	local k
	for ((k = 1; k <= NODES; k++)); do
		((k == $1)) || printf '%s\n' --join "$(addr "$k")"
	done
}

disk() { # K WORD: see shim/disk.c
	echo "$2" >"$D/disk.new"
	mv "$D/disk.new" "$D/disk.$1"
}

is_old_node() { # K
	[[ " ${OLD_NODES-} " == *" $1 "* ]]
}

program_of() { # K
	if is_old_node "$1"; then echo "$OLD"; else echo "$RINGFS_BIN"; fi
}

on_disk() { # K COMMAND...: the daemon that it starts uses that disk
	local k=$1 RINGFS_BIN=$RINGFS_BIN
	shift
	RINGFS_BIN=$(program_of "$k")
	disk "$k" "$DISK"
	RINGFS_DISK=$D/disk.$k LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "$@"
}

watch_node() { # K
	is_old_node "$1" || (($1 == WATCHED_NODE)) ||
		watch_last_events "n$1" {WIRE_IN}>&- {WIRE_OUT}>&-
}

launch() { # K [still]: with its state, if any; still: its mount may still exist
	local k=$1 args=()
	[ -n "${2-}" ] || keeps_mount "n$k" || detach "$(mnt "n$k")"
	copy_records "$k"
	mapfile -t args < <(join_args "$k")
	ON="nsenter --net=/run/netns/$(host_ns "$k")" BIND=$(addr "$k") \
		on_disk "$k" launch_node "n$k" --key-file "$D/key" "${MEMBER_ARGS[@]}" \
		"${args[@]}" {WIRE_IN}>&- {WIRE_OUT}>&-
	UP[$k]=1
	watch_node "$k"
}

three_vote() {
	local k n
	((${#UP[@]} == NODES && ${#STOPPED[@]} == 0)) || return
	for ((k = 1; k <= NODES; k++)); do
		n=$(timeout -s KILL 1 cat "$(mnt "n$k")/status/quorum" 2>/dev/null |
			awk '$1 == "voters" { print $2 }')
		((${n:-0} >= 3)) || return
	done
}

power_off() { # K
	# shellcheck disable=SC2046 # the herald may be dead already
	kill -KILL $(herald_of "n$1") "$(pid_of "n$1")" 2>/dev/null
	reap "$1"
	detach "$(mnt "n$1")"
}

# Write VERB to ctl in the background, after the earlier writer PID has exited.
tell() { # K VERB [PID]: creates no file if nothing is mounted there
	{
		[ -z "${3-}" ] || wait_for 60 gone "$3"
		exec dd of="$(mnt "n$1")/ctl" conv=nocreat,notrunc 2>/dev/null <<<"$2"
	} &
}

begin_all() { # NUMBER
	local k
	BEGAN[$1]=$(uptime_ns)
	for k in "${!UP[@]}"; do
		[ -z "${STOPPED[$k]-}" ] || continue
		power_off "$k"
		TARGET[$1]+=" $k"
	done
}

next_new_node() { # K: prints K, or else the next node that runs this program
	local k
	for k in $(seq "$1" "$NODES") $(seq "$1"); do
		! is_old_node "$k" && echo "$k" && return
	done
}

# The change may fail, as it does without a quorum, or while a node runs an old release.
change_lease() { # K MS
	local k=$1
	[ "$k" != L ] || k=$(leader_now) || return 0
	[ -n "${UP[$k]-}" ] && [ -z "${STOPPED[$k]-}" ] || return 0
	spawn timeout -s KILL 10 setfattr -n user.ring.lease -v "$2ms" "$(mnt "n$k")" \
		{WIRE_IN}>&- {WIRE_OUT}>&- 2>>"$D/log/leases"
	CHANGES+=($!)
}

end_lease_changes() {
	local pid n=0
	for pid in "${CHANGES[@]}"; do wait "$pid" && ((++n)); done
	say "the lease was changed $n times"
}

begin_fault() { # NUMBER FAULT ARG...
	local n=$1 fault=$2 k=${3-} pid
	shift 2
	case $fault in
	loss | copy) wire "$fault" "$1" && return ;;
	rate) BEGAN[$n]=$(uptime_ns) && wire rate "$1" && return ;;
	delay) wire delay "$1" "$1" && return ;;
	lease) change_lease "$@" && return ;;
	oneway | split) ;;
	all)
		begin_all "$n"
		return
		;;
	*)
		[ "$k" != L ] || k=$(leader_now) || return
		# An old node would hand over to its own release, and may die of SIGUSR2.
		[[ $fault != @(upgrade|planned) ]] || k=$(next_new_node "$k") || return
		[ -n "${UP[$k]-}" ] && [ -z "${STOPPED[$k]-}" ] || return
		TARGET[$n]=$k
		set -- "$k"
		pid=$(pid_of "n$k")
		;;
	esac
	BEGAN[$n]=$(uptime_ns)
	case $fault in
	kill | long)
		signal_daemon "$k" KILL
		reap "$k"
		probe_outage "$k"
		;;
	power) power_off "$k" ;;
	older)
		power_off "$k"
		revert_records "$k"
		;;
	lose)
		# Without a third voter, the new node would complete a majority.
		three_vote || {
			unset "TARGET[$n]"
			return
		}
		power_off "$k"
		NAMED[$k]=1
		;;
	herald) kill -KILL "$(herald_of "n$k")" ;;
	freeze)
		kill -STOP "$pid"
		STOPPED[$k]=$n
		;;
	late)
		HERALDS[$n]=$(herald_of "n$k") || { # it is being replaced
			unset "TARGET[$n]" "HERALDS[$n]"
			return
		}
		kill -STOP "${HERALDS[$n]}"
		kill -KILL "$pid"
		reap "$k"
		# It waits for the old herald, and then works as usual.
		launch "$k" still
		STOPPED[$k]=$n
		;;
	stop)
		kill -STOP "$pid"
		STOPPED[$k]=$n
		;;
	disk)
		disk "$k" stuck
		STOPPED[$k]=$n
		;;
	restart)
		signal_daemon "$k" TERM
		STOPPED[$k]=$n
		;;
	planned)
		signal_daemon "$k" USR2
		STOPPED[$k]=$n
		# This is only a lookup, so it cannot be cut in two.
		probe "$k" stat "$(mnt "n$k")/keys/missing"
		;;
	leave)
		RINGFS_BIN=$(program_of "$k") ringfs leave --timeout 10 -m "$(mnt "n$k")" \
			>"$D/log/leave-$n" 2>&1 &
		LEAVES[$n]=$!
		STOPPED[$k]=$n
		;;
	drain)
		tell "$k" drain
		DRAINS[$n]=$!
		;;
	upgrade)
		tell "$k" upgrade
		unset "TARGET[$n]" # nobody shall notice
		;;
	*)
		CUTS[$n]=$(cuts_of "$fault" "$@")
		apply_cuts
		;;
	esac
}

ends() { # K SECONDS: its daemon was asked to end
	wait_for "$2" gone "$(pid_of "n$1")" && return
	broken "n$1 does not end"
	kill -KILL "$(pid_of "n$1")"
}

end_fault() { # NUMBER FAULT
	local n=$1 fault=$2 k status=0
	case $fault in
	loss | copy) wire "$fault" 0 && return ;;
	rate) # Calls may have waited for their turn all this time.
		seq -f "${BEGAN[$n]} $(uptime_ns) n%g stall - 0 0 -" "$NODES" >>"$HISTORY"
		wire rate 0 && return
		;;
	delay) wire delay "$DELAY_US" 0 && return ;;
	esac
	if [ -n "${CUTS[$n]-}" ]; then
		unset "CUTS[$n]"
		apply_cuts
		return
	fi
	k=${TARGET[$n]-}
	[ -n "$k" ] || return
	case $fault in
	all)
		for k in $(xargs shuf -e <<<"${TARGET[$n]}"); do
			sleep "0.$((RANDOM % 5))"
			launch "$k"
			was_away "$k" "${BEGAN[$n]}"
		done
		return
		;;
	herald) return ;;
	kill | power | older) launch "$k" ;;
	long)
		outlast_waits "$k"
		launch "$k"
		;;
	lose)
		rm -r "$D/n$k/state"
		launch "$k"
		;;
	freeze)
		kill -KILL "$(pid_of "n$k")"
		reap "$k"
		launch "$k"
		;;
	late) kill -CONT "${HERALDS[$n]}" 2>/dev/null ;;
	stop) kill -CONT "$(pid_of "n$k")" ;;
	disk) disk "$k" "$DISK" ;;
	restart | planned)
		ends "$k" 15
		reap "$k" || status=$?
		# The signal can come right after its start.
		((status == 0)) || { [ -z "${SIGNALLED[$k]-}" ] && ((status == 140 || status == 143)); } ||
			broken "n$k: status $status after the signal"
		probe_outage "$k"
		launch "$k"
		;;
	leave)
		end_leave "$n" "$k"
		return
		;;
	drain) tell "$k" resume "${DRAINS[$n]}" ;;
	esac
	[ "${STOPPED[$k]-}" != "$n" ] || unset "STOPPED[$k]"
	was_away "$k" "${BEGAN[$n]}"
}

has_left() { # NUMBER K: it has left, or the command has failed
	gone "$(pid_of "n$2")" || gone "${LEAVES[$1]}"
}

# Until the leave is complete, the node is still a member and keeps its state.
end_leave() { # NUMBER K
	local n=$1 k=$2 i status
	for ((i = 0; i < 40; i++)); do
		! has_left "$n" "$k" || break
		sleep 0.05
	done
	((i < 40)) || return
	wait "${LEAVES[$n]}"
	status=$?
	say "leave of n$k: status $status, $(tail -n 1 "$D/log/leave-$n")"
	if gone "$(pid_of "n$k")"; then
		reap "$k"
		detach "$(mnt "n$k")"
		rm -r "$D/n$k/state"
		launch "$k"
	elif ((status == 0)); then
		broken "n$k has left, and is there"
	fi
	unset "STOPPED[$k]" "LEAVES[$n]"
	was_away "$k" "${BEGAN[$n]}"
}

end_leaves() {
	local n
	for n in "${!LEAVES[@]}"; do
		wait_for 40 has_left "$n" "${TARGET[$n]}" ||
			broken "n${TARGET[$n]} does not leave" || continue
		end_leave "$n" "${TARGET[$n]}"
	done
}

# Find daemons that have ended by themselves.
all_live() {
	local k status why
	for k in "${!UP[@]}"; do
		gone "$(pid_of "n$k")" || continue
		[ -z "${STOPPED[$k]-}" ] || continue
		reap "$k"
		status=$?
		why=$(tail -n 1 "$D/log/n$k")
		# Allowed: it found no cluster to join, or its old name is not
		# free yet.
		if ((status == 75)) ||
			{ [ -n "${NAMED[$k]-}" ] && [[ $why == *'has the name'* ]]; }; then
			launch "$k"
		else
			broken "n$k has ended by itself, status $status: $why"
		fi
	done
}

play() {
	local at way n fault args now zero=${EPOCHREALTIME/./}
	# Otherwise the load delays each start for longer than calls wait.
	renice -n -15 -p $$ >/dev/null
	while read -r at way n fault args; do
		now=$(((${EPOCHREALTIME/./} - zero) / 1000))
		((at <= now)) || sleep "$(printf '%d.%03d' $(((at - now) / 1000)) \
			$(((at - now) % 1000)))"
		all_live
		# shellcheck disable=SC2086 # words
		"${way}_fault" "$n" "$fault" $args
	done < <(awk '{
		line = $1; for (i = 4; i <= NF; i++) line = line " " $i
		print $2, "begin", line; print $2 + $3, "end", line }' "$D/plan" |
		sort -sn)
}

# ---- A run ----

build_cluster() {
	local k
	hosts $((NODES + 1)) # the last one is for the attacker
	use_cubic
	# A network does not wait for a processor while the nodes are busy.
	renice -n -20 -p "$WIRE" >/dev/null || return
	wire delay "$DELAY_US" 0
	on_disk 1 member 1 || return
	cp -p "$(key_of n1)" "$D/key"
	UP[1]=1
	watch_node 1
	for ((k = 2; k <= NODES; k++)); do
		launch "$k"
		started "n$k" || return
	done
	all_see "$NODES" && wait_for 20 voters n1 $((NODES < 4 ? 3 : 5))
}

# Become leader again and again, for a moment each, and log from when to when.
lead_again() { # K
	while :; do
		# shellcheck disable=SC2016 # for the inner shell
		flock -w 5 "$(mnt "n$1")/leaders/chaos" sh -c '
			begin=$(date +%s%N)
			sleep "0.0$1"
			echo "$begin $(date +%s%N) $0"' "n$1" $((RANDOM % 9 + 1)) \
			>>"$D/led" 2>/dev/null || sleep 0.2
	done
}

one_led() { # at a time
	local n
	n=$(wc -l <"$D/led")
	say "somebody led $n times"
	((n > 0)) && sort -n "$D/led" | awk '
		$1 < end { print "FAIL:", who, "leads until", end, "and", $3, "from", $1
			bad = 1 }
		{ end = $2; who = $3 }
		END { exit bad }' >&2
}

begin_producers() {
	local k
	insist mkdir -p "$(mnt n1)/queues/produced" || broken "the queue cannot be created"
	for k in 1 2 3; do
		spawn "$HERE/chaos/producer.py" run $((SEED * 10 + k)) "$D"/n[1-9]/mnt \
			{WIRE_IN}>&- {WIRE_OUT}>&- >>"$D/produced"
		RUNS+=($!)
	done
}

check_producers() {
	"$HERE/chaos/producer.py" check "$(mnt n1)" <"$D/produced" || broken "a job is lost"
	insist find "$(mnt n1)/queues/produced/keys" -type f -delete ||
		broken "the jobs cannot be removed"
}

begin_requests() {
	local k keys
	mapfile -t keys < <(seq -f k%g 0 $((KEYS - 1)) && seq -f .n%g "$NODES")
	for ((k = 1; k <= NODES; k++)); do
		spawn "$HERE/chaos/requests.py" run $((SEED * 10 + k)) "$(mnt "n$k")" "${keys[@]}" \
			{WIRE_IN}>&- {WIRE_OUT}>&- >>"$D/requests"
		RUNS+=($!)
	done
}

check_requests() {
	"$HERE/chaos/requests.py" check <"$D/requests" || broken "a request was cut or repeated"
}

begin_work() {
	local k
	insist touch "$(mnt n1)/leaders/chaos" || broken "the lock cannot be created"
	insist setfattr -n user.ring.ttl -v 3 "$(mnt n1)/leaders/chaos" ||
		broken "the lock has no ttl"
	begin_producers
	begin_requests
	for ((k = 1; k <= NODES; k++)); do
		if ((k == WATCHED_NODE)); then
			start_watchers
		else
			spawn "$TOOLS/history" run "n$k" "$(mnt "n$k")" "$HISTORY" \
				$((SEED * 10 + k)) "$KEYS" "$THREADS" \
				{WIRE_IN}>&- {WIRE_OUT}>&- 2>>"$D/log/history-$k"
		fi
		RUNS+=($!)
		write_values "$k"
		RUNS+=($!)
		spawn lead_again "$k" {WIRE_IN}>&- {WIRE_OUT}>&-
		RUNS+=($!)
		((k == WATCHED_NODE)) || begin_orders "$k"
	done
}

end_work() {
	local i
	kill -TERM "${RUNS[@]}"
	for i in "${!RUNS[@]}"; do
		wait_for 40 gone "${RUNS[i]}" || broken "callers hang" || continue
		unset "RUNS[i]" # finish must not kill a process that has reused the pid
	done
}

all_well() {
	local k end=$((EPOCHSECONDS + 120))
	for ((k = 1; k <= NODES; k++)); do
		until is "n$k" ready 2>/dev/null; do
			all_live
			((EPOCHSECONDS < end)) || broken "n$k is not ready:" \
				"$(tail -n 2 "$D/log/n$k")" || return
			sleep 0.1
		done
	done
}

# Save how each node sees itself and the others, to help find the cause.
tell_all() {
	local k dir
	for ((k = 1; k <= NODES; k++)); do
		dir=$(mnt "n$k")
		timeout -s KILL 2 grep -r . "$dir"/status/{state,reason,leader,term,index,hash,quorum} \
			"$dir"/peers >"$D/seen-n$k" 2>&1
		timeout -s KILL 2 getfattr -d "$dir"/keys/* >"$D/keys-n$k" 2>&1
	done
}

# Note what each node knows at the end, while nothing changes: a node that has
# come up again may still be offered keys. A node hides a key whose creation timed
# out until its withdrawal is committed, so that must be over, too.
note_last() {
	local k index
	: >"$D/last"
	index=$(<"$(mnt n1)/status/index")
	for ((k = 1; k <= NODES; k++)); do
		timeout -s KILL 60 "$TOOLS/history" last "n$k" "$(mnt "n$k")" \
			"$D/last" "$KEYS"
	done
	awk '$4 != "last" { next }
		$5 in errno && errno[$5] != $6 { print "only some nodes show " $5; exit 1 }
		{ errno[$5] = $6 }' "$D/last" || return
	agree "$@" && [ "$(<"$(mnt n1)/status/index")" = "$index" ]
}

compare() {
	local k ids=() mounts=()
	for ((k = 1; k <= NODES; k++)); do
		ids+=("n$k")
		mounts+=("$(mnt "n$k")")
	done
	end_returns
	check_probes
	check_orders "${mounts[@]}"
	wait_for 20 agree "${ids[@]}" || broken "they do not agree"
	wait_for 20 note_last "${ids[@]}" || broken "they do not come to rest"
	for k in "${!LAST_EVENT_WATCHERS[@]}"; do
		wait_for 20 last_events_agree "$k" || broken "$k has wrong last events"
	done
	cat "$D/last" >>"$HISTORY"
	values_survive "${mounts[@]}" || broken "a value is lost"
	one_led || broken "two led at a time, or nobody ever"
	"$TOOLS/history_check" --bound-ms "${BOUND_MS:-$((4000 * PATIENCE))}" \
		--away "$D/away" "$HISTORY" || broken "the history is wrong"
	check_producers
	check_requests
	watchers_have_heard || broken "a watcher has missed an event, or got it twice"
	tell_all
	wait_for 60 timeout -s KILL 20 "$TOOLS/history" clean "${mounts[@]}" ||
		broken "not every key can be finished"
}

# No condition is left after the faults, and a lasting fault raises one. A node is
# flapping for a minute after its crashes, and an attacker is reported for longer.
check_health() {
	local id ids ACCEPTED="member_flapping ${SIEGE:+foreign_cluster}"
	mapfile -t ids < <(others "$NODES" none)
	wait_for 30 is_healed "${ids[@]}" ||
		broken "a condition is left" || return
	power_off "$NODES"
	for id in "${ids[@]:0:NODES-1}"; do
		wait_for 30 has_condition "$id" member_down ||
			broken "$id does not report a dead member"
	done
	launch "$NODES"
	all_well || return
	wait_for 30 is_healed "${ids[@]}" || broken "a condition does not end"
}

finish() {
	local pid rc=0
	trap '' INT TERM HUP
	touch "$D/over"
	((${#RUNS[@]} == 0)) || kill -KILL "${RUNS[@]}" 2>/dev/null
	siege_ends
	end_last_events "${!LAST_EVENT_WATCHERS[@]}"
	unmount_nodes || rc=1
	hosts_gone
	# An old herald tells the other nodes for ten seconds of its daemon's end.
	for pid in "${HERALDS[@]}"; do wait_for 15 gone "$pid"; done
	nothing_left || rc=1
	logs_are_clean || rc=1
	kill "$WATCHDOG" 2>/dev/null
	wait 2>/dev/null
	((rc == 0)) || broken "it does not end cleanly"
	if ((${#BROKEN[@]} > 0)); then
		say "kept: $D"
		say "again: tests/chaos.bash $SEED $LASTS $NODES $CLAIMS"
		exit 1
	fi
	[ -n "${KEEP-}" ] && say "kept: $D" || rm -r "$D"
	exit 0
}

main() {
	say "seed $SEED, $LASTS s, $NODES nodes, claims=$CLAIMS"
	if [ -n "${PLAN-}" ]; then cat "$PLAN"; else plan; fi >"$D/plan"
	sed 's/^/# /' "$D/plan"
	touch "$D"/{away,orders,exits,probes} "$HISTORY"
	choose_watched_node
	setup
	trap 'broken interrupted; finish' INT TERM HUP
	if build_cluster; then
		[ -z "${SIEGE-}" ] || siege || broken "no siege"
		begin_work
		play
		end_leaves
		end_lease_changes
		if all_well; then sleep 2; else tell_all; fi
		end_work
		siege_ends
		((${#BROKEN[@]} > 0)) || compare
		((${#BROKEN[@]} > 0)) || check_health
	else
		broken "no cluster came to be"
	fi
	finish
}

main
