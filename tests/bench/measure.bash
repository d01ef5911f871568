#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/measure.bash
# Runs all benchmarks once, saves their output in build/page, and calls page.bash. It
# needs root and a quiet machine.
#
# There is no way to measure a part again, or with other sizes: a page whose misses
# were repeated until they passed would show luck. If a part fails, takes too long, or
# is interrupted, the page says so. To work on one figure, run its script, which
# writes no page.
set -u
cd "$(dirname "$0")/../.." || exit
export LC_ALL=C
OUT=build/page
LIMIT_S=360 # for each part
RUNNING='' INTERRUPTED=''
# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash

# The parts that the page needs come first, so that an interruption costs the least.
PARTS=(
	cluster-{serial,callers,slow_callers,handlers,takers,listing,batch,failover,idle,kill,script,many}
	cluster-{crowds,commands,jobs_rate,elect}
	cluster-release_{claims,slow,shared,slow_shared,script,queues,commands,failover}
	run-{release,memory,stalls_queue,backlog} ssh-{first,short}
	cluster-{grow,growth} run-{keys,snapshot,endure}
	# The rows of the remaining parts are only printed.
	cluster-{events,requests,submissions} run-read net-10
	cluster-{isolated,behind,follower,slow_link,large_notes,large_outputs,work}
	cluster-{busy,partition,siege,options,waiters,fleet} ssh-{many,large}
	run-{durable,batch,herald,beside,grouped} run-stalls_{after,chain,top,nodes,start}
)

interrupt() {
	INTERRUPTED=1
	[ -z "$RUNNING" ] || kill "$RUNNING" 2>/dev/null
}

# Each part is a process of its own, so that no other part is lost with it, and gets
# no variables that would change its sizes. The file *.missing says why a part has no
# results, or not all; it is empty if the part is complete.
run_part() { # SCRIPT PART
	local at=$OUT/$1-$2 status=0 begin=$SECONDS
	local script=tests/bench/$1.bash
	[ "$1" != ssh ] || script=tests/batch/hosts/bench.bash
	echo interrupted >"$at.missing"
	[ -z "$INTERRUPTED" ] || return
	env -i PATH="$PATH" HOME="$HOME" LC_ALL=C \
		BENCH_DIR="build/bench/$1-$2" SAMPLE_LOG="$PWD/$at.samples" \
		RINGFS_RELEASES="${RINGFS_RELEASES-}" ROWS="$at.rows" POINTS="$at.points" \
		timeout -k 30 $LIMIT_S "$script" "$2" </dev/null >"$at.log" 2>&1 &
	RUNNING=$!
	while :; do # a signal interrupts `wait`
		wait $RUNNING
		status=$?
		kill -0 $RUNNING 2>/dev/null || break
	done
	kill -KILL -- "-$RUNNING" 2>/dev/null # what a failed part left in its process group
	RUNNING=
	cat "$at.log"
	echo "-- $1-$2: $((SECONDS - begin)) s, status $status"
	[ -z "$INTERRUPTED" ] || return
	case $status in
	0) : >"$at.missing" ;;
	124 | 137) echo "it took more than $LIMIT_S s" >"$at.missing" ;;
	*) echo "it failed with status $status" >"$at.missing" ;;
	esac
}

# Print how busy the processors are, in percent. The load average would still show
# the build.
busy_percent() {
	{ head -n 1 /proc/stat && sleep 2 && head -n 1 /proc/stat; } | awk '
		{ all = -all; idle = $5 + $6 - idle; for (i = 2; i <= 9; i++) all += $i }
		END { printf "%.0f", 100 - 100 * idle / all }'
}

machine() {
	echo "$(nproc) processors" \
		"($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1))," \
		"$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)" \
		"GiB of memory, $(df --output=fstype build | tail -n 1), Linux $(uname -r)"
}

print_facts() {
	printf '%s\t%s\n' date "$(date -I)" machine "$(machine)" busy "$(busy_percent)" \
		commit "$(git describe --always --dirty --exclude '*')" release "$BESIDE" \
		etcd "$(etcd --version | sed -n 's/^etcd Version: //p')" \
		nats "$(nats-server -v | sed 's/.* v//')" beanstalkd "$(beanstalkd -v)"
}

(($# == 0)) || {
	echo "usage: tests/bench/measure.bash" >&2
	exit 64
}
fs/packaging/deps bench || exit
optimized_release >/dev/null # not on a part's time
SECONDS=0
trap interrupt INT TERM HUP
rm -rf "$OUT"
mkdir -p "$OUT"
print_facts >"$OUT/facts"
for part in "${PARTS[@]}"; do run_part "${part%-*}" "${part#*-}"; done
printf 'minutes\t%d\n' $(((SECONDS + 30) / 60)) >>"$OUT/facts"
exec tests/bench/page.bash
