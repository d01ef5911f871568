#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The policy `heartbeat`. Which time counts is tested in virtual time, in
# tests/unit/keys/abandoned_test.c.
# shellcheck disable=SC2016
load ../helper
load ../lib/take

local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	make_roots
}

set_policy() { # NAME=VALUE...
	ringfs queue / "$@"
	ringfs queue q "$@"
}

expires() { # ROOT KEY
	wait_for 20 has_failures "$1" "$2" 1
	[[ $(attribute "$1" "$2" error) == *heartbeat* ]]
	[ "$(attribute "$1" "$2" cause)" = timeout ]
	[ ! -e "$1/owned/$2" ]
}

# When a new claim has expired, the time of all earlier attempts has passed, too.
let_time_pass() {
	touch "$M/keys/marker"
	expires "$M" marker
}

@test "attempts from take, next, flock, mv and touch expire" {
	set_policy heartbeat=300ms backoff=1h
	for root in "${ROOTS[@]}"; do
		submit "$root" taken
		exec 7<>"$root/take"
		read -r path <&7
		submit "$root" locked moved
		wait_for 10 test -e "$root/recover/moved"
		exec 8<"$root/recover/locked"
		flock 8
		mv "$root/recover/moved" "$root/owned/"
		: >"$root/keys/claimed"
		for key in taken locked moved claimed; do expires "$root" "$key"; done
		run ! touch "$root/$path"
		exec 7<&- 8<&-
	done
	submit "$M/queues/q" opened
	expires "$M/queues/q" opened <>"$M/queues/q/next"
	has_failures "$M" taken 1 # The close was no second failure.
}

@test "a write, a touch and an explicit time are heartbeats" {
	set_policy heartbeat=10s backoff=1h
	touch "$M"/keys/{written,touched,dated,path,silent}
	path=$(attribute "$M" path path)
	beat() {
		echo note >"$M/owned/written"
		touch -c "$M/owned/touched"
		touch -c -d @1 "$M/owned/dated" "$M/$path"
		has_failures "$M" silent 1
	}
	wait_for 20 beat
	[ "$(cd "$M/owned" && echo *)" = 'dated path touched written' ]
}

@test "the keys of work and once do not expire" {
	set_policy heartbeat=300ms backoff=1h
	local hold=(sh -c 'touch "$0.runs"; until [ -e go ]; do sleep 0.1; done') pids=()
	start() { # KEY ARGUMENT...
		spawn "$RINGFS_BIN" "${@:2}" -- "${hold[@]}" "$1"
		pids+=($!)
		wait_for 20 test -e "$1.runs"
	}
	ringfs submit listed
	start listed work --once --only listed
	ringfs submit session
	start session work --once
	ringfs submit -Q q job
	start job work --once -Q q
	start single once single
	let_time_pass
	[ "$(cd "$M" && echo owned/* queues/q/owned/*)" = \
		'owned/listed owned/session owned/single queues/q/owned/job' ]
	rm "$M/keys/marker"
	touch go
	for pid in "${pids[@]}"; do wait "$pid"; done
}

@test "a key that is taken with a shared and then an exclusive lock does not expire" {
	need python3
	set_policy heartbeat=300ms backoff=1h
	submit "$M" k
	wait_for 10 test -e "$M/recover/k"
	exec 8<"$M/recover/k"
	python3 -c 'from fcntl import *; flock(8, LOCK_SH); flock(8, LOCK_EX)'
	let_time_pass
	[ -e "$M/owned/k" ]
	has_failures "$M" k 0
	exec 8<&-
}

@test "a key that is only reserved by a poll does not fail" {
	set_policy heartbeat=300ms backoff=1h
	submit "$M" k
	exec 7<>"$M/take"
	wait_for 10 is_readable <&7
	let_time_pass
	has_failures "$M" k 0
	read -r path <&7
	expires "$M" k
	exec 7<&-
}

@test "across an upgrade, older claims stay, newer ones expire, and a cancelled key is parked" {
	touch "$M/keys/older"
	set_policy heartbeat=10s backoff=1h
	touch "$M/keys/newer" "$M"/queues/q/keys/{newer,cancelled}
	echo cancel cancelled >"$M/queues/q/ctl"
	ringfs upgrade
	for root in "${ROOTS[@]}"; do expires "$root" newer; done
	wait_for 20 test -e "$M/queues/q/parked/cancelled"
	[ "$(attribute "$M/queues/q" cancelled cause)" = cancelled ]
	[ -e "$M/owned/older" ]
}

@test "a key with a start time is postponed by a missed heartbeat, as by the timeout of work" {
	local q=$M/queues/q
	set_policy heartbeat=10s timeout=10s
	touch "$q/keys/silent"
	setfattr -n user.ring.at -v +1h "$q/owned/silent"
	submit "$q" slow
	spawn "$RINGFS_BIN" work -Q q -- sh -c 'setfattr -n user.ring.at -v +1h "$RINGFS_NOTE"; exec sleep 600'
	for key in silent slow; do
		wait_for 20 eval 'attribute "$q" $key history | grep -q postponed'
		has_failures "$q" $key 0
	done
	kill $!
	exits_with 0 $!
}
