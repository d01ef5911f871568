#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Work beside nodes that stay broken, in virtual time (tests/sim/queue/live.c).
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

setup() {
	await_countdown
	export TMPDIR=$BATS_TEST_TMPDIR
	[ ! -w /dev/shm ] || unset TMPDIR
}

live() { # ARG...
	spawn "$SIM" nodes --live "$@"
	wait $!
}

# bats test_tags=check
@test "holes 37, 38: work goes on while a minority stays broken" {
	for fault in hang full cut crash; do
		run -0 live --lasting $fault "1-${SEEDS:-2}"
		grep -q "^# claims any.* $fault" <<<"$output"
		grep -q "^# claims owner.* $fault" <<<"$output"
	done
}

@test "keys are not parked between several nodes that keep crashing" {
	run -0 live --lasting crash 4
	run -0 live --lasting crash 13
	run -0 live --lasting rare-crash 18
}

@test "keys survive a ring owner that crashes rarely and restarts at once" {
	run -0 live --lasting rare-crash 4
	run -0 live --lasting rare-crash 21
}

@test "planted: the simulator detects a node that keeps its lease while its disk hangs" {
	run -1 live --lasting hang --break lagging 1-10
	grep -qE 'does not (finish|run)' <<<"$output"
}

@test "planted: the simulator detects a handover that does not reset a key's failures" {
	run -0 live --lasting rare-crash 4
	run -1 live --lasting rare-crash --break unforgiven 4
	grep -qE 'endless key .* top level (is parked|does not run)' <<<"$output"
}
