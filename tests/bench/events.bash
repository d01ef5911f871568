# SPDX-License-Identifier: MIT
# Events and values, for cluster.bash: measures the time from the command on one
# node to the handler that another node runs. It compares a line in events/,
# read by a script that inotifywait wakes, with `serf event` and the event
# handler of an agent, and a value in model/ with `etcdctl put` and `etcdctl
# watch`; all in alternation, and used as in a script.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

SERF_PORT=23800 # and the next five ports
N_TOLD=${N_TOLD:-50}
N_LINES=${N_LINES:-20000}

# The handler for all four: it prints what it was told, and the time.
make_handler() {
	mkfifo "$D/heard"
	exec {HEARD}<>"$D/heard"
	cat >"$D/handler" <<-EOT
		#!/bin/bash
		now=\$EPOCHREALTIME
		what=\${ETCD_WATCH_VALUE-}
		[ -n "\$what" ] || read -r what
		echo "\${what//\"/} \${now/./}" >"$D/heard"
	EOT
	chmod +x "$D/handler"
}

start_serf() {
	local k
	command -v serf >/dev/null || return
	for k in 0 1 2; do
		spawn serf agent -node "s$k" -bind "127.0.0.1:$((SERF_PORT + k))" \
			-rpc-addr "127.0.0.1:$((SERF_PORT + 3 + k))" \
			-retry-join "127.0.0.1:$SERF_PORT" -retry-interval 1s \
			-event-handler "user:told=$([ $k != 2 ] && echo true ||
				echo "$D/handler")" >>"$D/log/serf" 2>&1
		TELLERS+=($!)
	done
	for k in 0 1 2; do must wait_for 20 serf_sees_all $k; done
}

serf_sees_all() { # K
	[ "$(serf members -rpc-addr "127.0.0.1:$((SERF_PORT + 3 + $1))" |
		grep -c alive)" = 3 ]
}

# shellcheck disable=SC2016 # the inner shells'
start_listeners() {
	local dir
	dir=$(mnt n3)
	: >>"$(mnt n1)/events/told"
	echo 0 >"$(mnt n1)/model/told"
	must wait_for 5 test -e "$dir/events/told" -a -e "$dir/model/told"
	spawn bash -c 'exec 4<"$1"
		while read -r _; do
			while read -r line <&4; do "$0" <<<"$line"; done
		done < <(exec inotifywait -qme modify "$1")' \
		"$D/handler" "$dir/events/told"
	TELLERS+=($!)
	spawn bash -c 'while read -r _; do "$0" <"$1"
		done < <(exec inotifywait -qme modify "$1")' \
		"$D/handler" "$dir/model/told"
	TELLERS+=($!)
	((${#ETCD[@]} == 0)) || {
		ETCDCTL_API=3 spawn etcdctl --endpoints "$(etcd_addr 3)" \
			watch told -- "$D/handler" >/dev/null
		TELLERS+=($!)
	}
	sleep 1 # none of them reports that it is ready
}

stop_listeners() {
	local pid
	for pid in "${TELLERS[@]}"; do
		# shellcheck disable=SC2046 # ids
		kill "$pid" $(ps -o pid= --ppid "$pid") 2>/dev/null
		wait "$pid" 2>/dev/null
	done
	TELLERS=()
}

tell_event() { echo "$1" >>"$(mnt n1)/events/told"; }
tell_value() { echo "$1" >"$(mnt n1)/model/told"; }
tell_serf() {
	serf event -coalesce=false -rpc-addr "127.0.0.1:$((SERF_PORT + 3))" \
		told "$1" >/dev/null
}
tell_etcd() {
	ETCDCTL_API=3 etcdctl --endpoints "$(etcd_addr 1)" put told "$1" >/dev/null
}

tell() { # HOW WORD: prints the milliseconds until the handler ran
	local what now begin=${EPOCHREALTIME/./}
	"tell_$1" "$2"
	until [ "${what-}" = "$2" ]; do
		read -rt 10 what now <&"$HEARD" || die "$1: $2 is not heard"
	done
	awk -v us=$((now - begin)) 'BEGIN { printf "%.1f\n", us / 1000 }'
}

compare_ways() { # WHAT OURS THEIRS OTHER GOAL
	local i p a b mine=() other=(0 0)
	for ((i = 0; i <= N_TOLD; i++)); do # the first one is a warm-up
		mine[i]=$(tell "$2" "$2$i") || exit
		[ -z "$3" ] || other[i]=$(tell "$3" "$3$i") || exit
	done
	for p in median:50 longest:100; do
		a=$(printf '%s\n' "${mine[@]:1}" | quantile ${p#*:})
		b=$(printf '%s\n' "${other[@]:1}" | quantile ${p#*:})
		UNLIKE="the other starts a client to send, while ringfs needs only echo" \
			row "$1, ${p%:*}" "$a" "$b" ms "$4" "$5"
	done
}

# All three nodes write at once; measure until each of them has all events.
sustained() {
	local k begin pids=()
	: >>"$(mnt n1)/events/many"
	setfattr -n user.ring.retain -v 100000 "$(mnt n1)/events/many"
	for k in 2 3; do must wait_for 5 retains_all $k; done
	begin=$(date +%s%N)
	for k in 1 2 3; do
		seq -f "n$k %09.0f" "$N_LINES" >>"$(mnt n$k)/events/many" &
		pids+=($!)
	done
	wait "${pids[@]}"
	for k in 1 2 3; do must wait_for 60 has_many $k; done
	awk -v n=$((3 * N_LINES)) -v ms="$(ms_since "$begin")" 'BEGIN {
		printf "  %d events written on three nodes: %.0f per second\n",
			n, n / ms * 1000 }'
	for k in 1 2 3; do
		[ "$(sort -u "$(mnt n$k)/events/many" | wc -l)" = \
			$((3 * N_LINES)) ] || die "n$k has not each event once"
	done
}

retains_all() { # K
	[ "$(getfattr --only-values -n user.ring.retain \
		"$(mnt "n$1")/events/many")" = 100000 ]
}

has_many() { # K: a line has 13 bytes
	[ "$(stat -c %s "$(mnt "n$1")/events/many")" = $((3 * N_LINES * 13)) ]
}

events() {
	local serf='' etcd=''
	make_handler
	start_serf && serf=serf
	((${#ETCD[@]} == 0)) || etcd=etcd
	start_listeners
	compare_ways "an event runs a handler" event "$serf" "serf event" ">=3"
	compare_ways "a new value runs a handler" value "$etcd" "etcdctl watch" ">=1"
	stop_listeners
	sustained
}
