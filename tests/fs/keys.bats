#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# claim, finish, submit: many names at a time, in one commit.

load ../helper

local_setup() {
	need fuse
	one_node
}

index() { # of the log: each commit raises it
	sed 's/ .*//' "$M/status/hash"
}

@test "for '-' the names come from stdin, one per line, in one commit" {
	local before
	before=$(index)
	seq 100 | ringfs claim first - last
	[ "$(ls "$M/owned" | wc -l)" = 102 ]
	(($(index) == before + 1)) || fail "$(($(index) - before)) commits"
	ls "$M/owned" | ringfs finish -
	[ -z "$(ls "$M/keys")" ]
	ringfs claim - </dev/null
}

@test "more names than fit into a batch are submitted in several batches" {
	seq 100001 | ringfs submit -
	[ "$(ls -U "$M/keys" | wc -l)" = 100001 ]
}

@test "names on stdin may contain newlines if they are terminated by NULs" {
	printf 'a\nb\0c d\0-e' | ringfs submit -
	[ -e "$M/keys/a"$'\n'b ]
	[ -e "$M/keys/c d" ]
	[ -e "$M/keys/-e" ]
	[ "$(ls "$M/keys" | wc -l)" = 4 ] # one name has two lines
}

@test "an invalid name on stdin is refused before anything is done" {
	run -64 --separate-stderr ringfs claim - < <(printf 'good\n%04097d\n' 0)
	[[ $stderr == *'line 2 is longer than 4096 bytes'* ]]
	[ -z "$(ls "$M/keys")" ]
}

@test "claim -q does not print what status 1 says already" {
	ringfs claim k
	run -1 --separate-stderr ringfs claim -q k other
	[ -z "$stderr" ]
	[ -e "$M/owned/other" ]
	run -1 --separate-stderr ringfs claim k
	[ "$stderr" = "ringfs: claim: 'k': File exists (held by a)" ]
}

@test "submit gives many names the same note" {
	ringfs submit --note 'from the camera' img-1 img-2
	wait_for 10 test -e "$M/recover/img-1" -a -e "$M/recover/img-2"
	[ "$(cat "$M/recover/img-1" "$M/keys/img-2")" = \
		"from the camerafrom the camera" ]
	run -1 --separate-stderr ringfs submit img-1 img-3
	[ "$stderr" = "ringfs: submit: 'img-1': File exists (offered to a)" ]
	[ -e "$M/keys/img-3" ]
}

@test "claiming a key that is done gives a message, and show knows the key" {
	touch "$M/keys/k"
	mv "$M/owned/k" "$M/done/"
	run -1 --separate-stderr ringfs claim k
	[ "$stderr" = "ringfs: claim: 'k': File exists (done)" ]
	run -0 ringfs show k
	grep -qx 'state done' <<<"$output"
}

@test "done keys outlive a restart, and mv to recover/ does them again" {
	touch "$M/keys/k"
	mv "$M/owned/k" "$M/done/"
	stop_node a
	start_node a
	[ "$(ls "$M/done")" = k ]
	[ -z "$(ls "$M/recover")" ]
	mv "$M/done/k" "$M/recover/"
	wait_for 10 test -e "$M/recover/k"
	mv "$M/recover/k" "$M/done/"
	[ "$(ls "$M/done")" = k ]
}

@test "finish --keep remembers all names in one commit" {
	seq 20 | ringfs claim -
	ls "$M/owned" | ringfs finish --keep -
	[ "$(ls "$M/done" | wc -l)" = 20 ]
	run -1 --separate-stderr ringfs submit 7
	[ "$stderr" = "ringfs: submit: '7': File exists (done)" ]
}

@test "retry offers parked keys again, all of them unless some are named" {
	for k in a b c 'd e'; do
		touch "$M/keys/$k"
		mv "$M/owned/$k" "$M/parked/"
	done
	ringfs retry b
	wait_for 10 test -e "$M/recover/b"
	ringfs retry - </dev/null # an empty list does not mean all of them
	[ "$(ls "$M/parked" | wc -l)" = 3 ]
	ringfs retry --all
	[ -z "$(ls "$M/parked")" ]
	wait_for 10 test -e "$M/recover/d e"
	ringfs retry --all # there are none, so nothing happens
	run -1 ringfs retry b
}

@test "retry without a daemon is status 69" {
	kill -STOP "$(pid_of a)" # or it starts another herald
	kill -KILL "$(herald_of a)"
	kill_node a
	run -69 ringfs retry --all
	detach "$M"
}
