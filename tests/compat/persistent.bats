#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Persistent mounts that a release has made.

load ../helper
load ../lib/persistent

local_setup() {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR" || return
}

mount_with() { # RELEASE
	OLD=$("$ROOT/tests/compat/release.bash" "$1")
	NEW=$RINGFS_BIN RINGFS_BIN=$PWD/ringfs
	install "$OLD" ringfs
	one_node --persistent
	watch_dirs owned
	holder=$(holder_pid)
}

check_early_delete() {
	touch "$M/keys/k"
	kill_node a
	wait_for 10 has_seen 'owned/ DELETE k'
}

check_new_holder() {
	wait_for 10 has_holder_but "$holder"
	check_early_delete
}

adopt_and_give_back() { # CHECK
	# A stopped member of the release keeps the feature level from rising.
	join_node b a --client
	stop_node b
	kill_node a
	RINGFS_BIN=$NEW start_node a --persistent
	"$1"
	start_node a --persistent
	touch "$M/keys/again"
	wait_for 10 has_seen 'owned/ CREATE again'
}

@test "short: a mount of the latest release is adopted, and the release can adopt it again" {
	mount_with latest
	adopt_and_give_back check_early_delete
}

@test "a mount of 1.4.0 is adopted and gets a new holder, and 1.4.0 can adopt it again" {
	mount_with 1.4.0
	adopt_and_give_back check_new_holder
}

@test "an upgrade replaces the holder of 1.4.0, even if a restart follows at once" {
	mount_with 1.4.0
	install "$NEW" ringfs
	ringfs upgrade
	stop_node a
	start_node a --persistent
	check_new_holder
}

upgrade_to() { # PROGRAM
	install "$1" ringfs
	"$NEW" upgrade
}

sharing_is() { # 0 | 1
	grep -qx "shared_commits $1" "$M/status/limits"
}

@test "commits stay separate after an upgrade from 1.6.0, and no setting prevents going back" {
	mount_with 1.6.0
	join_node b a --client
	stop_node b
	upgrade_to "$NEW"
	wait_for 10 has_holder_but "$holder"
	sharing_is 0
	for option in '' -oshared-commits={no,yes}; do
		stop_node a
		start_node a --persistent $option
		upgrade_to "$OLD"
		upgrade_to "$NEW"
		if [[ $option == *yes ]]; then sharing_is 1; else sharing_is 0; fi
	done
	check_early_delete
}

@test "commits stay separate while a service manager keeps starting the holder of 1.6.0" {
	need python3
	OLD=$("$ROOT/tests/compat/release.bash" 1.6.0)
	export RINGFS_HOLDER=$PWD/holder
	spawn python3 -c 'if True:
		import socket, subprocess, sys
		listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
		listener.bind("holder")
		listener.listen()
		open("listening", "w")
		while True:
			subprocess.run(["ringfs-holder"], executable=sys.argv[1], stdin=listener)' "$OLD"
	wait_for 10 test -e listening
	one_node --persistent
	sharing_is 0
	stop_node a
	start_node a --persistent --shared-commits
	sharing_is 1
}

@test "a mount of 1.4.0 is not adopted in another PID namespace" {
	need root unshare
	mount_with 1.4.0
	stop_node a
	RINGFS_BIN=$NEW start_in_pid_namespace
	grep -q 'warning.*another PID' "$(log_of a)"
	kill_node a
}

@test "if 1.4.0 has adopted a mount in another PID namespace, the herald refuses to work after an upgrade" {
	need root unshare
	mount_with 1.4.0
	stop_node a
	start_in_pid_namespace
	install "$NEW" ringfs
	echo upgrade >"$M/ctl"
	wait_for 20 grep -q 'continues to serve' "$(log_of a)"
	: >"$M/keys/k"
	wait_for 10 grep -q 'does not recognize' "$(log_of a)"
	kill_node a
}
