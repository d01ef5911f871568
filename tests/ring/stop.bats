#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A daemon that is stopped while workers on its node have keys: it waits for
# them, so that no key is begun again before its command has ended.
load ../helper
load ../hosts
load ../cluster
load commands

# Writes a line when it begins and when it ends. At TERM it saves how far it is,
# and needs a moment to end.
# shellcheck disable=SC2016
SLOW='echo "begin $RINGFS_NODE" >>"$RAN"
end() {
	echo "half of it" >"$RINGFS_MOUNT/owned/$RINGFS_KEY"
	sleep 1
	echo "end $RINGFS_NODE" >>"$RAN"
	exit 1
}
trap end TERM
while :; do read -rt 9 _ <>"$GO"; done'

work_on() { # ID ARG...: its pid is in $WORKER
	spawn env RINGFS="$(mnt "$1")" "$RINGFS_BIN" work "${@:2}" \
		2>>"$BATS_TEST_TMPDIR/log/work-$1"
	WORKER=$!
}

# n1 works on k, and n2 would do so next. $first is the pid of n1's worker.
begin_on_first() {
	cluster 3
	work_on n1 -- bash -c "$SLOW" work
	first=$WORKER
	ringfs submit -m "$(mnt n1)" k
	wait_for 10 ran 1
	work_on n2 -- bash -c "$SLOW" work
}

# A worker without ringfs work; no signal reaches it. $! is its pid.
lock_on() { # KEY
	# shellcheck disable=SC2016
	spawn flock -n "$M/recover/$1" sh -c \
		'echo "$1" >>"$RAN"; read -r _ <"$GO"; mv "$0/owned/$1" "$0/done/"' \
		"$M" "$1"
	wait_for 10 ran 1
}

stopping() { # ID: it waits for its workers
	kill -TERM "$(pid_of "$1")"
	wait_for 10 is "$1" stopping
}

ended() { # ID
	wait_for 10 gone "$(pid_of "$1")"
	wait "$(pid_of "$1")"
	rm "$BATS_TEST_TMPDIR/$1.pid"
}

# bats test_tags=not-persistent
@test "a node that is stopped keeps a key until its command has ended, and that is no failure" {
	begin_on_first
	work_on n3 -- bash -c "$SLOW" work
	stop_node n1
	exits_with 69 "$first"
	wait_for 10 ran 3
	[[ $(<"$RAN") == $'begin n1\nend n1\nbegin n'[23] ]]
	[ "$(xattr n2 k attempts)" = 0 ]
	[ "$(<"$(mnt n2)/keys/k")" = "half of it" ]
}

# bats test_tags=not-persistent
@test "so does a node that gets a second signal" {
	begin_on_first
	stopping n1
	stop_node n1
	wait_for 10 ran 3
	[ "$(<"$RAN")" = $'begin n1\nend n1\nbegin n2' ]
	[ "$(xattr n2 k attempts)" = 0 ]
}

# bats test_tags=not-persistent
@test "so does a node that leaves" {
	begin_on_first
	ringfs leave -m "$(mnt n1)"
	ended n1
	exits_with 69 "$first"
	wait_for 10 ran 3
	[ "$(<"$RAN")" = $'begin n1\nend n1\nbegin n2' ]
	[ "$(xattr n2 k attempts)" = 0 ]
}

@test "after waiting for a command, a node still has its time to save" {
	one_node
	offer k
	# shellcheck disable=SC2016
	work_on a -- bash -c 'trap "" TERM; echo >>"$RAN"; read -r _ <>"$GO"'
	wait_for 10 ran 1
	stopping a
	stop_node a
	exits_with 69 "$WORKER"
	run -1 grep 'does not answer' "$(log_of a)"
}

@test "while it waits, keys can be finished, but no work begins" {
	one_node
	offer k other
	lock_on k
	stopping a
	run -1 touch "$M/keys/new"
	[[ $output == *'Read-only file system' ]]
	run -1 mv "$M/recover/other" "$M/owned/"
	[[ $output == *'Read-only file system' ]]
	run -71 flock -n "$M/recover/other" true
	run -1 ringfs upgrade
	echo >"$GO"
	ended a
	start_node a
	[ -e "$M/done/k" ]
	[ -e "$M/recover/other" ]
}

@test "it waits for some seconds only, and not at all after a second signal" {
	one_node
	offer k
	lock_on k
	first=$!
	stopping a
	kill -TERM "$(pid_of a)"
	ended a
	run -1 gone "$first"
	run -1 grep -q 'although workers' "$(log_of a)"
	start_node a
	: >"$RAN"
	offer other
	lock_on other
	stop_node a
	run -1 gone "$!"
	grep -q 'although workers' "$(log_of a)"
	kill "$first" "$!"
	printf '\n\n' 1<>"$GO"
}

@test "with a restart grace it does not wait, and the command goes on" {
	one_node --restart-grace 20000
	work_on a -- bash -c 'echo "$1" >>"$RAN"; read -r _ <>"$GO"' work
	ringfs submit k
	wait_for 10 ran 1
	stop_node a
	start_node a --restart-grace 20000
	wait_for 10 test -e "$M/owned/k"
	echo >"$GO"
	wait_for 10 eval '[ -z "$(ls "$M/keys")" ]'
	ran 1
	kill "$WORKER"
	wait "$WORKER"
}
