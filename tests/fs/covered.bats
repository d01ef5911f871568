#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A daemon is stopped or upgraded while another filesystem is at its mount point, a/mnt.
# Its ring can still be reached through the bind mount box.

load ../helper
load ../lib/persistent

local_setup() {
	need fuse root
	cd "$BATS_TEST_TMPDIR" || return
	start_node a
	mkdir box
	mount --bind --make-private a/mnt box
}

cover() {
	mount -t tmpfs none a/mnt
	: >a/mnt/foreign
}

# Unlike SIGTERM, this makes the daemon unmount.
interrupt() {
	kill -INT "$(pid_of a)"
	exits_with 0 "$(pid_of a)"
	rm a.pid
}

@test "a stopping daemon leaves a filesystem that covers its mount, and can start again" {
	cover
	interrupt
	[ -e a/mnt/foreign ]
	umount a/mnt
	start_node a
	interrupt
	run ! is_mounted "$PWD/a/mnt"
}

@test "an upgraded daemon leaves a filesystem that has replaced its mount" {
	umount -l a/mnt
	cover
	ringfs upgrade -m box
	interrupt
	[ -e a/mnt/foreign ]
}

@test "no_events ends when the mount point is uncovered after an upgrade" {
	cover
	ringfs upgrade -m box
	grep -q ^no_events box/status/health
	umount -l a/mnt
	wait_for 20 eval '! grep -q ^no_events box/status/health'
	interrupt
	run ! is_mounted "$PWD/a/mnt"
}
