#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Requests of n1 are queued for a busy handler on n3 while one of the two is upgraded.

load ../helper

# The program is a copy that can be replaced.
local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	REAL=$RINGFS_BIN
	RINGFS_BIN=$PWD/ringfs
	install "$REAL" ringfs
}

local_teardown() {
	touch "$BATS_TEST_TMPDIR"/{go,resume}
	cd /
}

# With such a grace, an upgrade extends the leases by 5 more seconds.
queue_requests() {
	start_node n1 --restart-grace 60s
	join_node n2 n1 --restart-grace 60s
	join_node n3 n1 --restart-grace 60s
	wait_for 20 grep -qx 'voters 3' n1/mnt/status/quorum
	wait_for 10 touch n3/mnt/keys/k
	wait_for 10 test -e n1/mnt/keys/k
	spawn "$REAL" serve -m n3/mnt job -- sh -c \
		'echo "$(cat) $RINGFS_FROM" >>runs; until [ -e go ]; do sleep 0.05; done'
	wait_for 10 bash -c 'echo first >n1/mnt/call/job/.n3'
	wait_for 10 test -s runs
	echo member >n1/mnt/call/job/.n3
	echo key >n1/mnt/call/job/k
}

has_handled_all() {
	[ "$(sort runs | xargs)" = "first n1 key n1 member n1" ]
}

# Upgrade a node to a program that does not start until the file "resume" exists.
begin_slow_upgrade() { # ID
	cat >slow <<-EOT
		#!/bin/sh
		[ "\$2" = --check ] || [ "\$2" = --options ] || {
			touch "$PWD/paused"
			until [ -e "$PWD/resume" ]; do sleep 0.05; done
		}
		exec "$REAL" "\$@"
	EOT
	chmod +x slow
	mv slow ringfs
	spawn bash -c 'until "$0" upgrade -m "$1/mnt"; do sleep 0.1; done' "$REAL" "$1"
	UPGRADE=$!
	wait_for 30 test -e paused
}

@test "queued requests wait for an upgrade in which their node is declared dead" {
	queue_requests
	begin_slow_upgrade n3
	wait_for 20 grep -q '^state dead' n1/mnt/peers/n3
	run -1 cat n1/mnt/call/job/.n3 # a new request does not wait
	[[ $output == *"No route to host" ]]
	touch resume
	wait "$UPGRADE"
	touch go
	wait_for 20 has_handled_all
}

@test "queued requests wait for a member that is slow to answer their upgraded node" {
	queue_requests
	begin_slow_upgrade n1
	kill -STOP "$(pid_of n3)"
	touch resume
	wait "$UPGRADE"
	wait_for 20 grep -q '^state dead' n1/mnt/peers/n3
	kill -CONT "$(pid_of n3)"
	touch go
	wait_for 20 has_handled_all
}
