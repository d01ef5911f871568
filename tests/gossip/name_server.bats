#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A name server that hangs does not keep a daemon from ending in the usual way.

load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	start_node a
	join_node b a
	stop_node b
	ON="env LD_PRELOAD=$TOOLS/../shim/name_server.so RINGFS_ASKED=$PWD/asked
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0" join_node b a --join hangs:1
	wait_for 20 test -e asked
}

@test "while a name server hangs, an upgrade and a stop warn of no lost records" {
	rm asked
	ringfs upgrade -m b/mnt
	wait_for 20 test -e asked
	stop_node b
	run ! grep 'may not be saved' "$(log_of b)"
}

@test "while a name server hangs, leave removes the membership marker" {
	echo 127.0.0.1:1 >b/state.member
	ringfs leave -m b/mnt
	exits_with 0 "$(pid_of b)"
	rm b.pid
	[ ! -e b/state.member ]
}
