#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Clusters of this program and an earlier release, under faults.

load ../helper
load ../hosts
load ../cluster
load compat

# Node K dies, and is cut off later. Each time its keys go to the others.
survive_loss_of() { # K
	local id=n$1 rest
	mapfile -t rest < <(others 3 "$id")
	claim_noted "$id" "killed-$1"
	crash_node "$id"
	wait_for 20 inherited "killed-$1" "${rest[@]}"
	as "$id" back "$1"
	wait_for 20 agree n1 n2 n3

	claim_noted "$id" "cut-$1"
	split "$1" "${rest[*]#n}"
	wait_for 20 inherited "cut-$1" "${rest[@]}"
	hides "$id" owned "cut-$1"
	heal
	wait_for 20 is "$id" ready
	wait_for 20 agree n1 n2 n3
	[ "$(<"$(mnt "$id")/keys/killed-$1")" = "note of killed-$1" ]
}

# The leader is stopped until another one leads, as often as it takes.
led_by() { # PROGRAM
	local id via
	for _ in {1..20}; do
		id=$(leader n1)
		! runs "$id" "$1" || return 0
		via=$(others 3 "$id" | head -n 1)
		restart_with "${id#n}" "$BATS_TEST_TMPDIR/$id/ringfs"
		wait_for 20 agree n1 n2 n3
		can_claim "$via" "turn-$RANDOM$RANDOM"
	done
	fail "it never leads: $1"
}

# bats test_tags=compat-short
@test "a mixed cluster with an old leader survives the loss of a current node" {
	cluster_of "$OLD" "$OLD" "$NEW"
	led_by "$OLD"
	survive_loss_of 3
	has_level n3 "$OLD_LEVEL"
}

# bats test_tags=compat-short
@test "a mixed cluster with a current leader survives the loss of an old node" {
	cluster_of "$OLD" "$NEW" "$NEW"
	led_by "$NEW"
	survive_loss_of 1
	has_level n2 "$OLD_LEVEL"
}

@test "current nodes survive the loss of a leader that runs the old release" {
	cluster_of "$OLD" "$NEW" "$NEW"
	led_by "$OLD"
	survive_loss_of 1
}

@test "nodes of the old release survive the loss of a leader that runs the current one" {
	cluster_of "$OLD" "$NEW" "$NEW"
	led_by "$NEW"
	local id
	id=$(leader n1)
	restart_with $((5 - ${id#n})) "$OLD"
	[ "$(leader n1)" = "$id" ]
	survive_loss_of "${id#n}"
}

@test "the old release reads a current store, both after a downgrade and as a snapshot from the leader" {
	hosts 4
	cluster_of "$OLD" "$NEW" "$NEW"
	led_by "$NEW"
	fill_store n2
	wait_for 20 has_store n3
	trim_log "$(leader n1)" rewrite_note
	install_on n4 "$OLD"
	as n4 member 4
	wait_for 20 agree n1 n2 n3 n4
	restart_with 3 "$OLD"
	wait_for 20 agree n1 n2 n3 n4
	cmp "$(mnt n2)/keys/large-0" "$(mnt n4)/keys/large-0"
}
