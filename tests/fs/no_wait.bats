#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A daemon that waits for its cluster, with and without --no-wait.

load ../helper
load ../gossip/members

# Two stopped voters with one job.
stopped_pair() {
	one_node
	join_node b a
	wait_for 10 grep -x 'voters 2' a/mnt/status/quorum
	ringfs submit --queue q job
	A=$(address a) B=$(address b)
	stop_nodes
}

unmounted_pair() {
	stopped_pair
	detach_kept_mounts
}

is_waiting() { # ID
	wait_for 10 grep -x joining "$1/mnt/status/state"
}

status_says() { # TEXT
	ringfs status 2>&1 | grep "$1"
}

@test "--no-wait shows no empty queue before the quorum, and then serves on the same mount" {
	unmounted_pair
	BIND=$A launch_node a --no-wait
	is_waiting a
	device=$(stat -c %d "$M")
	run -75 ringfs status
	says 'state joining'
	run -2 ringfs status --check
	for command in "ls $M" "ls $M/queues/q/keys" "stat $M/keys/k" "touch $M/keys/k"; do
		run ! $command
		says 'Resource temporarily unavailable'
	done
	for command in queues members 'list --queue q' 'submit k' 'work --queue q --once -- true'; do
		run -75 ringfs $command
	done
	run -124 ringfs wait --queue q --timeout 1
	spawn "$RINGFS_BIN" wait --queue missing 2>wait.err
	wait_for 10 grep 'trying again' wait.err
	exec {old}<"$M/status/state"
	BIND=$B start_node b {old}<&-
	started a
	[ "$(cat <&$old)" = joining ]
	wait_for 10 grep 'there is no such queue' wait.err
	ringfs upgrade
	exec {old}<&-
	[ "$(stat -c %d "$M")" = "$device" ]
	[ -e "$M/queues/q/keys/job" ]
}

@test "--no-wait lets an empty node start before its cluster, and keeps its persistent mount" {
	one_node
	A=$(address a)
	stop_node a
	launch_node b --no-wait --join "$A" --key-file a/state/key
	is_waiting b
	grep -F "$A" b/mnt/status/reason
	BIND=$A start_node a
	started b
	# A thread that hangs in a dead disk must not keep the mount's callers waiting.
	thread=$(grep -lx ringfs-log "/proc/$(pid_of b)"/task/*/comm)
	[ -z "$(find "${thread%comm}fd" -lname /dev/fuse)" ]
	stop_node b
	start_node b --no-wait --key-file a/state/key
	grep 'adopted the mount' "$(log_of b)"
	ringfs umount b/mnt
}

@test "umount and SIGTERM remove a mount that is waiting for its cluster, and so does SIGKILL with persistent=no" {
	unmounted_pair
	ringfs mount --no-wait --name a --state a/state --bind "$A" "$M"
	run -78 ringfs mount --state other --bind 127.0.0.1:0 "$M"
	ringfs umount "$M"
	launch_node a --no-wait
	is_waiting a
	stop_node a
	run ! is_mounted "$M"
	launch_node a --no-wait -o persistent=no
	is_waiting a
	kill_node a
	wait_for 10 status_says 'no ringfs is mounted'
}

@test "a node that is rejected after --no-wait has returned keeps its mount, and says why" {
	one_node
	A=$(address a)
	stop_node a
	mkdir -p b/mnt
	args=(--no-wait --join "$A" --key-file a/state/key)
	ringfs mount "${args[@]}" --name b --state b/state --bind 127.0.0.1:0 --vnodes 16 b/mnt
	launch_node c "${args[@]}" --vnodes 16
	is_waiting c
	BIND=$A start_node a
	wait_for 20 grep -x failed b/mnt/status/state
	run -69 ringfs status -m b/mnt
	[ "${lines[0]}" = down ]
	says 'vnodes'
	run -2 ringfs status --check -m b/mnt
	run -69 ringfs members -m b/mnt
	run ! ringfs claim -m b/mnt job
	says 'the start has failed'
	run ! touch b/mnt/job
	says 'Input/output error'
	ringfs umount b/mnt
	start_node b "${args[@]}"
	# In the foreground, the exit status reports the failure.
	wait_for 20 gone "$(pid_of c)"
	rm c.pid
}

@test "a rejected node reports the reason through its persistent mount, and umount stops it" {
	one_node
	join_node b a --client
	A=$(address a)
	stop_nodes
	ringfs mount --no-wait --join "$A" --key-file a/state/key \
		--name c --state state --bind 127.0.0.1:0 --vnodes 16 b/mnt
	pid=$(<state/lock)
	BIND=$A start_node a
	RINGFS=b/mnt wait_for 20 status_says 'the start has failed.*vnodes'
	ringfs umount b/mnt
	wait_for 10 gone "$pid"
}

@test "status is not ok while a voter is missing after a full stop" {
	one_node
	for id in b c; do join_node $id a; done
	for id in a b; do wait_for 10 grep -x 'tolerates 1' $id/mnt/status/quorum; done
	A=$(address a) B=$(address b)
	unmount_nodes
	BIND=$A launch_node a --no-wait
	BIND=$B start_node b
	started a
	run ! ringfs status
	says 'tolerates 0'
}

@test "without --no-wait, status distinguishes a waiting daemon from a dead one" {
	stopped_pair
	status_says 'the daemon is dead'
	launch_node a
	wait_for 10 status_says 'the daemon is still starting: .'
	run -69 ringfs list
	says 'the daemon is still starting: '
	run -124 ringfs wait --queue q --timeout 1
	detach_now "$M"
	status_says 'the daemon is still starting: .'
}

@test "status names a different secret key as the reason for waiting" {
	unmounted_pair
	rm b/state/key
	ringfs keygen b/state/key
	BIND=$A launch_node a --no-wait
	is_waiting a
	run ! status_says 'secret key'
	BIND=$B launch_node b --no-wait
	wait_for 20 grep "$A have different secret keys.*restart" b/mnt/status/reason
}

check_says() { # TEXT
	ringfs status --check 2>/dev/null | grep "^RINGFS CRITICAL: .*$1"
}

@test "status --check says on standard output why a daemon does not serve" {
	stopped_pair
	check_says 'the daemon is dead'
	BIND=$A launch_node a
	wait_for 20 check_says 'the daemon is still starting: .'
	rm b/state/key
	ringfs keygen b/state/key
	BIND=$B launch_node b
	RINGFS=$PWD/b/mnt wait_for 20 check_says 'different secret keys'
	detach_now "$M"
}

script_waits_for_quorum() { # unmounted_pair | stopped_pair
	need inotifywait getfattr pgrep
	$1
	BIND=$A launch_node a --no-wait
	[ "$1" = stopped_pair ] || is_waiting a
	spawn "$ROOT/man/examples/recover.sh" "$M/queues/q" touch
	local script=$!
	wait_for 10 pgrep -P $script -x sleep
	BIND=$B start_node b
	started a
	wait_for 10 test -e job
	kill $script
	wait $script
	run -69 "$ROOT/man/examples/recover.sh" "$M/queues/missing" true
}

@test "recover.sh waits for the quorum after --no-wait" {
	script_waits_for_quorum unmounted_pair
}

@test "recover.sh waits for the quorum after --no-wait on the mount of an earlier daemon" {
	script_waits_for_quorum stopped_pair
}
