# SPDX-License-Identifier: MIT
# Whether an operation on N_STALL keys holds up other callers, for run.bash. Each has
# two figures: the longest that a claim of another process takes meanwhile, beside the
# longest flush of a process that does not use ringfs; and the longest turn of the
# daemon's loop in processor time, which is valid on a busy machine, too.
# shellcheck shell=bash disable=SC2154 # set by run.bash
N_STALL=${N_STALL:-1000000}

# Run COMMAND with `claim` and `finish` in turn, until $D/over exists. Print the longest
# time in milliseconds.
longest_of() { # COMMAND
	local verb begin us longest=0
	until [ -e "$D/over" ]; do
		for verb in claim finish; do
			begin=${EPOCHREALTIME/./}
			"$1" $verb || return
			us=$((${EPOCHREALTIME/./} - begin))
			longest=$((us > longest ? us : longest))
			sleep 0.01
		done
	done
	echo $((longest / 1000))
}

by_ring() { echo "$1 bystander" >"$D/mnt/ctl"; }
by_disk() { dd if=/dev/zero of="$D/flushed" count=1 conv=notrunc,fdatasync status=none; }

# What COMMAND leaves to the daemon, such as snapshots, counts too.
stall() { # WHAT COMMAND...
	local pid bare
	rm -f "$D/over"
	echo 0 >"$D/turns"
	longest_of by_ring >"$D/longest" &
	pid=$!
	longest_of by_disk >"$D/longest-bare" &
	bare=$!
	"${@:2}" >/dev/null || die "$1 has failed"
	sleep 1
	touch "$D/over"
	wait $pid || die "a claim beside $1 has failed"
	wait $bare || die "a flush beside $1 has failed"
	print_row "$1: longest claim" "$(<"$D/longest")" "$(<"$D/longest-bare")" ms "" \
		"<=100" " ms; other: a bare flush"
	limit "$1: longest turn" $(($(sort -n "$D/turns" | tail -n 1) / 1000)) ms "<=50"
}

verb() { "$RINGFS_BIN" "$1" -m "$D/mnt" "${@:2}"; }

to_all() { # VERB OPTION...
	seq -f job%.0f 0 $((N_STALL - 1)) | verb "$@" -
}

until_none() { # FILE in a status/
	while (($(<"$1") > 0)); do
		sleep 0.1
	done
}

look_at_all() { # DIR
	ls -f "$1/keys" "$1/parked" && verb status && verb queues &&
		cat "$D/mnt"/status/{json,metrics.prom,*.html}
}

expire() {
	verb queue q keep=1s && until_none "$D/mnt/queues/q/status/done"
}

# `wait` fails when its key waits for one that is parked, or cancelled.
park_dependency() {
	verb work -Q first --once --attempts 1 -- false 2>/dev/null
	! verb wait -Q q job1 2>/dev/null && verb retry -Q first one
}

cancel_dependency() {
	verb wait -Q q job1 2>/dev/null &
	verb cancel -Q first one && ! wait $! &&
		until_none "$D/mnt/queues/q/status/blocked"
}

finish_dependency() {
	verb retry -Q first one && until_none "$D/mnt/queues/q/status/parked" &&
		verb work -Q first --once -- true &&
		until_none "$D/mnt/queues/q/status/blocked"
}

keep_all() {
	add_many keep "$D/mnt/queues/q" "$N_STALL" job
}

with_turns() { # COMMAND...
	LD_PRELOAD=$(realpath "$BENCH/../shim/turns.so") RINGFS_TURNS=$(realpath "$D")/turns "$@"
}

timed_node() {
	with_turns fresh_node
	make_queue
}

stall_verbs() { # WHERE DIR [OPTION...]
	stall "submit, $1" to_all submit "${@:3}" --note "$(printf %0100d 0)"
	stall "cancel --all, $1" verb cancel "${@:3}" --all
	stall "listings and status, $1" look_at_all "$2"
	stall "retry, $1" to_all retry "${@:3}"
}

stalls_queue() {
	timed_node
	stall_verbs "a queue" "$D/mnt/queues/q" -Q q
	stall "backup" verb backup "$D/backup"
	stall "queue --remove --force" verb queue --remove --force q
}

stalls_after() {
	timed_node
	verb submit -Q first one
	stall "submit --after" to_all submit -Q q --after first/one
	stall "wait, while their dependency is parked" park_dependency
	stall "their dependency is cancelled" cancel_dependency
	stall "their dependency succeeds" finish_dependency
	stall "all are done" keep_all
	stall "all expire" expire
}

cancel_chain() {
	verb cancel -Q q job0 && until_none "$D/mnt/queues/q/status/blocked"
}

retry_chain() {
	verb retry -Q q job0 && until_none "$D/mnt/queues/q/status/parked"
}

# Each key waits for all keys before it, so no two have the same dependency.
stalls_chain() {
	timed_node
	to_all submit -Q q --after q/ || die "no keys are added"
	node_rests
	stall "the first of a chain is cancelled" cancel_chain
	stall "the first of a chain is retried" retry_chain
	stall "a chain is removed" verb queue --remove --force q
}

stalls_top() {
	timed_node
	stall_verbs "the top" "$D/mnt"
	stall "finish, the top" to_all finish
}

keys_of() { # NODE
	awk -v name="ringfs_node_keys{node=\"$1\"}" '$1 == name { n = $2 } END { print n + 0 }' \
		"$D/mnt/status/metrics.prom"
}

start_peer() { # NUMBER
	rm -rf "$D/state$1"
	mkdir -p "$D/mnt$1"
	"$RINGFS_BIN" mount -f --name "n$1" --state "$D/state$1" --bind 127.0.0.1:0 \
		--join "$(verb members | grep -w bench | grep -o '127[0-9.]*:[0-9]*')" \
		--key-file "$D/state/key" "$D/mnt$1" >>"$D/log" 2>&1 &
	PEERS[$1]=$!
}

join_node() { # NUMBER, which is also how many there are then
	with_turns start_peer "$1"
	until (($(keys_of "n$1") > N_STALL / $1 * 98 / 100)); do
		kill -0 "${PEERS[$1]}" || return
		sleep 0.2
	done
}

kill_node() { # NUMBER
	kill -KILL "${PEERS[$1]}"
	wait "${PEERS[$1]}" 2>/dev/null
	unset "PEERS[$1]"
	fusermount3 -uz "$D/mnt$1"
	until (($(keys_of "n$1") == 0)); do sleep 0.2; done
}

# The turns are those of all nodes.
stalls_nodes() {
	timed_node
	to_all submit --note "$(printf %0100d 0)" || die "no keys are added"
	node_rests
	stall "a second node joins" join_node 2
	stall "a third node joins" join_node 3
	stall "a node dies" kill_node 3
	stop_peers
}

upgrade_among_three() {
	local begin long
	start_peer 2
	start_peer 3
	until grep -qx 'ringfs_voters 3' "$D/mnt/status/metrics.prom" &&
		verb status >/dev/null; do
		kill -0 "${PEERS[@]}" || die "a node does not join"
		sleep 0.2
	done
	rm -f "$D/over" "$D/starts"
	verb submit -Q long job
	long_job &
	long=$!
	until_there 30 "$D/starts"
	begin=${EPOCHREALTIME/./}
	verb upgrade >/dev/null || die "the upgrade has failed"
	limit "upgrade of one of three nodes with these keys" \
		"$(quotient $((${EPOCHREALTIME/./} - begin)) 1000000)" s
	sleep 3
	touch "$D/over"
	wait $long
	limit "disturbances of a job that runs there" $(($(wc -l <"$D/starts") - 1)) "" "<=0"
	stop_peers
}

# An upgrade holds up the callers of its node for as long as a start takes.
stalls_start() {
	local begin
	fresh_node
	make_queue
	to_all submit -Q q --note "$(printf %0500d 0)" || die "no keys are added"
	keep_all
	stop_node
	begin=${EPOCHREALTIME/./}
	start_node
	limit "start with $N_STALL done keys of 500 bytes" \
		"$(quotient $((${EPOCHREALTIME/./} - begin)) 1000000)" s "<=3"
	upgrade_among_three
}
