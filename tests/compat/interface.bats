#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What programs of users see of release 1.0.0 is still there, and the command of
# each release works with the daemon of the other.

RELEASE=1.0.0

load ../helper
load ../hosts
load ../cluster
load compat

@test "no subcommand, option, abbreviation, path, attribute, field or metric was removed" {
	local kind
	need getfattr
	inventory_of "$OLD" >old
	inventory_of "$NEW" >new
	for kind in verb option path attribute field json metric column; do
		(($(grep -c "^$kind " old) >= 8)) || fail "too few lines: $kind"
	done
	grep -qx 'option work --onl --only' old
	run -0 comm -23 old new
	[ -z "$output" ] || fail "gone: $output"
}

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

# Print all that users have stored, but not what a restart changes.
contents() {
	(
		cd "$M" || exit
		grep -r '' keys/held keys/offered parked 'done' model events | sort
		find keys -type f | sort | cksum
		getfattr -m 'ring\.(id|attempts|error|claimed|ttl)$' -d keys/held \
			parked/* done/* leaders/*
		grep -E '^(memory_mib|vnodes|keep_s) ' status/limits
	)
}

state_opens_whole() { # PROGRAM: that writes it
	need getfattr
	alone "$1" --vnodes 64 --keep 3d
	touch "$M"/keys/{held,parked,done} "$M/leaders/election"
	setfattr -n user.ring.ttl -v 7 "$M/leaders/election"
	echo checkpoint | tee "$M"/owned/{held,parked,done}
	echo memory 999 >"$M/ctl"
	fill_store n1
	mv "$M/owned/parked" "$M/parked/"
	mv "$M/owned/done" "$M/done/"
	echo note >"$M/submit/offered"
	echo 300 >"$M/model/limit"
	echo build-7 >>"$M/events/deploy"
	contents >before
	stop_node n1

	alone "$NEW"
	contents | diff before -
	wait_for 20 has_level n1 "$NEW_LEVEL"
	crash_node n1
	alone "$NEW"
	contents | diff before -
}

@test "a state of 1.0.0 with a store and a log opens with all its contents" {
	state_opens_whole "$OLD"
}

@test "a state of feature level 2 with a store and a log opens with all its contents" {
	state_opens_whole "$("$ROOT/tests/compat/release.bash" level-2)"
}
