#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What a daemon waits for after SIGTERM and SIGUSR2, and what the next one does with a finish that
# was under way (ringfs-tree.5, "Daemon shutdown"). fs/restart_waits.bats has the time in between.
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../hosts
load ../cluster
load ../lib/persistent
load ../lib/calls

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	export LC_ALL=C
}

has_exited() { # ID: with status 0, and without waiting in vain
	local pid
	pid=$(pid_of "$1")
	rm "$1.pid"
	exits_with 0 "$pid"
	run -1 grep 'still have keys' "$(log_of "$1")"
}

restart() { # ID
	kill -USR2 "$(pid_of "$1")"
	has_exited "$1"
	start_node "$1"
}

# bats test_tags=check,kernels,kernels-changed
@test "after SIGUSR2, the daemon does not wait for a locked key, and the next one keeps it" {
	one_node --lease 5m
	lock_keys long
	restart a
	[ -e "$M/owned/long" ]
	run -1 flock -n "$M/keys/long" true
}

@test "a stopping daemon does not wait for an open take or next whose key has ended" {
	one_node
	mkdir "$M/queues/q"
	local signal
	for signal in USR2 TERM; do
		touch "$M/submit/top" "$M/queues/q/submit/job"
		exec 7<>"$M/take" 8<>"$M/queues/q/next"
		read -ru 7
		rm "$M/owned/top" "$M/queues/q/owned/job"
		kill -"$signal" "$(pid_of a)"
		has_exited a
		exec 7<&- 8<&-
		start_node a
	done
}

# bats test_tags=timed
@test "loops that claim, checkpoint and finish see no error in planned restarts" {
	one_node --lease 5m
	local i
	for i in 1 2 3; do
		call sh -ec 'cd "$0"; i=0; until [ -e "$2" ]; do i=$((i + 1))
			flock -n keys/$1-$i sh -ec "echo half >owned/$1-$i; rm owned/$1-$i"; done' "$M" "$i" "$PWD/end"
	done
	for i in 1 2 3 4; do
		pause 0.3
		restart a
	done
	touch end
	calls_succeed
	[ -z "$(ls "$M/keys")" ]
}

# bats test_tags=timed
@test "after SIGUSR2, a file that was just opened can still be written" {
	one_node
	exec 7>"$M/model/v"
	kill -USR2 "$(pid_of a)"
	pause 0.3
	echo new >&7
	exec 7>&-
	has_exited a
	start_node a
	[ "$(<"$M/model/v")" = new ]
}

# Hold a key of a queue, which no restart keeps, until the descriptor 7 is closed.
work_in_queue() {
	mkdir "$M/queues/q"
	exec 7>"$M/queues/q/keys/job"
	flock 7
}

# bats test_tags=timed
@test "after SIGUSR2, it waits for a key that is not kept, and accepts claims meanwhile" {
	one_node --lease 5m
	work_in_queue
	kill -USR2 "$(pid_of a)"
	wait_for 10 is a stopping
	lock_keys late 7>&-
	rm "$M/queues/q/owned/job"
	exec 7>&-
	has_exited a
	start_node a
	[ -e "$M/owned/late" ]
}

# bats test_tags=timed
@test "a node that was drained refuses claims also after SIGUSR2" {
	one_node
	work_in_queue
	ringfs drain -m "$M"
	kill -USR2 "$(pid_of a)"
	wait_for 10 is a stopping
	run -1 touch "$M/keys/late"
	[[ $output == *Read-only* ]]
	exec 7>&-
	has_exited a
}

# bats test_tags=timed
@test "after SIGTERM, a worker can submit its next job, but not claim one" {
	one_node
	exec 7>"$M/keys/job"
	flock 7
	kill -TERM "$(pid_of a)"
	wait_for 10 is a stopping
	echo order >"$M/submit/next"
	ringfs submit -m "$M" other
	run -1 touch "$M/keys/claim"
	[[ $output == *Read-only* ]]
	rm "$M/owned/job"
	has_exited a # although the lock remains
	exec 7>&-
	start_node a
	[ "$(ls "$M/keys")" = $'next\nother' ]
}

attempts_of() { # KEY
	wait_for 10 test -e "$M/recover/$1"
	getfattr --absolute-names --only-values -n user.ring.attempts "$M/keys/$1"
}

# bats test_tags=timed
@test "the end of a kept worker counts as a failure, except just after the restart" {
	need getfattr
	one_node --lease 5m
	lock_keys early late
	restart a
	kill "${LOCKERS[0]}"
	[ "$(attempts_of early)" = 0 ]
	pause 10
	ringfs upgrade -m "$M" # does not renew the excuse
	kill "${LOCKERS[1]}"
	[ "$(attempts_of late)" = 1 ]
}

# Lock keys on a follower of three nodes, and cut it off.
isolate_with() { # KEY...
	MEMBER_ARGS=(--lease 5m)
	cluster 3
	NODE=$(others 3 "$(leader n1)" | tail -1)
	M=$(mnt "$NODE")
	insist touch "$M/keys/plain"
	lock_keys "$@"
	split "${NODE#n}" "$(seq 3 | grep -vx "${NODE#n}")"
	wait_for 20 is "$NODE" isolated
}

# The stat(2) of rm(1) would be the call that is seen waiting.
unlink_waits() { # PATH
	call perl -e 'unlink shift or die $!' "$1"
	calls_wait
	pause 0.3
}

@test "the removal of a locked key is repeated after a crash, unless the key is no longer kept" {
	isolate_with first second released
	unlink_waits "$M/keys/released"
	unlink_waits "$M/owned/first"
	unlink_waits "$M/keys/second"
	kill_node "$NODE"
	kill "${LOCKERS[2]}"
	wait "${LOCKERS[2]}" || true
	heal
	back "${NODE#n}"
	exits_with 0 "${CALLS[1]}"
	exits_with 0 "${CALLS[2]}"
	CALLS=("${CALLS[0]}")
	calls_fail 'not connected'
	[ "$(ls "$M/keys")" = $'plain\nreleased' ]
}

# bats test_tags=timed
@test "after SIGUSR2, it waits while a checkpoint waits for the quorum" {
	isolate_with job
	call sh -ec 'echo half >"$0"; cat "$0"' "$M/owned/job" >saved
	calls_wait
	kill -USR2 "$(pid_of "$NODE")"
	pause 2.5
	is "$NODE" isolated
	heal
	has_exited "$NODE"
	back "${NODE#n}"
	calls_succeed
	[ "$(<saved)" = half ]
}
