#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The file `take` on a persistent mount.

load ../helper
load ../lib/persistent
load ../lib/take

local_setup() {
	need fuse getfattr busybox
	cd "$BATS_TEST_TMPDIR" || return
}

@test "a killed daemon ends reads, polls and attempts, despite a restart grace" {
	local i blocked=() polling=()
	one_node --restart-grace 600000
	make_roots
	for i in 0 1; do
		submit "${ROOTS[i]}" k
		start_reader "${ROOTS[i]}" "old$i"
		wait_for 10 has_read "old$i" k
		block_reader "${ROOTS[i]}" "blocked$i"
		blocked+=("$READER")
		spawn busybox sh -c "read -r job <>'${ROOTS[i]}/take'"
		polling+=($!)
		wait_for 10 in_poll $!
	done
	kill_node a
	for i in 0 1; do
		exits_with 1 "${blocked[i]}"
		exits_with 1 "${polling[i]}"
		[ ! -e "${ROOTS[i]}/take" ]
	done
	start_node a --restart-grace 600000
	for i in 0 1; do
		start_reader "${ROOTS[i]}" "new$i"
		wait_for 30 has_read "new$i" k
		[ ! -e "${ROOTS[i]}/$(<"old$i")" ]
		end_process "$READER"
	done
}
