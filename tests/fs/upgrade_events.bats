#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Watchers get one event for each change during `ringfs upgrade`, and none for other names.

load ../helper
load ../hosts
load ../cluster
load ../lib/upgrade

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	cluster_to_upgrade "$RINGFS_BIN"
}

local_teardown() {
	cd /
}

@test "a failed key that ends during an upgrade raises DELETE, and one that stays raises nothing" {
	offer_failed ends stays last
	watch n1 recover
	during_upgrade ringfs cancel -m "$(mnt n2)" ends
	ringfs cancel -m "$(mnt n2)" last
	wait_for 10 heard n1 'recover DELETE last' 1
	run -0 name_events
	output_is <<<'DELETE ends DELETE last'
}

@test "jobs that are submitted or taken during an upgrade raise events in their queue" {
	check_queue_events
}

join_through_n2() {
	launch_again 4 --client --join "$(addr 2)"
	started n4
	wait_for 20 sees n3 n4 alive
}

@test "a member that joins during an upgrade raises CREATE, and the others do not" {
	watch n1 peers
	during_upgrade join_through_n2
	wait_for 10 heard n1 'peers CREATE n4' 1
	run -0 name_events
	output_is <<<'CREATE n4'
}
