#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The commands of release 1.0.0 and of this program each work with the daemon of the other.

RELEASE=1.0.0

load ../helper
load ../hosts
load ../cluster
load compat

commands_work() { # COMMAND DAEMON
	alone "$2"
	local RINGFS_BIN=$1
	ringfs claim a
	run -1 ringfs claim a
	[[ $output == *"held by n1"* ]]
	ringfs submit --note text b
	run -0 ringfs work --once --keep -- sh -c cat
	[[ $output == text* ]]
	run -0 ringfs once c -- echo ran
	[ "$output" = ran ]
	run -0 ringfs lead d -- echo led
	[[ $output == *led* ]]
	ringfs finish a
	ringfs status
	ringfs members

	ringfs drain
	run -75 ringfs claim e
	[[ $output == *"this node is draining"* ]]
	ringfs resume

	echo memory 1 >"$M/ctl"
	run ! ringfs claim - < <(seq 5000)
	[[ $output == *"keys take "*" of 1 MiB"* ]]
}

@test "the client of 1.0.0 works with the current daemon, and reports the reasons for refusals" {
	commands_work "$OLD" "$NEW"
}

@test "the current client works with the daemon of 1.0.0, and reports the reasons for refusals" {
	commands_work "$NEW" "$OLD"
}
