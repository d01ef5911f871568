#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A voter counts only while it stores the log.

load ../helper
load ../hosts
load ../cluster
load ../lib/remedy

SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

disk() { # ID WORD...: see shim/disk.c
	echo "${*:2}" >"$BATS_TEST_TMPDIR/disk.new"
	mv "$BATS_TEST_TMPDIR/disk.new" "$BATS_TEST_TMPDIR/disk.$1"
}

local_teardown() {
	rm -f "$BATS_TEST_TMPDIR"/disk.*
}

member_on_disk() { # K
	RINGFS_DISK=$BATS_TEST_TMPDIR/disk.n$1 LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 member "$1"
}

# Start three voters on four hosts. Sets LEADER, VICTIM and OTHER.
three_voters() {
	local k
	need fuse jq
	hosts 4
	for k in 1 2 3; do member_on_disk $k; done
	for k in 1 2 3; do wait_for 20 says "n$k" ok 'tolerates 1'; done
	LEADER=$(leader n1)
	VICTIM=$(others 3 "$LEADER" | head -n 1)
	OTHER=$(others 3 "$LEADER" "$VICTIM")
}

says() { # ID LINE...: patterns for lines of the status
	local line text
	text=$("$RINGFS_BIN" status -m "$(mnt "$1")") || true
	for line in "${@:2}"; do
		grep -qx "$line" <<<"$text" || fail "$1: no '$line' in: $text" || return
	done
}

has_metric() { # ID SAMPLE
	grep -qxF "ringfs_$2" "$(mnt "$1")/status/metrics.prom"
}

is_replaced() { # ID: by n4, as this node knows
	[ "$(fact "$1" n4 role)" = voter ] &&
		says "$1" degraded 'tolerates 1' "stalled $VICTIM" "voter_reason the node $VICTIM.*hangs.*"
}

@test "holes 36: all nodes report a voter whose fsync hangs, also after a standby replaces it" {
	three_voters
	disk "$VICTIM" stuck
	can_claim "$LEADER" first
	for id in n1 n2 n3; do
		wait_for 30 says $id degraded "stalled $VICTIM" 'tolerates 0' \
			"voter_reason .*$VICTIM.*hangs.*"
		[ "$(fact $id "$VICTIM" stalled)" = disk-slow ]
	done
	has_metric "$OTHER" 'ok 0'
	has_metric "$OTHER" 'failures_tolerated 0'
	run -1 ringfs status --check -m "$(mnt "$OTHER")"
	[[ $output == *WARNING*"$VICTIM stalled"* ]]

	member 4
	wait_for 30 is_replaced n4
	wait_for 30 is_replaced "$LEADER"
	stop_node "$OTHER"
	can_claim n4 second
	disk "$VICTIM" ok
	wait_for 30 shows "$VICTIM" keys second
	wait_for 30 eval '! says n4 "stalled .*"'
}

@test "a leader whose disk fails is reported by the next one, and counts again after a restart" {
	three_voters
	disk "$LEADER" error EIO
	run touch "$(mnt "$LEADER")/keys/in-doubt"
	for id in "$VICTIM" "$OTHER"; do
		wait_for 30 says "$id" degraded "stalled $LEADER" "voter_reason .*$LEADER.*failed.*"
	done
	jq -e '.quorum.tolerates == 0 and any(.nodes[]; .stalled == "disk-failed")' \
		"$(mnt "$OTHER")/status/json"
	look=$(remedy "$OTHER" member_stalled 'ringfs status')
	run ! run_as_admin "$LEADER" "$look"
	[[ $output == *'Input/output error'* ]]
	crash_node "$LEADER"
	back "${LEADER#n}"
	wait_for 30 is_healed n1 n2 n3
	for id in n1 n2 n3; do wait_for 30 says $id ok 'tolerates 1'; done
}

@test "a voter that has lost only TCP is replaced" {
	three_voters
	member 4
	wire tcp "${VICTIM#n}" 0
	wait_for 40 eval '[ "$(fact n4 n4 role)" = voter ]'
	wait_for 20 says "$LEADER" 'tolerates 1'
	stop_node "$OTHER"
	can_claim n4 key
	wire tcp "${VICTIM#n}" 1
	wait_for 30 shows "$VICTIM" keys key
}

@test "after two of five nodes stop, status suggests ringfs forget, which restores failover" {
	need fuse
	cluster 5
	wait_for 20 says n1 ok 'tolerates 2'
	has_metric n1 'failures_tolerated 2'
	stop_node n5
	wait_for 20 says n1 'missing n5' 'tolerates 1'
	run ! says n1 'voter_reason.*'
	stop_node n4
	for id in n1 n2 n3; do
		wait_for 20 says $id 'tolerates 0' "voter_reason .*'ringfs forget n[45] n[45]'.*"
	done
	follow_remedy n1 no_failover 'ringfs forget'
	for id in n1 n2 n3; do wait_for 30 says $id ok 'tolerates 1'; done
	run ! says n1 'voter_reason.*'
	stop_node n3
	can_claim n1 key
}

simulate() { # SCENARIO...: see sim/node_stall.c
	local name
	for name; do
		TMPDIR=$BATS_TEST_TMPDIR run -0 "$SIM" stall "$name"
	done
}

@test "simulated: a stalled follower or leader is replaced, whatever the cause" {
	simulate eio hang full tcp many-hang leader-{eio,hang,tcp}
}

@test "simulated: without a working standby, the voter stays and is reported" {
	simulate report-{eio,hang} recover-{full,tcp} standby-{eio,hang} shrink
}

@test "simulated: a standby whose disk hangs does not block log relaying" {
	simulate feeder-hang
}

@test "simulated: holes 37: a node that cannot follow the log is down, but a slow one keeps its lease" {
	simulate evict-{hang,full,standby,leader} spare-{slow,quiet}
}

@test "simulated: an idle ring, slow disks and a long snapshot cause no replacement" {
	simulate idle slow snapshot
}

@test "simulated: a long election on slow disks does not count as a stall" {
	local seed
	for seed in 2 4 5 12; do
		TMPDIR=$BATS_TEST_TMPDIR run -0 "$SIM" --seed "$seed" stall slow
	done
}
