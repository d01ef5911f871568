#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `map` repeats work only if it is really lost, and then says why.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../batch

JOB=(sh -c 'echo $1 >>ran; seq $1' sh)

@test "map waits for the output on a node that restarts, and repeats it only if the node stays down" {
	three_nodes
	ringfs map -m c/mnt -Q q -k -- "${JOB[@]}" <<<$'1000\n1' >first
	crash_node c
	sync a/mnt/status
	printf '%s\n' 1000 1 >list
	spawn "$RINGFS_BIN" map -m a/mnt -Q q -a list -- "${JOB[@]}" >second 2>err
	local map=$!
	# The short output is replicated, and is fetched after the long one.
	wait_for 30 test -s second
	join_node c a
	wait $map
	cmp second <(seq 1 && seq 1000)
	[ "$(wc -l <ran)" = 2 ]
	run ! grep 'runs again' err

	crash_node c
	ringfs map -m a/mnt -Q q -k -a list -- "${JOB[@]}" 2>err | cmp - first
	grep "'1000' had finished, but runs again: .* on c, which is down" err
	[ "$(sed 1,2d ran)" = 1000 ]
}

@test "map reports an interrupted command at once, and only once" {
	batch_node
	echo x >list
	spawn "$RINGFS_BIN" map -Q q -a list >out 2>err
	local map=$!
	spawn "$RINGFS_BIN" work -Q q -- sh -c 'touch begun; exec sleep 1000'
	local worker=$!
	wait_for 30 test -e begun
	kill -KILL $worker
	wait $worker || true
	wait_for 30 grep "'x' was interrupted on .*: its worker process died" err
	spawn "$RINGFS_BIN" work -Q q -- echo >/dev/null
	worker=$!
	wait $map
	kill $worker
	wait $worker
	[ "$(<out)" = x ]
	[ "$(grep -c interrupted err)" = 1 ]
}
