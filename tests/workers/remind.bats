#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The events of keys in recover/, and their repetition: with --remind, and after a refused take.
# schedule_test.c checks the intervals and the rate.
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	kill -- "$WATCHER" 2>/dev/null || true
}

listen() { # DIR...: below $M
	wait_for 10 has_announced "$M"
	spawn inotifywait -m -e create,close_write --format '%f %e' "${@/#/$M/}" >events 2>err
	WATCHER=$!
	wait_for 10 grep -q established err
}

events_of() { # KEY
	sed -n "s/,CLOSE$//; s/^$1 //p" events | xargs
}

has_events() { # KEY EVENT...: its first ones
	[[ $(events_of "$1") == "${*:2}"* ]]
}

has_no_keys() {
	[ -z "$(ls "$M/keys")" ]
}

has_repeats() { # KEY
	[[ $(events_of "$1") == *'CREATE CLOSE_WRITE CREATE CLOSE_WRITE'* ]]
}

@test "a key raises CREATE and CLOSE_WRITE once, however it arrives" {
	one_node
	mkdir "$M/queues/q"
	touch "$M/keys/retried"
	mv "$M/owned/retried" "$M/parked/"
	listen recover queues/q/recover
	echo note >"$M/submit/top"
	echo note >"$M/queues/q/submit/queued"
	mv "$M/parked/retried" "$M/recover/"
	for key in top queued retried; do wait_for 10 has_events $key CREATE CLOSE_WRITE; done
	touch "$M/submit/last"
	wait_for 10 has_events last CREATE CLOSE_WRITE
	[ "$(wc -l <events)" = 8 ]
	[ "$(cat "$M/recover/top" "$M/queues/q/recover/queued" | xargs)" = 'note note' ]
}

@test "waiting keys are announced again and again, also after an upgrade" {
	one_node --remind 1s
	mkdir "$M"/queues/{known,new}
	touch "$M"/submit/{top,taken} "$M/queues/known/submit/known" "$M/queues/new/submit/new"
	wait_for 10 test -e "$M/queues/known/recover/known"
	wait_for 10 test -e "$M/recover/taken"
	ringfs upgrade
	mv "$M/recover/taken" "$M/owned/"
	listen recover queues/{known,new}/recover
	touch "$M/submit/later"
	for key in top known new later; do
		wait_for 40 has_repeats $key
	done
	[ -z "$(events_of taken)" ]
}

@test "a watch on a persistent mount gets reminders from a daemon that adds --remind" {
	one_node --persistent
	listen recover
	touch "$M/submit/k"
	wait_for 10 has_events k CREATE
	kill_node a
	start_node a --persistent --remind 1s
	wait_for 20 has_repeats k
	stop_node a
	ringfs umount "$M"
}

@test "without --remind, only a key whose take was refused is announced again" {
	MEMBER_ARGS=(--lease 60s)
	cluster 2
	M=$(mnt n1)
	ringfs drain -m "$(mnt n2)"
	listen recover
	insist ringfs submit -m "$M" untouched locked moved
	for key in untouched locked moved; do wait_for 20 has_events $key CREATE CLOSE_WRITE; done
	kill -STOP "$(pid_of n2)"
	wait_for 20 is n1 isolated
	run ! flock -n "$M/recover/locked" true
	run ! mv "$M/recover/moved" "$M/owned/"
	pause 1.5
	[ "$(wc -l <events)" = 6 ]
	kill -CONT "$(pid_of n2)"
	for key in locked moved; do wait_for 20 has_repeats $key; done
	[ "$(wc -l <events)" = 10 ]
}

# bats test_tags=manual
@test "the manual's hot folder script handles any name, and a job that reads its input" {
	one_node
	# shellcheck disable=SC2016 # the script's
	echo 'ship() { cat - "$1"; }' >hot.sh
	sed -n '/^### Hot folders/,/^## /s/^    //p' "$ROOT/man/ringfs-tree.5.md" >>hot.sh
	for key in plain 'space ' $'new\nline' 'back\slash'; do echo note >"$M/submit/$key"; done
	spawn setsid env -C "$M" bash "$PWD/hot.sh" >shipped
	WATCHER=-$!
	wait_for 20 has_no_keys
	[ "$(xargs <shipped)" = 'note note note note' ]
}
