#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Names that are reused across partitions, in virtual time (tests/sim/queue/reuse.c).
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

setup() {
	await_countdown
	export TMPDIR=$BATS_TEST_TMPDIR
	[ ! -w /dev/shm ] || unset TMPDIR
}

reuse() { # ARG...
	spawn "$SIM" nodes --reuse --only cut,stop "$@"
	wait $!
}

@test "holes 35: no late operation of a producer changes a newer job of the same name" {
	run -0 reuse "1-${SEEDS:-6}"
	grep -qE ' [1-9][0-9]* withdrawn, [1-9][0-9]* late' <<<"$output"
}

@test "planted: the simulator detects a late operation that changes a newer job of the same name" {
	run -1 reuse --break unfenced 1-10
	grep -qE 'is removed before it has run|an earlier submission' <<<"$output"
}
