#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A voter of the release stops storing the log, under a leader of this program.

load ../helper
load ../hosts
load ../cluster
load compat

local_teardown() {
	rm -f "$BATS_TEST_TMPDIR/disk"
	cd /
}

# n1 is of the release, and has a disk that the test controls. n2 or n3 leads.
mixed_voters() {
	hosts 4
	install_on n1 "$OLD"
	RINGFS_DISK=$PWD/disk LD_PRELOAD=$TOOLS/../shim/disk.so as n1 member 1
	member 2
	member 3
	wait_for 20 voters n2 3
	kill -STOP "$(pid_of n1)"
	wait_for 20 grep -q '^n[23]' "$(mnt n2)/status/leader"
	kill -CONT "$(pid_of n1)"
	wait_for 20 is n1 ready
	wait_for 20 is_ok n2
}

is_stalled() { # ID: as this node knows
	[ "$(fact "$1" n1 stalled)" != "" ]
}

is_replaced() {
	[ "$(fact n2 n4 role)" = voter ] && [ "$(fact n2 n1 role)" != voter ]
}

@test "a voter of the old release whose fsync hangs is reported, and replaced" {
	mixed_voters
	echo stuck >disk
	can_claim n2 first
	for id in n2 n3; do wait_for 30 is_stalled $id; done
	member 4
	wait_for 30 is_replaced
	has_level n2 "$OLD_LEVEL"
	rm disk
	wait_for 30 agree n1 n2 n3 n4
}

@test "a standby of the old release replaces a voter whose disk has failed" {
	mixed_voters
	install_on n4 "$OLD"
	as n4 member 4
	echo error EIO >disk
	can_claim n2 first
	wait_for 60 is_replaced
	crash_node n1
	stop_node n3
	can_claim n4 second
}

@test "status reports health conditions for a daemon of the old release" {
	cluster_of "$OLD" "$OLD" "$OLD"
	wait_for 20 is_healed n1 n2 n3
	crash_node n3
	wait_for 20 has_condition n1 member_down
	run -1 ringfs status --check -m "$(mnt n1)"
	ACCEPTED='member_down no_failover' wait_for 20 is_healed n1
	as n3 back 3
	wait_for 20 is_healed n1 n2 n3
}

# bats test_tags=compat-short
@test "status does not call a daemon healthy that reports no conditions" {
	need perl
	perl -0777 -pe 's/conditions(?=["\0])/conditionz/g' "$OLD" | install /dev/stdin mute
	alone mute
	run -71 --separate-stderr ringfs status
	[ -z "$output" ]
	run -2 ringfs status --check
}
