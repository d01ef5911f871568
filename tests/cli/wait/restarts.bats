#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Subcommands that only wait outlive their daemon, but do not wait for ever without a mount.

load ../../helper
load ../../lib/batch

is_waiting() { # NAME
	grep 'waiting for it to restart' "$1.err"
}

top_has_more_lines() { # N
	(($(wc -l <top.out) > $1))
}

start_followers() {
	ringfs submit -Q q k
	echo old >"$M/events/topic"
	start tail tail -n 1 topic
	start track track -Q q k
	start top top -d 100ms -n 100000
	start wait wait -Q q
	for name in tail track top; do wait_for 10 test -s $name.out; done
	wait_for 10 has_open wait /ctl
}

check_followers() { # stop_node|crash_node [OPTION]...
	batch_node "${@:2}"
	start_followers
	"$1" a
	for name in tail track top wait; do wait_for 10 is_waiting $name; done
	run ! grep 'trying again' wait.err
	n=$(wc -l <top.out)
	start_node a "${@:2}"
	mv "$M/queues/q/recover/k" "$M/queues/q/owned/"
	wait_for 10 grep -x a track.out
	mv "$M/queues/q/owned/k" "$M/queues/q/done/"
	ends wait 0
	echo new >>"$M/events/topic"
	wait_for 10 grep -x new tail.out
	wait_for 10 top_has_more_lines "$n"
	kill "${PID[tail]}" "${PID[track]}" "${PID[top]}"
}

@test "tail, track, top and wait outlive a restart" {
	check_followers stop_node
}

@test "tail, track, top and wait outlive a crash" {
	check_followers crash_node
}

@test "tail, track, top and wait outlive a restart that makes a new mount" {
	check_followers stop_node -o persistent=no
}

@test "after umount, tail, track, top and wait exit with status 69" {
	batch_node
	RINGFS_LEAP=$PWD/leap ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		LD_PRELOAD=$TOOLS/../shim/leap.so start_followers
	stop_node a
	for name in tail track top wait; do wait_for 10 is_waiting $name; done
	ringfs umount "$M"
	ends track 69
	ends top 69
	run ! gone "${PID[tail]}"
	run ! gone "${PID[wait]}"
	touch leap
	ends tail 69
	ends wait 69
}

@test "while the mount stays, track gives up on a daemon, but tail does not" {
	batch_node
	RINGFS_LEAP=$PWD/leap ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		LD_PRELOAD=$TOOLS/../shim/leap.so start_followers
	stop_node a
	for name in tail track top wait; do wait_for 10 is_waiting $name; done
	touch leap
	for name in track top wait; do ends $name 69; done
	grep 'no daemon has become ready within 5m' track.err
	start_node a
	echo new >>"$M/events/topic"
	wait_for 10 grep -x new tail.out
	kill "${PID[tail]}"
}

@test "output -f outlives a restart, and exits without a daemon at last" {
	batch_node
	ringfs submit -Q q k
	ringfs submit -Q idle k
	start out output -f -Q q k
	RINGFS_LEAP=$PWD/leap ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		LD_PRELOAD=$TOOLS/../shim/leap.so start idle output -f -Q idle k
	for name in out idle; do wait_for 10 in_poll "${PID[$name]}"; done
	stop_node a
	for name in out idle; do wait_for 10 is_waiting $name; done
	touch leap
	ends idle 69
	start_node a
	ringfs work -Q q --once -- echo text
	ends out 0
	[ "$(<out.out)" = 'text k' ]
}

@test "wait -Q that begins without a daemon waits for the next one" {
	batch_node
	ringfs submit -Q q k
	ringfs work -Q q --once -- true
	stop_node a
	start good wait -Q q
	start missing wait -Q none
	for name in good missing; do wait_for 10 is_waiting $name; done
	start_node a
	ends good 0
	ends missing 1
	grep 'no such queue' missing.err
}

@test "once, lead, track and output -f wait briefly if they begin without a daemon" {
	batch_node
	ringfs submit -Q q k
	ringfs work -Q q --once -- echo text
	stop_node a
	run -69 ringfs once --no-wait k -- true
	run -69 ringfs lead --no-wait web -- true
	run -69 ringfs output -Q q k
	run -69 ringfs once k -- true
	start once once -Q cron k -- true
	start lead lead web -- true
	start track track k
	start output output -f -Q q k
	for name in once lead track output; do wait_for 10 in_poll "${PID[$name]}"; done
	start_node a
	for name in once lead output; do ends $name 0; done
	wait_for 10 grep -x a track.out
	kill "${PID[track]}"
}
