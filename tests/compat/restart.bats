#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Commands that survive a restart, with a worker or a daemon of a release.

load ../helper
load ../lib/batch
load ../cli/work/restart

setup_file() {
	OLD=$("$ROOT/tests/compat/release.bash" "${RELEASE:-latest}")
	export OLD
}

# bats test_tags=compat-short
@test "a key does not run twice at once if a worker of the old release cannot see the new mount" {
	check_unseen_mount "$OLD"
}

# bats test_tags=compat-short
@test "a worker of the old release retakes its key, and a second worker does not take it" {
	check_second_worker "$OLD"
}
