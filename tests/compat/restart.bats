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

@test "short: a key does not run twice at once if a worker of the old release cannot see the new mount" {
	check_unseen_mount "$OLD"
}

@test "short: a worker of the old release retakes its key, and a second worker does not take it" {
	check_second_worker "$OLD"
}

@test "with a daemon of 1.3.0, a stalled worker's command ends before its key runs again" {
	OLD=$("$ROOT/tests/compat/release.bash" 1.3.0)
	RINGFS_BIN=$OLD batch_node --restart-grace 5m
	ringfs submit k
	start w work -- sh -c "trap '' TERM; exec 9>lock; flock 9; $HOLD"
	wait_for 10 ran 1
	kill -STOP "$(<ran)"
	RINGFS_BIN=$OLD restart a
	start b work -- sh -c 'flock -n lock true; echo $? >second'
	wait_for 20 test -s second
	[ "$(<second)" = 0 ]
	kill -CONT "$(<ran)"
	kill -QUIT "${PID[w]}" "${PID[b]}"
	wait_for 10 gone "${PID[w]}"
	wait_for 10 gone "${PID[b]}"
}
