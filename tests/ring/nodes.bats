#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Whole nodes in virtual time: thousands of different runs, each of which its
# seed repeats (tests/sim/node.h). After every event the simulator itself checks
# what must always hold (node_check.c). A run that fails says how to repeat it.
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

nodes() { # ARG...
	spawn "$SIM" nodes "$@"
	wait $!
}

# Run all seeds of the range with one family of faults.
family() { # NAME SEEDS
	run -0 nodes --only "$1" "$2"
}

setup() {
	await_countdown
	[ -x "$SIM" ]
	export TMPDIR=$BATS_TEST_TMPDIR
	[ ! -w /dev/shm ] || unset TMPDIR
}

# bats test_tags=check
@test "whatever happens, each key has one holder, and nothing acknowledged is lost" {
	run -0 nodes "1-${SEEDS:-30}"
	[ "$(grep -c '^seed ' <<<"$output")" = "${SEEDS:-30}" ]
}

@test "a seed repeats its run to the last byte" {
	run -0 nodes --twice 1-6
	[ "$(sort -u <<<"$output" | wc -l)" = 6 ]
	[ "$(awk '{ print $6 }' <<<"$output" | sort -u | wc -l)" = 6 ]
}

# A field that the library reads although it means something else at that time
# made this difference in seed 61.
@test "what a seed does depends on no address in memory" {
	nodes 57-62 >"$BATS_TEST_TMPDIR/near"
	GLIBC_TUNABLES=glibc.malloc.tcache_count=0 nodes 57-62 |
		diff "$BATS_TEST_TMPDIR/near" -
}

@test "each kind of fault by itself" {
	local f
	for f in kill power stop cut link disk wipe move all; do
		family "$f" 1-3
	done
}

@test "a fleet, some of whose nodes are killed, cut off and stopped" {
	run -0 nodes --fleet 200 "${SEED:-1}"
}

@test "all nodes see a claim within 20 ms, and it costs the leader of 200 what it costs that of 7" {
	run -0 "$SIM" reach 7 50 200
}

@test "holes 7: a node that is cut off from the leader alone goes on, and leaves, through the others" {
	run -0 "$SIM" detour 12
}

@test "a burst of notes succeeds on slow links and disks, and crosses each link about once" {
	for ((seed = 1; seed <= ${SEEDS:-30} * 4; seed++)); do
		run -0 "$SIM" --seed $seed burst
	done
}

flow() { # SCENARIO: see tests/sim/node_flow.c
	local seed
	for ((seed = 1; seed <= ${SEEDS:-30} / 5; seed++)); do
		run -0 "$SIM" --seed $seed flow "$1"
	done
}

@test "all calls end on a node that cannot send large messages, although the log is busy" {
	flow lose-large
}

@test "an interrupted call does not keep small calls behind a burst" {
	flow interrupt
}

@test "a slow node stays writable during a burst, and delays no small call of another" {
	flow slow-node
}

@test "a node that hangs, or whose disk hangs, does not slow a burst" {
	flow hung-node
	flow hung-disk
}

@test "a node catches up after an absence while a burst goes on" {
	flow absence
}

@test "nothing acknowledged is lost on slow links and disks" {
	run -0 nodes --slow "1-${SEEDS:-30}"
}

@test "a locked key outlives a restart of its daemon, but only if no other node had it" {
	run -0 nodes --locks --only kill,stop,cut "1-${SEEDS:-30}"
	grep -qE '^# [1-9][0-9]* of [0-9]+ locked keys were kept' <<<"$output"
}

@test "each key has one holder, and each election one leader, while the lease changes" {
	run -0 nodes --leases "1-${SEEDS:-30}"
}

# The checks themselves: each of these faults is planted, and must be found.
caught() { # NAME SENTENCE FAMILIES SEEDS
	run -1 nodes --break "$1" --only "$3" "$4"
	grep -qE "$2" <<<"$output" || fail "$1: $output"
}

@test "planted: a flush that does nothing" {
	caught nosync 'another entry|not ready|lags|does not start|damaged|rollback|[Aa]sserti' \
		power,all 1-40
}

@test "planted: a lease that is held too long" {
	caught lease 'is shown' cut 1-60
}

@test "planted: a shorter lease that counts at once" {
	run -1 nodes --leases --break lowered --only cut 1-30
	grep -E 'is shown|and so does|before its time' <<<"$output"
}

@test "planted: a lease that counts before the node has caught up" {
	caught behind 'is back' cut,stop,link 1-60
}

@test "planted: proof of death for a node that lives" {
	caught liar 'is shown' stop 1-60
}

@test "planted: an obituary that does not ask to wait for the locks" {
	run -1 nodes --locks --break unmarked --only kill 1-20
	[[ $output == *'before the deadline of its locks'* ]]
}

@test "planted: a machine that skips an entry" {
	caught skip 'another machine' kill 1-20
}

@test "planted: a death that ends an election at once" {
	caught ttl 'and so does|before its time' kill,stop,cut,all 3-40
}
