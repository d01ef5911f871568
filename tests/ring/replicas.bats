#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A node whose state has diverged is reported, and the advice repairs it.

load ../helper
load ../hosts
load ../cluster
load ../lib/rollback
load ../lib/remedy

DIVERGES=1

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

# Start N nodes. n1 has a bug that changes the note of the key k.
diverged_cluster() { # N
	local k
	hosts "$1"
	RINGFS_MISREAD=note RINGFS_BIN=$TOOLS/../chaos/ringfs member 1
	for ((k = 2; k <= $1; k++)); do member $k; done
	wait_for 20 voters n2 "$1"
	wait_for 20 is_ok n2
	claim_noted n2 k
	wait_for 10 grep -qx 'Note of k' "$(mnt n1)/keys/k"
}

reports() { # ID PATTERN
	ringfs status -m "$(mnt "$1")" | grep "^replica_reason $2"
}

counts() { # ID N
	grep -qx "ringfs_replicas_diverged $2" "$(mnt "$1")/status/metrics.prom"
}

are_equal() { # ID...
	local id
	for id; do
		wait_for 30 is_ok "$id"
		counts "$id" 0
		[ "$(<"$(mnt "$id")/keys/k")" = 'note of k' ]
	done
	wait_for 20 agree "$@"
}

@test "holes 41: all nodes report a diverged replica, which keeps serving until it is repaired" {
	local id
	diverged_cluster 3
	for id in n1 n2 n3; do
		wait_for 20 reports $id "the state of n1 differs.*'ringfs repair'.*'--state DIR'"
		run -1 ringfs status -m "$(mnt $id)"
		[ "${lines[0]}" = degraded ]
		wait_for 10 counts $id 1
		wait_for 10 grep 'error: the state of n1 differs' "$(log_of $id)"
	done
	run -1 ringfs status --check -m "$(mnt n2)"
	[[ $output == *replicas_diverged*n1*differ* ]]
	grep -q degraded "$(mnt n2)/status/index.html"
	can_claim n1 more

	repair=$(remedy n2 replicas_diverged 'ringfs repair' DIR=n1/state)
	stop_node n1
	can_claim n2 meanwhile
	ON='on 1' run_as_admin n1 "$repair"
	: >"$(log_of n1)"
	back 1
	are_equal n1 n2 n3
	run -1 grep 'the state of n1 differs' "$(log_of n1)"
}

@test "holes 41: of two nodes that differ, recover-quorum keeps the chosen state" {
	diverged_cluster 2
	wait_for 20 reports n2 "the states of n., n. differ"
	recover=$(remedy n2 replicas_diverged 'ringfs recover-quorum' DIR=n2/state)
	stop_node n1
	stop_node n2
	run -1 run_as_admin n2 "$recover"
	[[ $output =~ 'run it with '(--[a-z-]*) ]]
	run_as_admin n2 "$recover ${BASH_REMATCH[1]}"
	back 2
	on 1 "$RINGFS_BIN" repair --state "$PWD/n1/state"
	back 1
	are_equal n1 n2
}

@test "holes 45: a rollback keeps the committed changes of the voters" {
	local id
	roll_back_demotion "$RINGFS_BIN" "$RINGFS_BIN"
	for id in n1 n2 n3 n4; do wait_for 10 voters $id 5; done
	run -1 grep 'state.* differ' "$(log_of n1)"
}

@test "holes 41: a node with outdated voters is named, and the advice repairs it" {
	local i id note
	cluster 3
	claim_noted n1 k

	# n2 gets a snapshot, so its log has no change of the voters.
	stop_node n2
	can_claim n1 large
	printf -v note '%65000s' ''
	for ((i = 0; i < 160; i++)); do echo "$note" >"$(mnt n1)/owned/large"; done
	back 2
	grep 'received the state' "$(log_of n2)"
	stop_node n2
	run -1 grep 'state.* differ' "$(log_of n1)"
	"$TOOLS/lose_voter" n2/state
	back 2
	voters n2 2
	for id in n1 n2 n3; do
		wait_for 20 reports $id "the state of n2 differs.*'ringfs repair'"
		has_condition $id replicas_diverged
	done

	stop_node n2
	on 2 "$RINGFS_BIN" repair --state "$PWD/n2/state"
	back 2
	for id in n1 n2 n3; do wait_for 30 voters $id 3; done
	are_equal n1 n2 n3
}
