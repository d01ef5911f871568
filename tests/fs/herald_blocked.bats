#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The herald cannot write to the daemon's mount point, a/mnt, while programs use a bind
# mount, $M, as in a container.

load ../helper
load ../lib/persistent

local_setup() {
	need fuse root inotifywait
	cd "$BATS_TEST_TMPDIR" || return
	start_node a
	ringfs queue -m a/mnt q patience=none
	M=$PWD/box
	mkdir box
	mount --bind --make-private a/mnt box
	watch_dirs recover queues/q/keys
}

warns() {
	grep -q ^no_events "$M/status/health"
}

recovers_with() { # EVENT
	wait_for 20 has_seen "$1"
	wait_for 20 eval '! warns'
	[ "$(grep -cF "$1" seen)" = 1 ]
}

has_herald_but() { # PID
	local pid
	pid=$(herald_of a) && [ "$pid" != "$1" ] && awaits_event "$pid"
}

@test "events wait with a warning while the mount point is read-only, even across an upgrade" {
	run ! warns
	wait_for 10 mount -i -o remount,bind,ro a/mnt
	: >box/submit/k
	wait_for 20 warns
	ringfs upgrade -m box
	mount -i -o remount,bind,rw a/mnt
	recovers_with 'recover/ CREATE k'
}

@test "events wait with a warning while the mount point's parent is covered" {
	mkdir -p cover/state
	mount --bind a/state cover/state
	mount --rbind --make-rprivate cover a
	: >box/submit/k
	wait_for 20 warns
	umount -l a
	recovers_with 'recover/ CREATE k'
}

@test "a covered queue delays only its own events" {
	mount -t tmpfs none a/mnt/queues/q
	: >box/queues/q/submit/k
	wait_for 20 warns
	: >box/submit/other
	wait_for 20 has_seen 'recover/ CREATE other'
	umount -l a/mnt/queues/q
	recovers_with 'queues/q/keys/ CREATE k'
}

@test "the herald does not touch a file that is mounted on one of the ring" {
	touch -d @1000 foreign
	mount --bind foreign a/mnt/status/events
	cat box/status/events >/dev/null
	: >box/submit/k
	wait_for 20 warns
	[ "$(stat -c %Y foreign)" = 1000 ]
}

@test "a new herald does not touch a filesystem that covers the mount point" {
	local pid
	: >box/submit/old
	wait_for 20 has_seen 'recover/ CREATE old'
	mkdir -p cover/recover
	: >cover/recover/old
	mount --bind cover a/mnt
	for _ in 1 2; do
		pid=$(herald_of a)
		kill -KILL "$pid"
		wait_for 20 has_herald_but "$pid"
	done
	rm box/keys/old
	: >box/submit/new
	wait_for 20 grep -q 'no longer finds the mount' "$(log_of a)"
	umount -l a/mnt
	recovers_with 'recover/ CREATE new'
	[ "$(ls cover/recover)" = old ]
}
