#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Subcommands whose mount disappears while they run: a path that is missing for
# that reason says nothing about a queue or a key.

load ../../helper

local_setup() {
	need fuse root
	VIEW=$BATS_TEST_TMPDIR/view
	mkdir "$VIEW"
}

local_teardown() {
	! is_mounted "$VIEW" || umount -l "$VIEW"
}

# Run the subcommand again and again, and detach its mount one step later each
# time, until it ends before that. It must give the right answer, say that the
# mount is gone, or wait for it until the timeout.
at_each_step() { # STATUS SUBCOMMAND...
	local right=$1 step
	shift
	for ((step = 1; ; step++)); do
		mount --bind "$M" "$VIEW"
		run env RINGFS_TEST="$BATS_TEST_TMPDIR" RINGFS="$VIEW" RINGFS_UNPLUG=$step \
			ASAN_OPTIONS="$ASAN_OPTIONS:verify_asan_link_order=0" \
			LD_PRELOAD="$TOOLS/../shim/unplug.so" "$RINGFS_BIN" "$@"
		! is_mounted "$VIEW" || break
		[[ $status == @($right|69|124) && $output != *"No such file"* ]] ||
			fail "$*, step $step: status $status: $output"
	done
	umount "$VIEW"
	((status == right && step > 2)) || fail "$*: status $status after $step steps: $output"
}

@test "no subcommand mistakes an unmounted filesystem for a missing queue or key" {
	one_node
	ringfs submit -Q q k
	ringfs work -Q q --once --output -- echo text
	at_each_step 0 wait -Q q --timeout 1 k
	at_each_step 0 show -Q q k
	at_each_step 0 queue q
	at_each_step 0 list -Q q
	at_each_step 0 lead --timeout 1 name -- true
	at_each_step 0 output -Q q k
	at_each_step 1 show -Q none k
}
