#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A caller of `once` outlives its daemon, until its deadline.
# shellcheck disable=SC2016 # the commands expand their own variables

load ../../helper
load ../../lib/batch

# It succeeds once the file "finish" exists.
JOB='echo "$RINGFS_NODE" >>ran; [ -e finish ] || read -r _ <>never'

# Remember the node's port, so that the others find it again.
restart() { # stop_node|crash_node ID [ARG...]
	local address
	address=$(awk '/^address/ { print $2 }' "$2/mnt/peers/self")
	"$1" "$2"
	BIND=$address start_node "$2" "${@:3}"
}

stand_by() { # ID ARG...
	start "$1" once -m "$1/mnt" "${@:2}" -- sh -c "$JOB"
	wait_for 10 has_open "$1" /ctl
}

has_let_go() { # NAME: of the mount
	! has_open "$1" /ctl && ! has_open "$1" /limits
}

# The caller a waits for a key that is held by hand.
wait_for_held_key() { # [OPTION]...
	touch "$M/keys/k"
	stand_by a "$@" k
}

check_standby() { # stop_node|crash_node [OPTION]...
	three_nodes --lease 10s "${@:2}"
	stand_by a -Q q k
	wait_for 10 ran 1
	stand_by b -Q q k
	restart "$1" b "${@:2}"
	wait_for 10 has_open b /ctl
	echo >never
	ends a 0
	ends b 0
	ran 1
	[ ! -s b.err ]
}

@test "a standby of once outlives a restart in silence, and runs nothing twice" {
	check_standby stop_node
}

@test "a standby of once outlives a crash" {
	check_standby crash_node
}

@test "a standby of once outlives a restart with a grace" {
	check_standby stop_node --restart-grace 1s
}

@test "a standby of once outlives a restart that makes a new mount" {
	check_standby stop_node -o persistent=no
}

@test "a night has its run although each node is restarted while it runs the job" {
	three_nodes --lease 10s
	for id in a b c; do stand_by $id --every 366d nightly; done
	for n in 1 2 3; do
		wait_for 30 ran $n
		restart stop_node "$(tail -n 1 ran)"
	done
	wait_for 30 ran 4
	echo >never
	for id in a b c; do ends $id 0; done
	ran 4
	[ "$(getfattr --only-values -n user.ring.attempts a/mnt/done/nightly@*)" = 0 ]
}

@test "on a single node, once runs its command again after a restart and after a crash" {
	batch_node
	stand_by a k
	wait_for 10 ran 1
	restart stop_node a
	wait_for 30 ran 2
	touch finish
	restart crash_node a
	ends a 0
	ran 3
}

@test "once does not repeat a command that may have read its input, or with --no-wait" {
	batch_node
	echo input >fed.in
	start fed once fed -- sh -c "$JOB"
	start hasty once --no-wait hasty -- sh -c "$JOB"
	wait_for 10 ran 2
	stop_node a
	for name in fed hasty; do
		wait_for 10 gone "${PID[$name]}"
		status=0
		wait "${PID[$name]}" || status=$?
		[[ $status == @(69|143) ]]
	done
}

@test "the empty pipe of a cron job is no input" {
	batch_node
	declare -gA PID
	spawn bash -c 'exec < <(:); wait $!; exec "$0" once k -- sh -c "$1"' "$RINGFS_BIN" "$JOB" 2>a.err
	PID[a]=$!
	wait_for 10 ran 1
	touch finish
	restart stop_node a
	ends a 0
	ran 2
}

@test "a standby of once waits for a daemon until its deadline, however far that is" {
	batch_node
	export RINGFS_LEAP=$PWD/leap
	touch "$M/keys/k"
	for deadline in 1h 2d; do
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 LD_PRELOAD=$TOOLS/../shim/leap.so \
			start $deadline once --deadline $deadline k -- true
		wait_for 10 has_open $deadline /ctl
	done
	crash_node a
	for deadline in 1h 2d; do wait_for 10 has_let_go $deadline; done
	touch leap
	ends 1h 124
	grep 'deadline has passed' 1h.err
	start_node a
	ends 2d 0
}

@test "a standby of once without a daemon keeps no mount busy, and exits after umount" {
	batch_node
	wait_for_held_key --deadline 1d
	crash_node a
	wait_for 10 has_let_go a
	ringfs umount "$M"
	ends a 69
	grep 'unmounted' a.err
}

@test "a standby of once without a daemon exits at a signal" {
	batch_node
	wait_for_held_key
	crash_node a
	wait_for 10 has_let_go a
	kill "${PID[a]}"
	ends a 143
}
