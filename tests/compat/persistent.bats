#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Mounts that the last release of 1.x has made. It made them persistent only on request.

load ../helper
load ../lib/persistent

local_setup() {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR" || return
	OLD=$("$ROOT/tests/compat/release.bash" 1.11.0)
	NEW=$RINGFS_BIN RINGFS_BIN=$PWD/ringfs
}

mount_with_release() { # [OPTION]...
	install "$OLD" ringfs
	one_node "$@"
	watch_dirs owned
	holder=$(holder_pid)
}

upgrade_to_release() { # RELEASE LEVEL
	install "$("$ROOT/tests/compat/release.bash" "$1")" ringfs
	ringfs upgrade
	wait_for 20 jq -e ".level == $2" "$M/status/json"
}

upgrade_to_2_1_0() {
	upgrade_to_release 2.0.0 12
	upgrade_to_release 2.1.0 13
}

upgrade() {
	install "$NEW" ringfs
	ringfs upgrade
}

uses() { # OPTION 0|1
	grep -qx "$1 $2" "$M/status/limits"
}

check_new_holder() {
	wait_for 10 has_holder_but "$holder"
	touch "$M/keys/k"
	kill_node a
	wait_for 10 has_seen 'owned/ DELETE k'
	df "$M"
}

@test "a persistent mount of 1.11.0 is adopted, and gets a new holder" {
	mount_with_release --persistent
	kill_node a
	RINGFS_BIN=$NEW start_node a
	check_new_holder
}

@test "upgrades from 1.11.0 keep a persistent mount, and replace its holder" {
	mount_with_release --persistent
	upgrade_to_2_1_0
	upgrade
	uses persistent 1
	uses shared_commits 1
	check_new_holder
}

@test "after upgrades from 1.11.0, a mount without options is persistent from its next start" {
	mount_with_release
	upgrade_to_2_1_0
	upgrade
	uses persistent 0
	uses shared_commits 1
	touch "$M/keys/k"
	wait_for 10 has_seen 'owned/ CREATE k'
	upgrade
	stop_node a
	run ! is_mounted "$M"
	start_node a
	uses persistent 1
}

@test "upgrades from 1.11.0 keep shared-commits=no" {
	mount_with_release -o shared-commits=no
	upgrade_to_2_1_0
	upgrade
	uses shared_commits 0
}
