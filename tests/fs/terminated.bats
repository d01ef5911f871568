#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Termination signals for the daemon and its holder leave a mount that is held, or none.

load ../helper
load ../lib/persistent

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

is_removed() {
	! is_mounted "$M"
}

is_held() {
	is_mounted "$M" && df "$M"
}

has_ended() { # PID
	wait_for 20 gone "$1"
}

@test "SIGTERM for the daemon and the holder together removes the mount" {
	one_node
	kill "$(pid_of a)" "$(holder_pid)"
	stop_node a
	wait_for 10 has_no_holder
	is_removed
}

@test "a holder without a daemon removes the mount at each termination signal" {
	for signal in TERM INT HUP; do
		ON='env --default-signal' one_node
		stop_node a
		is_held
		holder=$(holder_pid)
		kill -$signal "$holder"
		has_ended "$holder"
		is_removed
	done
}

@test "a holder that has inherited an ignored SIGHUP goes on" {
	export RINGFS_HOLDER=$PWD/holder
	# shellcheck disable=SC2016
	spawn bash -c 'trap "" HUP; exec -a ringfs-holder "$0"' "$RINGFS_BIN"
	holder=$!
	wait_for 10 grep -qx ringfs-holder "/proc/$holder/comm"
	one_node
	stop_node a
	deliver HUP "$holder"
	is_held
	kill "$holder"
	exits_with 0 "$holder"
	is_removed
}

@test "a holder that handles its signal after the daemon has exited removes the mount" {
	one_node
	holder=$(holder_pid)
	kill -STOP "$holder"
	kill "$holder"
	stop_node a
	kill -CONT "$holder"
	has_ended "$holder"
	is_removed
}

@test "a daemon that stops starts no other holder, and removes the mount" {
	one_node
	offer k
	exec 5<"$M/recover/k"
	flock 5
	kill "$(pid_of a)"
	wait_for 10 grep -x stopping "$M/status/state"
	holder=$(holder_pid)
	kill "$holder"
	has_ended "$holder"
	has_ended "$(pid_of a)"
	exec 5<&-
	stop_node a
	is_removed
	has_no_holder
}

@test "SIGTERM for the holder alone leaves the mount to its daemon and the next holder" {
	one_node
	holder=$(holder_pid)
	exec 5<"$M/status/state"
	kill "$holder"
	has_ended "$holder"
	wait_for 10 has_holder_but "$holder"
	[ "$(cat <&5)" = ready ]
	exec 5<&-
	stop_node a
	is_held
}

@test "a filesystem below the mount stays" {
	need root
	mkdir -p a/mnt
	mount -t tmpfs none a/mnt
	one_node
	kill "$(pid_of a)" "$(holder_pid)"
	stop_node a
	wait_for 10 has_no_holder
	[ "$(stat -fc %T "$M")" = tmpfs ]
	umount "$M"
}
