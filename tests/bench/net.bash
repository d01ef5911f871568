#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/net.bash [N...]
#
# Membership of N real daemons (default: 10), each on its own host, compared
# with Debian's serf on the same hosts in the same run, both with their
# defaults. Measures kill -9 until the first and the last member know, a stop of
# 1.5 s, networks that answer with errors, a restart at another port, and idle
# traffic, for SECONDS_IDLE (10). This needs root; without serf there is no
# comparison.
set -u
cd "$(dirname "$0")/../.." || exit
RINGFS_BIN=$(realpath "${RINGFS_BIN:-build/ringfs}")
TOOLS=$(dirname "$RINGFS_BIN")/tests/tools
BATS_TEST_TMPDIR=$(mktemp -d)
SECONDS_IDLE=${SECONDS_IDLE:-10}
fail() { printf 'bench: %s\n' "$*" >&2; exit 1; }
need() { ((EUID == 0)) || fail "this bench needs root"; }
# shellcheck source=tests/hosts.bash
. tests/hosts.bash
# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash
mkdir "$BATS_TEST_TMPDIR/log"
declare -A PID RESULT

now_ms() { echo $((${EPOCHREALTIME/./} / 1000)); }

stop_all() {
	local k m
	for k in "${!PID[@]}"; do kill "${PID[$k]}" 2>/dev/null; done
	for k in "${!PID[@]}"; do wait "${PID[$k]}" 2>/dev/null; done
	PID=()
	for m in "$BATS_TEST_TMPDIR"/*/mnt; do
		! grep -q " $m " /proc/self/mounts || fusermount3 -uz "$m"
	done
}

clean_up() {
	stop_all
	hosts_gone
	rm -rf "$BATS_TEST_TMPDIR"
}
trap clean_up EXIT
trap 'exit 1' INT TERM

until_true() { # SECONDS COMMAND...
	local end=$(($(now_ms) + $1 * 1000))
	shift
	until "$@"; do
		(($(now_ms) < end)) || return 1
		sleep 0.01
	done
}

# ---- One interface, two systems ----

dir_of() { echo "$BATS_TEST_TMPDIR/$SYSTEM-$1"; }

start_ringfs() { # K PORT
	local d join=()
	d=$(dir_of "$1")
	mkdir -p "$d/mnt"
	(($1 == 1)) || join=(--join 10.77.0.1:7400 --key-file \
		"$(dir_of 1)/state/key")
	nsenter --net="/run/netns/$(host_ns "$1")" "$RINGFS_BIN" mount -f \
		--name "n$1" --state "$d/state" --bind "10.77.0.$1:$2" \
		"${join[@]}" "$d/mnt" >>"$d/log" 2>&1 &
	PID[$1]=$!
}

start_serf() { # K PORT
	local d join=()
	d=$(dir_of "$1")
	mkdir -p "$d"
	(($1 == 1)) || join=(-retry-join 10.77.0.1:7400 -retry-interval 1s)
	nsenter --net="/run/netns/$(host_ns "$1")" serf agent -node "n$1" \
		-bind "10.77.0.$1:$2" -log-level info "${join[@]}" \
		>>"$d/log" 2>&1 &
	PID[$1]=$!
}

says_ringfs() { # BY WHOM STATE
	[ "$(sed -n 's/^state //p' "$(dir_of "$1")/mnt/peers/n$2" \
		2>/dev/null)" = "$3" ]
}

says_serf() { # BY WHOM STATE; counts the last word in its log
	local want=EventMemberJoin
	[ "$3" = alive ] || want=EventMemberFailed
	grep -E "EventMember(Join|Failed|Update): n$2 " "$(dir_of "$1")/log" \
		2>/dev/null | tail -n 1 | grep -q "$want"
}

start() { "start_$SYSTEM" "$@"; }
says() { "says_$SYSTEM" "$@"; }

all_say() { # WHOM STATE
	local k
	for ((k = 1; k <= N; k++)); do
		((k == $1)) || says "$k" "$1" "$2" || return 1
	done
}

any_says() { # WHOM STATE
	local k
	for ((k = 1; k <= N; k++)); do
		((k == $1)) || ! says "$k" "$1" "$2" || return 0
	done
	return 1
}

result() { # WHAT VALUE
	RESULT[$SYSTEM $1]=$2
}

# If it does not happen within $WAIT_S seconds, the result is "never".
time_since() { # BEGIN-MS WHAT COMMAND...
	if until_true "${WAIT_S-60}" "${@:3}"; then
		result "$2" $(($(now_ms) - $1))
	else
		result "$2" never
	fi
}

bytes_out() {
	local k sum=0
	for ((k = 1; k <= N; k++)); do
		# shellcheck disable=SC2016 # awk's
		sum=$((sum + $(on "$k" awk '/eth0/ { print $10 }' /proc/net/dev)))
	done
	echo "$sum"
}

idle() {
	local before
	sleep 5
	before=$(bytes_out)
	sleep "$SECONDS_IDLE"
	result idle $((($(bytes_out) - before) / N / SECONDS_IDLE))
}

measure() { # uses $SYSTEM and $N
	local k begin
	start 1 7400
	until_true 10 test -s "$(dir_of 1)/log"
	sleep 1
	for ((k = 2; k <= N; k++)); do start "$k" 7400; done
	for ((k = 1; k <= N; k++)); do
		until_true 60 all_say "$k" alive || fail "n$k was not seen"
	done
	idle
	kill -STOP "${PID[$N]}"
	sleep 1.5
	kill -CONT "${PID[$N]}"
	sleep 1
	result stopped 0
	! any_says "$N" dead || result stopped 1
	until_true 30 all_say "$N" alive
	begin=$(now_ms)
	kill -KILL "${PID[$N]}"
	wait "${PID[$N]}" 2>/dev/null
	time_since "$begin" first any_says "$N" dead
	time_since "$begin" last all_say "$N" dead
	: >"$(dir_of 1)/log" # forget earlier messages of serf
	start "$N" 7500
	WAIT_S=15 time_since "$(now_ms)" restart says 1 "$N" alive
	until_true 30 all_say "$N" alive
	for ((k = 1; k < N; k++)); do
		on "$k" ip route add blackhole "10.77.0.$N/32"
	done
	WAIT_S=15 time_since "$(now_ms)" unreachable any_says "$N" dead
	for ((k = 1; k < N; k++)); do
		on "$k" ip route del blackhole "10.77.0.$N/32"
	done
	[ "$SYSTEM" = serf ] || time_since "$(now_ms)" reachable all_say "$N" alive
	stop_all
}

compare() { # NAME WHAT GOAL
	local ours=${RESULT[ringfs $1]} theirs=${RESULT[serf $1]-0}
	if [ "$theirs" = never ]; then
		print_row "$2, $N members" "$ours" "" ms "" "" "serf did not notice in time"
	else
		row "$2, $N members" "$ours" "$theirs" ms serf "$3"
	fi
}

print_results() {
	local UNLIKE="each with its defaults: ringfs probes five times as often, and its"
	UNLIKE+=" herald reports a killed daemon; one trial"
	compare first "killed: the first one knows" ">=1"
	compare last "killed: all know" ">=1"
	compare restart "restarted at another port: known within 15 s" ">=1"
	compare unreachable "no route, for 15 s: the first one knows" ">=1"
	# Serf rarely notices the loss, so there is nothing to compare.
	UNLIKE='' limit "the route is back: all know, $N members" \
		"${RESULT[ringfs reachable]}" ms "<=12000"
	UNLIKE='' limit "stopped for 1.5 s: false deaths, $N members" \
		"${RESULT[ringfs stopped]}" "" "<=0"
	row "sent by an idle member, $N members" "${RESULT[ringfs idle]}" \
		"${RESULT[serf idle]-0}" B/s serf
}

(($# > 0)) || set -- 10
largest=0
for N; do ((N <= largest)) || largest=$N; done
hosts "$largest"
header "membership"
for N; do
	for SYSTEM in ringfs serf; do
		[ $SYSTEM = ringfs ] || command -v serf >/dev/null || continue
		measure
		rm -rf "$BATS_TEST_TMPDIR/$SYSTEM"-*
	done
	print_results
done
