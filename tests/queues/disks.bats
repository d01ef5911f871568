#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Queues in a cluster in which one node runs out of room on its disk.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

# Leave so many MiB free on the disk of a node.
leave_free() { # ID MIB
	resize_state "$1" "$(($(df -m --output=used "$1/state" | tail -1) + $2))m"
}

holds() { # ID N: so many keys of the queue q
	(($(ls "$1/mnt/queues/q/owned" | wc -l) == $2))
}

@test "a node with a full disk gives up its shards until it has space, and all nodes report that" {
	need root
	small_state b 300m
	three_nodes
	ringfs queue q spread=even
	seq 3 | ringfs submit -Q q -
	for id in a b c; do start $id work -m $id/mnt -Q q -j3 -- sh -c 'read -r _ <>never'; done
	for id in a b c; do wait_for 30 holds $id 1; done
	leave_free b 8
	wait_for 30 holds b 0
	wait_for 10 counts q running 3
	run -1 ringfs status --check
	[[ $output == *'the disk is full on b'* ]]
	wait_for 10 eval '[[ $(ringfs top) == *degraded*"full on b"*"no room for notes"* ]]'
	resize_state b 300m
	wait_for 30 holds b 1
	wait_for 10 ringfs status --check
	[ "$(jq .failed "$M/queues/q/status/json")" = 0 ]
	kill "${PID[@]}"
	wait "${PID[@]}" || true
}

@test "a node that keeps no output gets keys only while no node with room has workers" {
	need root
	small_state b 60m
	three_nodes
	wait_for 10 says 'disk_reason less than 64 MiB .* on b'
	ringfs queue q paused=1
	seq 4 | ringfs submit -Q q -
	start a work -Q q -- sh -c 'read -r _ <>never'
	start b work -m b/mnt -Q q -- sh -c 'echo "$0" >>ran'
	wait_for 10 counts q workers 2
	ringfs queue q paused=0
	counts q waiting 3
	wait_for 10 holds a 1
	kill -QUIT "${PID[a]}"
	wait_for 20 ran 4
	kill "${PID[b]}"
	wait "${PID[@]}" || true
}

@test "when the local disk fills, map leaves its items to other nodes and still prints all results" {
	need root
	small_state a 300m
	batch_node
	seq 3 >m.in
	# The outputs are too long for the log.
	start m map -Q q -j1 -k -- sh -c 'echo >>ran; until [ -e go ]; do sleep 0.05; done; printf "%600s\n" "$0"'
	wait_for 10 ran 1
	leave_free a 40
	run ringfs output -Q q 1 # a read makes the node measure its disk
	touch go
	wait_for 10 grep -q 'nearly full' m.err
	join_node b a
	start b work -m b/mnt -Q q -- printf '%600s\n'
	ends m 0
	[ "$(<m.out)" = "$(printf '%600s\n' 1 2 3)" ]
	(($(wc -l <m.err) == 1))
	kill "${PID[b]}"
	wait "${PID[b]}" || true
}
