#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A change of the voters is rolled back in a cluster of this program and the release.
# The teardown fails if any node has reported a diverged state.

load ../helper
load ../hosts
load ../cluster
load ../lib/rollback
load compat

@test "holes 45: a rollback under a leader of the old release keeps the committed voters" {
	local id
	roll_back_demotion "$NEW" "$OLD"
	for id in n1 n2 n3 n4; do wait_for 10 voters $id 5; done
}
