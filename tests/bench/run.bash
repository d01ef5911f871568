#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/run.bash [PART...]
# Parts: durable read herald memory batch beside keys snapshot backlog grouped ended
#        endure release stalls_queue stalls_after stalls_chain stalls_top stalls_nodes stalls_start
# Ratios between ringfs and a bare equivalent, measured in alternation in the
# same run. A missed goal is printed, but is not a failure. The state is in
# $BENCH_DIR, by default below build/, so that a real disk is measured.
set -u
cd "$(dirname "$0")/../.." || exit
RINGFS_BIN=${RINGFS_BIN:-build/ringfs}
BENCH=$(dirname "$RINGFS_BIN")/tests/bench
METER=$BENCH/meter
D=${BENCH_DIR:-build/bench}
N_MEMORY=${N_MEMORY:-1000000}
read -ra N_KEYS <<<"${N_KEYS:-1000 10000 100000 1000000 10000000}" # in turn
NODE='' TABLE='' PEERS=()
# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash
# shellcheck source=tests/bench/stalls.bash
. tests/bench/stalls.bash
# shellcheck source=tests/bench/endure.bash
. tests/bench/endure.bash

stop() { # PID DIR
	[ -n "$1" ] || return 0
	kill -TERM "$1" 2>/dev/null
	wait "$1"
	! grep -q " $PWD/$2 " /proc/self/mounts || fusermount3 -uz "$2"
}

stop_peers() {
	local i
	for i in "${!PEERS[@]}"; do
		stop "${PEERS[i]}" "$D/mnt$i"
	done
	PEERS=()
}

clean_up() {
	stop_peers
	stop "$NODE" "$D/mnt"
	stop "$TABLE" "$D/bare"
	! mountpoint -q "$D/tmpfs" || umount "$D/tmpfs"
	rm -rf "$D"
}

die() {
	printf 'bench: %s\n' "$*" >&2
	exit 1
}

until_there() { # SECONDS FILE
	local i
	for ((i = 0; i < $1 * 100; i++)); do
		[ ! -e "$2" ] || return 0
		sleep 0.01
	done
	die "$2 does not appear: $(tail -n 3 "$D/log")"
}

ready() {
	local i
	for ((i = 0; i < 6000; i++)); do
		[ "$(cat "$D/mnt/status/state" 2>/dev/null)" != ready ] || return 0
		sleep 0.01
	done
	die "the node does not serve: $(tail -n 3 "$D/log")"
}

start_node() {
	"$RINGFS_BIN" mount -f --name bench --state "$D/state" \
		--bind 127.0.0.1:0 "$D/mnt" >>"$D/log" 2>&1 &
	NODE=$!
	ready
}

stop_node() {
	stop "$NODE" "$D/mnt"
	NODE=''
}

fresh_node() {
	stop_node
	rm -rf "$D/state"
	start_node
}

start_bare() { # N
	stop "$TABLE" "$D/bare"
	"$BENCH/bare" "$D/bare" "$1" >>"$D/log" 2>&1 &
	TABLE=$!
	until_there 10 "$D/bare/keys"
}

claim_many() { # N PREFIX
	add_many claim "$D/mnt" "$@"
}

add_many() { # VERB DIR N PREFIX, one batch per 100,000
	local at verb=$1 ctl=$2/ctl
	shift 2
	for ((at = 0; at < $1; at += 100000)); do
		{
			echo "$verb"
			seq -f "$2%.0f" $at $(($1 < at + 100000 ? $1 - 1 : at + 99999))
		} >"$D/in"
		exec 8<>"$ctl"
		cat "$D/in" >&8
		[ "$(grep -c '^ok ' <&8)" = $(($(wc -l <"$D/in") - 1)) ] ||
			die "a batch of $verb failed"
		exec 8>&-
	done
}

# Wait until all claims are announced, so that nothing else runs.
herald_rests() {
	local i
	for ((i = 0; i < 3000; i++)); do
		! grep -qx 'ringfs_herald_waiting 0' "$D/mnt/status/metrics.prom" ||
			return 0
		sleep 0.1
	done
	die "the herald does not come to rest"
}

durable() {
	fresh_node
	"$METER" durable "$D/mnt" "$D/append" 200 >/dev/null # warm
	local claim finish append
	read -r claim finish append < <("$METER" durable "$D/mnt" "$D/append" 2000)
	row "claim a key" "$claim" "$append" us "a write and a flush" "<=2.5"
	row "finish a key" "$finish" "$append" us "a write and a flush" "<=2.5"
}

# Measure each five times in alternation, and compare the medians.
compare() { # WHAT METER-FORM OURS THEIRS [N]
	local i mine their ours=() theirs=()
	for i in 1 2 3 4 5; do
		ours+=("$("$METER" "$2" "$D/mnt/$3" ${5-} 0.3)")
		theirs+=("$("$METER" "$2" "$D/bare/$4" ${5-} 0.3)")
	done
	mine=$(printf '%s\n' "${ours[@]}" | quantile 50)
	their=$(printf '%s\n' "${theirs[@]}" | quantile 50)
	row "$1" "$mine" "$their" /s "a bare FUSE loop" ">=0.8"
}

reading() {
	local n file
	for n in ${READ_KEYS:-1000 100000}; do
		fresh_node
		claim_many $n k
		start_bare $n
		herald_rests
		compare "stat, among $n keys" stat keys keys $n
		compare "lookup, among $n keys" lookup keys keys $n
		compare "open and read, among $n keys" read keys keys $n
		compare "list $n keys" readdir keys keys
	done
	for file in status/state status/leader peers/bench; do
		compare "open and read $file" cat $file keys/k0
	done
}

long_listing() {
	local i n=100000
	fresh_node
	claim_many $n k
	mkdir "$D/tmpfs"
	mount -t tmpfs bench "$D/tmpfs" || die "cannot mount a tmpfs"
	seq -f "$D/tmpfs/k%.0f" 0 $((n - 1)) | xargs touch
	herald_rests
	for i in 1 2 3 4 5; do
		sample ls_ringfs "$("$METER" run 1 ls -l "$D/mnt/owned")"
		sample ls_tmpfs "$("$METER" run 1 ls -l "$D/tmpfs")"
	done
	versus "ls -l of $n keys" ls_ringfs ls_tmpfs ms tmpfs "<=4"
}

# Each key that is claimed is announced in keys/ and in owned/.
herald() {
	local rate bare ours=() theirs=()
	while ((${#ours[@]} < ${PAIRS:-3})); do
		fresh_node
		start_bare 10
		ours+=("$("$METER" heard "$D/mnt" 50000)")
		theirs+=("$("$METER" mknod "$D/bare/keys" 100000)")
	done
	rate=$(printf '%s\n' "${ours[@]}" | quantile 50)
	bare=$(printf '%s\n' "${theirs[@]}" | quantile 50)
	UNLIKE="ringfs also has a watcher to wake" row "announce 100,000 names to inotify" "$(quotient 100000 "$rate")" \
		"$(quotient 100000 "$bare")" s "bare mknods" "<=1.2"
}

peak() { # prints the most kilobytes that the daemon ever had
	awk '/^VmHWM/ { print $2 }' "/proc/$NODE/status"
}

rss() { # prints the kilobytes of the daemon, without mapped files
	awk '/^RssAnon/ { print $2 }' "/proc/$NODE/status"
}

# The first value includes what a batch leaves behind: the log's tail in memory,
# and free memory that was not returned to the system. A start takes more memory
# for a while.
memory() {
	fresh_node
	local before begin seconds bytes
	stop_node
	start_node
	before=$(rss)
	claim_many 100000 "a-key-of-20-bytes-"
	node_rests
	bytes=$((($(rss) - before) * 1024 / 100000 - 24))
	limit "bytes per key after 100,000 claims" $bytes bytes "<=400"
	fresh_node
	claim_many "$N_MEMORY" "a-key-of-20-bytes-"
	stop_node
	begin=$EPOCHREALTIME
	start_node
	seconds=$(awk -v b="$begin" -v e="$EPOCHREALTIME" 'BEGIN {
		printf "%.2f", e - b }')
	node_rests
	bytes=$((($(rss) - before) * 1024 / N_MEMORY - 24))
	[ "$(ls -f "$D/mnt/recover" | wc -l)" -ge "$N_MEMORY" ] ||
		die "keys are missing after the start"
	limit "memory per claimed key after a restart, besides its name" $bytes bytes "<=250"
	limit "the same at most, during a start" \
		$((($(peak) - before) * 1024 / N_MEMORY - 24)) bytes
	limit "start with $N_MEMORY keys" "$seconds" s "<=3"
	fresh_node
	weigh_queue queue
	limit "memory per key in a queue, besides its name" "$(median queue)" bytes "<=300"
}

# After each step the node starts anew, so that no announcements of that step are
# left, which would take the processor. `backlog` covers the largest size.
growing() {
	local n from=0 claim append
	fresh_node
	make_room
	for n in "${N_KEYS[@]:0:${#N_KEYS[@]}-1}"; do
		claim_many $((n - from)) "grow$n-"
		from=$n
		stop_node
		start_node
		read -r claim _ append < <("$METER" durable "$D/mnt" \
			"$D/append" 1000)
		point "a claim" "$n" "$claim"
		point "a write and a flush" "$n" "$append"
	done
}

make_queue() { # a new node has the feature level a moment after its start
	local i
	for ((i = 0; i < 1000; i++)); do
		! mkdir "$D/mnt/queues/q" 2>/dev/null || return 0
		sleep 0.01
	done
	die "there are no queues"
}

make_room() { # by default, there is room for nine million keys
	make_queue
	echo memory 8192 >"$D/mnt/ctl" || die "the limit of memory is not raised"
}

cpu_ms() {
	awk '{ ns += $1 } END { printf "%.0f", ns / 1e6 }' "/proc/$NODE"/task/*/schedstat
}

node_rests() { # waits for the end of snapshots and announcements
	local i before
	for ((i = 0; i < 120; i++)); do
		before=$(cpu_ms)
		sleep 0.5
		(($(cpu_ms) - before > 10)) || return 0
	done
	die "the node does not come to rest"
}

# Sample the bytes per key, besides its name, after each of five starts with N_MEMORY
# keys. How much free memory a start leaves behind varies.
weigh() { # NAME claim|submit DIR
	local before
	stop_node
	start_node
	before=$(rss)
	add_many "$2" "$3" "$N_MEMORY" "a-key-of-20-bytes-"
	for _ in {1..5}; do
		stop_node
		start_node
		node_rests
		sample "$1" $((($(rss) - before) * 1024 / N_MEMORY - 24))
	done
}

# One worker takes and finishes 500 jobs, while more and more keys wait. The speed
# of the disk drifts, so the goal is about the time relative to a flush.
backlog() {
	local n from=0 queue=$D/mnt/queues/q take append costs=()
	fresh_node
	make_room
	for n in "${N_KEYS[@]}"; do
		if ((n < N_KEYS[-1])); then
			add_many submit "$queue" $((n - from)) "grow$n-"
		else
			submit_lines $((n - from))
		fi
		(($(<"$queue/status/waiting") == n)) || die "keys are missing"
		from=$((n - 500))
		node_rests
		read -r _ _ append < <("$METER" durable "$D/mnt" "$D/append" 500)
		read -r _ _ take < <("$BENCH/crowd" session 1 20 500 "$queue") ||
			die "no key is taken"
		point "take and finish" "$n" "$take"
		point "a flush" "$n" "$append"
		costs+=("$(quotient "$take" "$append")")
	done
	row "take and finish with $n keys waiting" "${costs[-1]}" "${costs[0]}" flushes \
		"with ${N_KEYS[0]}" "<=1.3"
}

submit_lines() { # N
	local n=$1 pid kb most_kb=0 begin=$SECONDS
	"$RINGFS_BIN" submit -m "$D/mnt" -Q q --jsonl - \
		< <(seq -f '{"key": "k%.0f", "note": "a note of 18 bytes"}' "$n") &
	pid=$!
	while kill -0 $pid 2>/dev/null; do # the verb may run in a child
		for kb in $(peaks_below $pid 2>/dev/null); do
			most_kb=$((kb > most_kb ? kb : most_kb))
		done
		sleep 0.5
	done
	wait $pid || die "the lines are not submitted"
	limit "memory of ringfs submit --jsonl for $n lines" \
		$((most_kb * 1024 / 1000000)) MB "<=100"
	limit "the time for these lines" $((SECONDS - begin)) s
}

peaks_below() { # PID: prints the most kilobytes that it ever had, and each child
	local pid
	for pid in "$1" $(<"/proc/$1/task/$1/children"); do NODE=$pid peak; done
}

# Submit N_MEMORY keys to QUEUE. GROUP is a format for the number of the key.
fill_groups() { # QUEUE [GROUP]
	awk -v n="$N_MEMORY" -v group="${2-}" 'BEGIN { for (i = 0; i < n; i++)
		printf "{\"key\": \"key-%07d\", \"group\": \"" group "\"}\n", i, i }' |
		"$RINGFS_BIN" submit -m "$D/mnt" -Q "$1" --jsonl - || die "$1 is not filled"
}

restarted_rss() {
	stop_node
	start_node
	node_rests
	RSS+=("$(rss)")
}

# Three queues on one node: without groups, with a group for each key, and with one
# large group beside 1,000 of 100 keys. 64 workers take from each in turn, so that
# flushes are shared, and the daemon's own work decides.
grouped() {
	local RSS=() name turn before rate n
	fresh_node
	make_queue
	until "$RINGFS_BIN" queue -m "$D/mnt" singles group_limit=1 2>/dev/null; do sleep 0.1; done
	restarted_rss
	fill_groups plain
	restarted_rss
	fill_groups singles g%07d
	restarted_rss
	limit "memory per group of one key, besides its name" \
		$(((RSS[2] - 2 * RSS[1] + RSS[0]) * 1024 / N_MEMORY - 8)) bytes "<=150"
	fill_groups skewed large
	seq 100000 | awk '{ printf "{\"key\": %d, \"group\": %d}\n", $1, $1 % 1000 }' |
		"$RINGFS_BIN" submit -m "$D/mnt" -Q skewed --jsonl - || die "no small groups"
	node_rests
	for ((turn = 0; turn < 7; turn++)); do
		for name in plain singles skewed; do
			before=$(cpu_ms)
			read -r rate n _ < <("$BENCH/crowd" session 64 20 10000 "$D/mnt/queues/$name") ||
				die "no key is taken"
			sample "$name" "$(quotient 1000000 "$rate")"
			sample "$name-cpu" "$(quotient $((($(cpu_ms) - before) * 1000)) "$n")"
		done
	done
	for name in "singles:$N_MEMORY groups of one key" \
		"skewed:a group of $N_MEMORY keys, and 1000 small ones"; do
		row "take and finish: ${name#*:}" "$(median "${name%%:*}")" \
			"$(median plain)" us "without groups" "<=1.3"
		row "the daemon's processor time for that" "$(median "${name%%:*}-cpu")" \
			"$(median plain-cpu)" us "without groups" "<=1.3"
	done
}

# Run COMMAND with a node of the release or of this program. Each has its own state.
with_node_of() { # old|new COMMAND...
	local RINGFS_BIN=$RINGFS_BIN begin
	[ "$1" = new ] || RINGFS_BIN=$(optimized_release) || exit
	[ ! -d "$D/$1" ] || mv "$D/$1" "$D/state"
	begin=${EPOCHREALTIME/./}
	start_node
	START_MS=$(((${EPOCHREALTIME/./} - begin) / 1000))
	"${@:2}"
	stop_node
	mv "$D/state" "$D/$1"
}

weigh_queue() { # NAME
	make_queue
	weigh "$1" submit "$D/mnt/queues/q"
}

release() {
	local name N_MEMORY=$((N_MEMORY / 2))
	stop_node
	rm -rf "$D/state"
	for name in old new; do with_node_of $name weigh_queue "$name queued"; done
	rm -rf "$D/old" "$D/new"
	for name in old new; do with_node_of $name weigh "$name claimed" claim "$D/mnt"; done
	for name in old new new old old new new old old new; do
		with_node_of $name true
		sample "$name start" "$START_MS"
	done
	versus_release <<-EOT
		queued bytes memory per key in a queue
		claimed bytes memory per claimed key after a restart
		start ms start with many keys
	EOT
}

# Up to 50,000 keys have changed when a snapshot is due.
snapshot() {
	local n collected written
	stop_node
	mkdir "$D/store"
	for n in "${N_KEYS[@]}"; do
		read -r collected written <&9 || die "no snapshot"
		point "callers wait" "$n" "$collected"
		point "the store is written" "$n" "$written"
	done 9< <("$BENCH/snapshot" "$D/store" "${N_KEYS[@]}")
	limit "callers wait for a snapshot, with $n keys" "$collected" ms "<=50"
}

batch() {
	fresh_node
	local one size rate claim finish append
	read -r claim finish append < <("$METER" durable "$D/mnt" "$D/append" 500)
	one=$(awk -v us="$claim" 'BEGIN { printf "%.0f", 1e6 / us }')
	for size in 64 1000 10000; do
		herald_rests
		rate=$("$METER" batch "$D/mnt" $size $((size * 20)))
		UNLIKE="a batch is one commit, and so is each single claim" \
			row "claims in batches of $size" "$rate" "$one" /s \
			"single claims" ">=10"
	done
}

# Measure the longest stat by another process during one batch of 200,000. Use
# the median of five, because a single value says little on a machine with other
# load.
beside() {
	fresh_node
	local i claims=() finishes=() claim finish rates
	for i in 1 2 3 4 5; do
		read -r claim finish rates < <("$METER" beside \
			"$D/mnt/status/state" 200000 "$D/mnt")
		claims+=("$claim")
		finishes+=("$finish")
		herald_rests
	done
	limit "longest stat during 200,000 claims" \
		"$(printf '%s\n' "${claims[@]}" | quantile 50)" ms "<=50"
	limit "longest stat during 200,000 finishes" \
		"$(printf '%s\n' "${finishes[@]}" | quantile 50)" ms "<=50"
	echo "names per second, claimed and finished, the last time: $rates"
}

# The files of ended keys are full just before the second rotation.
fill_ended() {
	local i=0 size=0
	until [ -e "$D/state/ended.old" ] && ((size > 30 << 20)); do
		add_many claim "$D/mnt" 20000 "a-key-of-$((++i))-bytes-"
		add_many finish "$D/mnt" 20000 "a-key-of-$i-bytes-"
		size=$(stat -c %s "$D/state/ended")
	done
}

time_show() { # KEY: prints the median, in milliseconds
	"$METER" run 21 "$RINGFS_BIN" show -m "$D/mnt" "$1"
}

longest_claim_beside_show() { # KEY: in milliseconds
	rm -f "$D/over"
	sync -f "$D" # the writeback of the copied state would delay the claims' flushes
	longest_of by_ring &
	"$METER" run 200 "$RINGFS_BIN" show -m "$D/mnt" "$1" >/dev/null
	touch "$D/over"
	wait $!
}

# A daemon's memory depends on the log that it has read. So both daemons start from
# the same state, one without the files, and do the same lookups.
ended() {
	local kind name=a-key-of-the-last-day-
	fresh_node
	fill_ended
	stop_node
	cp -a "$D/state" "$D/filled"
	for kind in full empty; do
		start_node
		claim_many 2 $name
		add_many finish "$D/mnt" 1 $name
		node_rests
		"$RINGFS_BIN" show -m "$D/mnt" ${name}0 >/dev/null || die "the end is missing"
		sample "gone $kind" "$(time_show ${name}0)"
		sample "held $kind" "$(time_show ${name}1)"
		node_rests
		sample "rss $kind" "$(quotient "$(rss)" 1024)"
		sample "claim $kind" "$(longest_claim_beside_show ${name}0)"
		stop_node
		rm -rf "$D/state"
		cp -a "$D/filled" "$D/state"
		rm "$D"/state/ended{,.old}
	done
	rm -r "$D/filled"
	versus "show an ended key, with full files" "gone full" "held full" ms \
		"show of an existing key"
	versus "longest claim beside such lookups" "claim full" "claim empty" ms \
		"a node without the files"
	versus "memory with full files of ended keys" "rss full" "rss empty" MiB \
		"a node without the files"
}

[ -c /dev/fuse ] || die "/dev/fuse is missing"
[ -x "$RINGFS_BIN" ] && [ -x "$METER" ] || die "run it as 'make bench'"
trap clean_up EXIT
trap 'exit 1' INT TERM
rm -rf "$D"
mkdir -p "$D/mnt" "$D/bare" "$D/state"
header "1 node"
(($# > 0)) || set -- durable read ls herald memory batch beside keys snapshot \
	backlog grouped ended stalls_{queue,after,chain,top,nodes,start} endure release
for part; do
	case $part in
	durable | herald | memory | batch | beside | snapshot | backlog | grouped | ended | endure | release) $part ;;
	stalls_queue | stalls_after | stalls_chain | stalls_top | stalls_nodes | stalls_start) $part ;;
	read) reading ;;
	ls) long_listing ;;
	keys) growing ;;
	*) die "no part named $part" ;;
	esac
done
exit 0
