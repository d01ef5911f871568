#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The verbs of this program that wait and retry, with a daemon of release 1.1.0.

load ../helper
load ../lib/batch

setup_file() {
	OLD=$("$ROOT/tests/compat/release.bash" 1.1.0)
	export OLD
}

@test "with a daemon of 1.1.0, retry and wait work, and wait reports no success without proof" {
	RINGFS_BIN=$OLD batch_node
	ringfs submit -Q q a/1 a/2
	ringfs cancel -Q q --all
	ringfs retry -Q q
	counts q waiting 2
	start all wait -Q q
	wait_for 10 watches all
	ringfs work -Q q --once -- true
	ends all 0
	run -69 ringfs list -Q q
	[[ $output == *'older release'* ]]

	ringfs submit -Q q k
	start one wait -Q q k
	wait_for 10 is_idle one
	kill -STOP "${PID[one]}"
	crash_node a
	RINGFS_BIN=$OLD batch_node
	rm "$M/queues/q/keys/k"
	kill -CONT "${PID[one]}"
	ends one 1
	grep 'may have been discarded.*older release' one.err
}
