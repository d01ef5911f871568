#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Keys that are discarded while their workers ignore the cancellation.

load ../helper
load ../lib/batch

@test "queue --remove --force parks the dependents of keys that are running or start meanwhile" {
	batch_node
	join_node b a
	ringfs submit -Q q first
	ringfs submit -Q other --after q/first heir-1
	ringfs submit -Q other --after q/ heir-of-all
	wait_for 10 test -e b/mnt/queues/q/recover/first
	start waiter wait -Q q first
	wait_for 10 watches waiter
	mkfifo hold
	spawn bash -c 'read -r _ 4<>b/mnt/queues/q/next <>hold'
	local first=$!
	wait_for 10 counts q running 1
	start remover queue q --remove --force
	wait_for 10 test -e b/mnt/queues/q/release/first
	kill -STOP "${PID[remover]}"
	run -75 ringfs submit -Q q second
	ringfs queue q closed=0
	ringfs submit -Q q second
	ringfs submit -Q other --after q/second heir-2
	exec {second}<>"$M/queues/q/next"
	kill -CONT "${PID[remover]}"
	wait_for 30 test -e "$M/queues/q/release/second"
	exec {second}>&-
	ends remover 0
	ends waiter 1
	wait_for 10 counts other parked 3
	run -0 ringfs show -Q other heir-1
	[[ $output == *'a dependency was discarded: q/first'* ]]
	echo >hold
	wait "$first"
}

@test "finish --force of a cancelled key that still runs here does not count as a success" {
	batch_node
	ringfs submit -Q q k
	ringfs submit -Q q --after k heir
	exec {held}<>"$M/queues/q/next"
	run -124 ringfs cancel -Q q --timeout 1ms k
	ringfs finish -Q q --force k
	exec {held}>&-
	[ ! -e "$M/queues/q/keys/k" ]
	wait_for 10 test -e "$M/queues/q/parked/heir"
}

@test "finish --force of a key that a worker runs does not count as a success, on any node" {
	batch_node
	join_node b a
	local node
	for node in a b; do
		ringfs submit -Q $node k
		ringfs submit -Q $node --after k heir
		start worker work -m $node/mnt -Q $node -- sh -c 'read -r _ <>never'
		start waiter wait -Q $node k
		wait_for 10 counts $node running 1
		wait_for 10 is_idle waiter
		ringfs submit -Q $node --again k
		ringfs finish -Q $node --force k
		ends waiter 1
		grep 'it was discarded' waiter.err
		[ ! -e "$M/queues/$node/keys/k" ]
		wait_for 10 test -e "$M/queues/$node/parked/heir"
		kill "${PID[worker]}"
		ends worker 0
	done
	# Whoever has claimed a key may finish it from anywhere.
	ringfs claim -m b/mnt -Q b own
	ringfs submit -Q b --after own next
	ringfs finish -Q b --force own
	wait_for 10 test -e "$M/queues/b/recover/next"
}

@test "events for a removed queue are dropped, and do not count as failures" {
	batch_node
	ringfs queue q paused=0
	ls "$M/queues/q/done"
	wait_for 10 has_announced "$M"
	kill -STOP "$(herald_of a)"
	seq 5000 | ringfs submit -Q q -
	ringfs finish -Q q --keep {1..5000}
	ringfs queue q --remove --force
	run ! has_announced "$M"
	# Only those are left that the herald has got already.
	(($(sed -n 's/^ringfs_herald_waiting //p' "$M/status/metrics.prom") < 1000))
	kill -CONT "$(herald_of a)"
	wait_for 10 has_announced "$M"
	grep -qx 'ringfs_herald_failed_total 0' "$M/status/metrics.prom"
	[ ! -e "$M/queues/q" ]
}

@test "changes to all keys of a queue raise no events if nobody has looked at its directories" {
	batch_node
	seq 2000 | ringfs submit -Q q -
	wait_for 10 has_announced "$M"
	kill -STOP "$(herald_of a)"
	ringfs cancel -Q q --all
	counts q parked 2000
	ringfs list -Q q --state parked | ringfs retry -Q q -
	counts q waiting 2000
	ringfs queue q --remove --force
	local waiting
	waiting=$(sed -n 's/^ringfs_herald_waiting //p' "$M/status/metrics.prom")
	kill -CONT "$(herald_of a)"
	((waiting < 10))
}
