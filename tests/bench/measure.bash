#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/measure.bash [page|failover|idioms|growth|other] [resume]
# Runs a suite of benchmarks once, and saves their output in build/SUITE. It needs root
# and a quiet machine. page.bash then writes README.md for the default suite `page`, and
# growth.md for `growth`. `failover` and `idioms` are sections of `page`, and each replaces
# only itself. The rows of `other` are only printed.
#
# If a part fails, takes too long, or is interrupted, the page says so. `resume` runs
# only those parts again, and the page names them. There is no way to repeat a complete
# part, or to change its sizes: a page whose misses were repeated until they passed
# would show luck. To work on one figure, run its script, which writes no page.
set -u
cd "$(dirname "$0")/../.." || exit
export LC_ALL=C
SUITE=${1:-page}
OUT=build/$SUITE
LIMIT_S=360 # for each part
RUNNING='' INTERRUPTED=''
# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash

FAILOVER=(cluster-{failover,idle,kill,script,many})
IDIOMS=(cluster-idioms_{real,slow,reading})
PAGE=(
	cluster-{takers,handlers,jobs_rate,commands,follower,serial,callers,slow_callers}
	cluster-{producers,listing} "${FAILOVER[@]}" cluster-{crowds,sessions,free_lock}
	"${IDIOMS[@]}" cluster-{writers,bandwidth} run-{memory,ended} ssh-{first,short}
	cluster-release_{claims,slow,files,script,queues,commands,failover}
	run-release
)
GROWTH=(cluster-{grow,growth} run-{keys,snapshot,backlog,endure})
OTHER=(
	cluster-{batch,elect,events,requests,submissions,latencies} run-{read,ls} net-10
	cluster-{isolated,behind,slow_link,large_notes,large_outputs,work}
	cluster-{busy,partition,siege,options,waiters,fleet} ssh-{many,large}
	run-{durable,batch,herald,beside,grouped} run-stalls_{queue,after,chain,top,nodes,start}
)

usage() {
	echo "usage: tests/bench/measure.bash [page|failover|idioms|growth|other] [resume]" >&2
	exit 64
}

interrupt() {
	INTERRUPTED=1
	[ -z "$RUNNING" ] || kill "$RUNNING" 2>/dev/null
}

# The pages that an earlier run has written do not make the tree dirty.
commit() {
	git rev-parse --short HEAD | tr -d '\n'
	git diff --quiet HEAD -- ':!*.md' ':!*.svg' || echo -dirty
}

# Each part is a process of its own, so that no other part is lost with it, and gets
# no variables that would change its sizes. The file *.missing says why a part has no
# results, or not all; it is empty if the part is complete.
run_part() { # SCRIPT PART
	local at=$OUT/$1-$2 status=0 begin=$SECONDS
	local script=tests/bench/$1.bash
	[ "$1" != ssh ] || script=tests/batch/hosts/bench.bash
	[ ! -e "$at.log" ] || echo "at $(commit), because $(<"$at.missing")" >>"$at.repeated"
	rm -f "$at".{rows,points,samples}
	echo "it was interrupted" >"$at.missing"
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
	printf 'seconds\t%d\n' $((SECONDS - begin)) >>"$OUT/facts"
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

compiler() {
	readelf -p .comment build/fs/main.o | sed -nE 's/.*(GCC|clang).* ([0-9]+\.[0-9]+)\.[0-9]+.*/\1 \2/p'
}

machine() {
	echo "$(nproc) processors" \
		"($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1))," \
		"$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)" \
		"GiB of memory, $(df --output=fstype build | tail -n 1), Linux $(uname -r)," \
		"$(compiler)"
}

print_facts() {
	printf '%s\t%s\n' date "$(date -I)" machine "$(machine)" busy "$(busy_percent)" \
		commit "$(commit)" release "$BESIDE" \
		etcd "$(etcd --version | sed -n 's/^etcd Version: //p')" \
		nats "$(nats-server -v | sed 's/.* v//')" beanstalkd "$(beanstalkd -v)"
}

begin_run() {
	local part
	rm -rf "$OUT"
	mkdir -p "$OUT"
	print_facts >"$OUT/facts"
	for part in "${PARTS[@]}"; do echo "it did not run" >"$OUT/$part.missing"; done
}

case $SUITE in
page) PARTS=("${PAGE[@]}") ;;
failover) PARTS=("${FAILOVER[@]}") ;;
idioms) PARTS=("${IDIOMS[@]}") ;;
growth) PARTS=("${GROWTH[@]}") ;;
other) PARTS=("${OTHER[@]}") ;;
*) usage ;;
esac
(($# < 2)) || [ "${*:2}" = resume ] || usage
fs/packaging/deps bench || exit
[[ $SUITE != @(page|failover) ]] || optimized_release >/dev/null # not on a part's time
trap interrupt INT TERM HUP
[[ ${2-} == resume && -s $OUT/facts ]] || begin_run
for part in "${PARTS[@]}"; do
	[ -z "$INTERRUPTED" ] || break
	[ ! -s "$OUT/$part.missing" ] || run_part "${part%-*}" "${part#*-}"
done
exec tests/bench/page.bash "$SUITE"
