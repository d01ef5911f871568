#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# If a daemon ends while a worker with its own /dev runs a command, its keys wait for the
# lease. That is so long here that no test sees it end; overlap.bats has one that does.
# shellcheck disable=SC2016 # the inner shells'

load ../../helper
load ../../lib/batch
load ../work/restart
load overlap

# A child outlives the command, with its descriptors.
COMMAND='trap "" TERM; read -r _ <>never & echo $PPID >>ran; wait'

begin_cluster() {
	need root
	three_nodes --lease 10m
	touch c/mnt/keys/claim
}

begin_job() {
	begin_cluster
	ringfs submit -m c/mnt -Q q k
	with_own_dev start w work -m c/mnt -Q q -- sh -c "$COMMAND"
	wait_for 20 ran 1
	let_mark_end
}

keys_move() {
	wait_for 20 test -e a/mnt/recover/claim -o -e b/mnt/recover/claim
}

# A commit follows the down that an obituary would cause.
keys_stay() {
	wait_for 60 grep -qE '^state +(dead|left)$' a/mnt/peers/c
	wait_for 20 touch a/mnt/keys/later
	wait_for 20 test -e b/mnt/keys/later
	[ ! -e a/mnt/recover/claim ]
	[ ! -e b/mnt/recover/claim ]
}

# The obituary stays marked for 50 ms, and changes in the next turn of the loop.
let_mark_end() {
	pause 0.1
	cat c/mnt/status/state c/mnt/status/state >/dev/null
}

lease_has_grown() {
	awk '$1 == "left_ms" { print $2 }' c/mnt/status/lease >>left
	! sort -Cnr left
}

# The new program has an obituary only once it has renewed the lease.
upgrade() {
	ringfs upgrade -m c/mnt
	wait_for 60 lease_has_grown
}

kill_all_of_work() {
	freeze
	kill -KILL "${FROZEN[@]}"
	wait_for 10 gone "$(<ran)"
}

# bats test_tags=not-persistent
@test "the keys of a killed daemon wait, also after an upgrade" {
	begin_job
	upgrade
	let_mark_end
	kill_node c
	keys_stay
}

# bats test_tags=not-persistent
@test "the keys wait if a stop gives up on the command" {
	begin_job
	freeze
	stop_node c
	keys_stay
	kill -KILL "${FROZEN[@]}"
	echo >never
}

@test "the keys wait while only a command's child holds its key, also after an upgrade" {
	begin_job
	kill_all_of_work
	let_mark_end
	upgrade
	let_mark_end
	kill_node c
	keys_stay
	echo >never
}

@test "the keys do not wait once that child has ended" {
	begin_job
	kill_all_of_work
	echo >never
	wait_for 20 test -e c/mnt/queues/q/recover/k
	let_mark_end
	kill_node c
	keys_move
}

@test "the keys do not wait for an idle worker, beside a command that has a fence" {
	begin_cluster
	ringfs submit -m c/mnt -Q q k
	with_own_dev start w work -m c/mnt -Q q -- true
	ringfs wait -m c/mnt -Q q k
	ringfs submit -m c/mnt -Q other k
	start host work -m c/mnt -Q other -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 20 ran 1
	let_mark_end
	kill_node c
	keys_move
}

# bats test_tags=not-persistent
@test "the keys do not wait after a stop that has waited for the command" {
	COMMAND='echo >>ran; read -r _ <>never' begin_job
	stop_node c
	keys_move
}

@test "the keys do not wait after a stop if a key was only reserved" {
	local session
	begin_cluster
	ringfs submit -m c/mnt -Q q k
	exec {session}<>c/mnt/queues/q/ctl
	printf 'worker\nwant n=1:1 fence=1:1\n' >&"$session"
	wait_for 20 test -e c/mnt/queues/q/owned/k
	stop_node c
	exec {session}>&-
	keys_move
}
