#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A committed log entry that crashes every daemon that applies it. See "If a log entry
# crashes the daemons" in ringfs-recovery(7).
#
# write_fatal_states.bash has made the states of 1.7.0. No such entry is known for this
# program, so shim/fatal.c simulates one.

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

start_from() { # NAME
	mkdir a
	tar -xzf "$ROOT/tests/golden/1.7.0-$1.tgz" --no-same-owner -C a
	one_node --insecure
}

with_bug() { # COMMAND...
	RINGFS_FATAL_NOTE='a fatal note' LD_PRELOAD=$TOOLS/../shim/fatal.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "$@"
}

submit_fatal_key() { # ID
	run ringfs submit -m "$1/mnt" --note 'a fatal note' fatal
}

was_killed() { # ID
	exits_with 137 "$(pid_of "$1")"
	rm "$1.pid"
	detach "$(mnt "$1")"
}

# The partition can cause an election, so the submission may have to be repeated.
quorum_crashes() {
	submit_fatal_key n1
	gone "$(pid_of n1)" || gone "$(pid_of n2)"
}

@test "a state opens in which a new group_limit has crashed 1.7.0" {
	start_from group-moved
	ringfs queue q | grep -E '^group_limit.1$'
	ringfs work -Q q --once -- sh -c 'cat >>notes'
	[ "$(<notes)" = "again;two;" ]
}

@test "a state opens in which a barred node's retake has crashed 1.7.0" {
	start_from retake-barred
	[ "$(cat "$M"/keys/long{1,2})" = "long;long;" ]
	ringfs submit new
	mv "$M/recover/new" "$M/owned/"
}

@test "after a fatal entry, the last backup restores the cluster, and a fixed program loses nothing" {
	with_bug one_node
	offer early
	ringfs backup file
	offer late
	submit_fatal_key a
	was_killed a
	with_bug launch_node a
	was_killed a
	run -137 with_bug "$RINGFS_BIN" repair --state a/state
	run -137 with_bug "$RINGFS_BIN" recover-quorum --state a/state

	with_bug start_node restored --restore file
	[ "$(cat restored/mnt/recover/*)" = "note of early" ]
	stop_node restored

	one_node
	[ "$(cat "$M"/keys/{early,late,fatal} | xargs)" = "note of early note of late a fatal note" ]
}

@test "after a fatal entry, backup --stale on a survivor restores the cluster" {
	local id heralds
	with_bug cluster 3
	heralds=("$(herald_of n1)" "$(herald_of n2)")
	claim_noted n3 k
	split "1 2" 3
	wait_for 30 quorum_crashes
	for id in n1 n2; do
		kill -KILL "$(pid_of $id)" 2>/dev/null || true
		was_killed $id
	done
	kill -KILL "${heralds[@]}" 2>/dev/null || true # They would keep trying to reach n3.
	wait_for 20 is n3 isolated
	ringfs backup --stale -m n3/mnt file
	ringfs backup --verify file
	cut_power n3

	with_bug start_node a --restore file
	with_bug join_node b a
	[ "$(cat b/mnt/keys/*)" = "note of k" ]
	claim_noted b new
}
