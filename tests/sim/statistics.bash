#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/sim/statistics.bash [PART...]
#	parts: probe spread detect guard bytes values oneway stopped heal big balance
# Tests the statistics of many clusters in virtual time against theory and against
# other implementations; the status is 1 if one is out of its bound. MOST limits the
# number of members (default: 1000; 10000 needs 12 GB of memory and several minutes).
# REPEAT multiplies the number of runs. The same SEED (1) gives the same results.
set -u
cd "$(dirname "$0")/../.." || exit
RINGFS_BIN=${RINGFS_BIN:-build/ringfs}
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim
REPEAT=${REPEAT:-1}
MOST=${MOST:-1000}
SEED=${SEED:-1}
ROWS=$(mktemp) || exit
trap 'rm -f "$ROWS"' EXIT
# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash

# It is called in subshells, so a failure has to end the script by a signal.
measure() {
	"$SIM" --seed "$SEED" measure "$@" || {
		echo "statistics.bash: failed: sim --seed $SEED measure $*" >&2
		kill $$
	}
}

sizes() { # N...: prints those that are allowed
	local n
	for n; do ((n > MOST)) || echo "$n"; done
}

# Print the number after a word in the output of measure: after WORD <<<TEXT
after() {
	awk -v word="$1" '{ for (i = 1; i < NF; i++) if ($i == word) {
		print $(i + 1) + 0; exit } }'
}

# SWIM 3.1: e / (e - 1) = 1.58, and at most 2 n - 1 (which sim asserts).
probe() {
	local n rounds
	for n in $(sizes 10 100 1000); do
		rounds=$((REPEAT * (n < 1000 ? 1000 : 30)))
		# The standard deviation is 0.96; allow three times that of the
		# mean.
		limit "periods to the first probe, n $n" \
			"$(measure probe "$n" $rounds | after after)" "" \
			"$(awk -v n=$rounds 'BEGIN {
				printf "<=%.3f", 1.582 + 3 * 0.96 / sqrt(n) }')"
	done
}

# How many members are reached by gossip alone, with this limit. The references
# come from a model of push gossip in rounds; the result must be within three
# deviations, or better.
spread() {
	local n loss want rounds runs out
	while read -r n loss want rounds; do
		((n <= MOST)) || continue
		runs=$((REPEAT * (n < 300 ? 1000 : 100)))
		out=$(measure spread "$n" $runs "$loss")
		limit "news reaches all, n $n, loss $loss %" \
			"$(after all <<<"$out")" "" \
			"$(awk -v p="$want" -v n=$runs 'BEGIN { printf ">=%.4f",
				p - 3 * sqrt(p * (1 - p) / n) - 0.0001 }')"
		[ "$rounds" = - ] ||
			limit "rounds until then, n $n, loss $loss %, median" \
				"$(after median <<<"$out")" "" "<=$rounds"
	done <<-'EOT'
		5 0 0.9995 2
		5 10 0.999 -
		5 30 0.989 2
		9 0 0.999 -
		9 10 0.996 -
		9 30 0.97 -
		10 0 0.9995 3
		10 30 0.98 3
		50 0 0.999 5
		50 10 0.9985 -
		50 30 0.98 6
		99 0 0.999 -
		99 30 0.98 -
		100 0 0.9993 6
		300 0 0.9995 7
		300 10 0.9995 -
		300 30 0.993 9
	EOT
}

# With SWIM's random probes, the first member knows of a death after at most
# ln 100 = 4.6 periods (99 %), one round, and the shortest suspicion; then the
# news takes the rounds of spread().
detect() {
	local n runs news out least most first last
	while read -r n runs news; do
		((n <= MOST)) || continue
		out=$(measure detect "$n" $((runs * REPEAT)))
		least=$(sed 's/.*(suspicion \([0-9]*\).*/\1/' <<<"$out")
		most=$((least + 200 + 1000))
		((n > 100 || most <= 3000)) || most=3000
		first=$(after median <<<"$out")
		last=$(after median <<<"${out##*; all}")
		limit "first to know of a death, n $n, median" "$first" ms \
			"<=$((least + 200 + 316))"
		((runs * REPEAT < 100)) ||
			limit "first to know of a death, n $n, p99" \
				"$(after p99 <<<"$out")" ms "<=$most"
		limit "all others know, n $n, median" $((last - first)) ms \
			"<=$((news * 100))"
	done <<-'EOT'
		3 1000 1
		10 500 3
		30 300 5
		100 200 6
		1000 30 8
	EOT
	limit "the same at serf's period of 1 s, n 3, median" \
		"$(measure detect 3 $((300 * REPEAT)) serf | after median)" ms "<=5140"
}

share() {
	awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", (b > 0 ? 100 * a / b : 0) }'
}

# The table of Lifeguard: 1.53 % of all false deaths were left, and 1.89 % of
# those that healthy members believed. The other lines show what each of its
# parts contributes.
guard() {
	local how n=64 out all healthy name a h
	for how in deaf slow; do
		out=$(measure $how $n $((30 * REPEAT)))
		read -r all healthy < <(sed -n 's/.*SWIM alone: false deaths \([0-9]*\), at healthy \([0-9]*\)/\1 \2/p' <<<"$out")
		while IFS='|' read -r name a h; do
			if [ "$name" = Lifeguard ]; then
				limit "false deaths left, 1 to 16 of $n $how" \
					"$(share "$a" "$all")" % "<=1.53"
				limit "those believed by healthy members" \
					"$(share "$h" "$healthy")" % "<=1.89"
			else
				echo "  $name: $(share "$a" "$all") %"
			fi
		done < <(sed -n "s/.*n $n, \(.*\): false deaths \([0-9]*\), at healthy \([0-9]*\)/\1|\2|\3/p" <<<"$out")
	done
	limit "false deaths when stopped in spells, n $n" \
		"$(measure stop $n $((30 * REPEAT)) | after deaths)" "" "<=0"
}

at_rest() { # N [serf]: prints the bytes per member and second
	measure bytes "$@" | sed 's/: / : /' | after :
}

bytes() {
	local n first='' b
	for n in $(sizes 3 10 100 1000 10000); do
		b=$(at_rest "$n")
		first=${first:-$b}
		limit "bytes sent by an idle member, n $n" "$b" B/s "<=$first"
	done
	limit "the same at serf's period of 1 s, n 10" "$(at_rest 10 serf)" B/s \
		"<=317"
}

# For a value that one member sets, after each member has set one. Some members
# learn it only in the next round of a second, so use the median of 11 runs.
values() {
	local n i out runs most=''
	for n in $(sizes 3 10 30 100 300); do
		runs=$(for ((i = 0; i < 11; i++)); do
			SEED=$((SEED + i)) measure values "$n" | grep ' 1 set:'
		done)
		limit "a new value is everywhere, n $n" \
			"$(sed 's/.* after \([0-9]*\) ms.*/\1/' <<<"$runs" |
				quantile 50)" ms "<=200"
		out=$(sed 's/.* ms, \([0-9]*\) bytes.*/\1/' <<<"$runs" | quantile 50)
		most=${most:-$((4 * out))}
		limit "bytes sent for it per member, n $n" "$out" B "<=$most"
	done
}

# Serf, when four members do not reach a fifth: 12 deaths and 8 returns in 90 s.
oneway() {
	local how n
	while read -r how n; do
		limit "deaths and returns in 60 s, cut one way ($how), n $n" \
			"$(measure oneway "$n" $((20 * REPEAT)) "$how" |
				after back)" "" "<=1"
	done <<-'EOT'
		in 5
		out 5
		pair 5
		some 8
	EOT
}

stopped() {
	local n
	for n in $(sizes 3 10 30 100); do
		limit "false deaths by a short stop, n $n" \
			"$(measure stopped "$n" $((200 * REPEAT)) | after in)" "" "<=0"
	done
}

heal() {
	local n out
	for n in $(sizes 3 5 10 16); do
		out=$(measure heal "$n" $((100 * REPEAT)))
		limit "a split heals, n $n, p99" "$(after p99 <<<"$out")" ms "<=12000"
		limit "splits that never heal, n $n" "$(after never <<<"$out")" "" \
			"<=0"
	done
}

big() {
	local out n
	for n in $(sizes 10000); do
		out=$(measure big "$n")
		limit "a death is known to all, n $n" \
			"$(sed -n 's/.*to all after \([0-9]*\).*/\1/p' <<<"$out")" ms \
			"<=8000"
		limit "memory per record, n $n" \
			"$(sed -n 's/.* \([0-9]*\) bytes per record.*/\1/p' <<<"$out")" \
			bytes "<=128"
	done
}

# Jobs of 20 ms for nodes with 1, 8 and 2 workers; the last one joins halfway.
balance() {
	local took best moved needed entries
	read -r took best moved needed entries < <("$SIM" work 5000 20 1 8 +2)
	row "5000 jobs" "$took" "$best" s "perfect balance" "<=1.1"
	limit "moves of keys between nodes, per move needed" \
		"$(quotient "$moved" "$needed")" "" "<=1.2"
	limit "log entries left when all is done" "$entries" "" "<=0"
}

[ -x "$SIM" ] || {
	echo "statistics.bash: no $SIM; run it as 'make soak'" >&2
	exit 1
}
header "virtual time, seed $SEED"
(($# > 0)) || set -- probe spread detect guard bytes values oneway stopped heal big balance
for part; do
	case $part in
	probe | spread | detect | guard | bytes | values | oneway | stopped | heal | big | balance)
		$part
		;;
	*)
		echo "statistics.bash: no part named $part" >&2
		exit 64
		;;
	esac
done
! grep -qw MISSED "$ROWS"
