#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A subcommand exits with status 75 if the cause of its failure passes (ringfs.1, "Exit status").

load ../../helper
load ../../hosts
load ../../cluster
load ../../lib/batch

local_setup() {
	need fuse root
	cd "$BATS_TEST_TMPDIR" || return
}

CLAIMS=('claim claimed' 'once --no-wait single -- true' 'once --no-wait --every 1d daily -- true')
ADDITIONS=('submit top' 'submit -Q q job' 'submit -Q new job' 'queue other limit=3'
	'work --once -Q third -- true' 'map true ::: item')

all_exit_with() { # STATUS COMMAND...
	local command words
	for command in "${@:2}"; do
		read -ra words <<<"$command"
		run ringfs "${words[@]}"
		((status == $1)) || fail "$command: status $status: $output"
	done
}

@test "on a full disk, each subcommand that adds something exits with 75, and succeeds later" {
	small_state a 200m
	one_node
	export RINGFS=$M
	mkdir "$M/queues/q"
	run -1 cp /dev/zero a/state/filler
	wait_for 30 grep -qx 0 "$M/status/writable"
	all_exit_with 75 "${CLAIMS[@]}" "${ADDITIONS[@]}"
	rm a/state/filler
	wait_for 30 grep -qx 1 "$M/status/writable"
	all_exit_with 0 "${CLAIMS[@]}" "${ADDITIONS[@]}"
}

@test "without a quorum, each subcommand that changes something exits with 75" {
	cluster 3
	RINGFS=$(mnt n1)
	export RINGFS
	ringfs submit -Q q waiting
	kill_node n2
	kill_node n3
	wait_for 20 shows_nothing n1
	wait_for 20 is n1 isolated
	all_exit_with 75 "${CLAIMS[@]}" "${ADDITIONS[@]}" 'queue q limit=3' 'queue --remove q' \
		'cancel -Q q waiting' 'finish --force -Q q waiting' 'retry -Q q waiting' \
		'lead service -- true'
}

@test "on a draining node, claims exit with 75, and succeed after resume" {
	one_node
	export RINGFS=$M
	ringfs drain
	all_exit_with 75 "${CLAIMS[@]}"
	ringfs resume
	all_exit_with 0 "${CLAIMS[@]}"
}
