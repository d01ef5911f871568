#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The file `take` in a cluster, at the top level and in a queue.

load ../helper
load ../hosts
load ../cluster
load ../lib/session
load ../lib/take

local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
}

start() {
	cluster 3
	M=$(mnt n1)
	make_roots
	wait_for 10 test -e "$(mnt n2)/queues/q/take" -a -e "$(mnt n3)/queues/q/take"
}

# Start a reader NAME-top and a reader NAME-queue on node ID.
block_readers() { # ID NAME
	block_reader "$(mnt "$1")" "$2-top"
	READERS+=("$READER")
	block_reader "$(mnt "$1")/queues/q" "$2-queue"
	READERS+=("$READER")
}

start_readers() { # ID NAME
	start_reader "$(mnt "$1")" "$2-top"
	READERS+=("$READER")
	start_reader "$(mnt "$1")/queues/q" "$2-queue"
	READERS+=("$READER")
}

submit_both() { # ID KEY
	insist submit "$(mnt "$1")" "$2"
	insist submit "$(mnt "$1")/queues/q" "$2"
}

both_read() { # NAME KEY
	wait_for 30 has_read "$1-top" "$2"
	wait_for 30 has_read "$1-queue" "$2"
}

@test "keys come to the only node on which a reader waits" {
	start
	for key in a b c d; do
		block_readers n2 "$key"
		submit_both n1 "$key"
		both_read "$key" "$key"
	done
	end_process "${READERS[@]}"
}

@test "a partition ends the attempt, and a blocked reader waits until it heals" {
	start
	block_readers n3 first
	submit_both n1 k
	both_read first k
	block_readers n3 patient
	block_readers n2 heir
	split 3 '1 2'
	both_read heir k
	[ ! -e "$(mnt n3)/$(<first-top)" ]
	[ ! -e "$(mnt n3)/queues/q/$(<first-queue)" ]
	heal
	submit_both n1 later
	both_read patient later
	[ -e "$(mnt n2)/$(<heir-top)" ]
	end_process "${READERS[@]}"
}

@test "a reader on a draining node gets no key until the node resumes" {
	start
	block_readers n3 patient
	echo drain >"$(mnt n3)/ctl"
	submit_both n1 k
	start_readers n1 other
	both_read other k
	echo resume >"$(mnt n3)/ctl"
	submit_both n1 later
	both_read patient later
	end_process "${READERS[@]}"
}

@test "closing a key that is in release/ hands it over without a failure" {
	one_node --claims owner
	make_roots
	setfattr -n user.ring.spread -v even "$M/queues/q"
	block_readers a first
	submit_both a k
	both_read first k
	join_node b a --claims owner
	block_readers b heir
	echo drain >"$M/ctl"
	wait_for 30 test -e "$M/release/k" -a -e "$M/queues/q/release/k"
	end_process "${READERS[@]:0:2}"
	both_read heir k
	has_failures "$M" k 0
	has_failures "$M/queues/q" k 0
	end_process "${READERS[@]:2}"
}

@test "with a restart grace, a stopping node gives back unfinished keys from take, but keeps those of work" {
	export RAN=$BATS_TEST_TMPDIR/ran
	MEMBER_ARGS=(--restart-grace 10m)
	start
	Q=$(mnt n3)/queues/q
	start_work n3 -Q q -j 1 -- sh -c "$HOLD"
	submit "$Q" command
	wait_for 20 test -s "$RAN"
	block_readers n3 first
	submit_both n3 long
	both_read first long
	submit "$Q" short
	start_reader "$Q" short
	READERS+=("$READER")
	wait_for 20 has_read short short
	block_reader "$Q" idle

	kill "$(pid_of n3)"
	wait_for 10 grep -q 'stopping: ' "$(log_of n3)"
	is n3 ready
	mv "$Q/$(<short)" "$Q/done/"
	exits_with 0 "$(pid_of n3)"
	rm n3.pid
	exits_with 1 "$READER"
	start_readers n2 heir
	both_read heir long
	has_failures "$M" long 0
	has_failures "$M/queues/q" long 0

	back 3 --restart-grace 10m
	wait_for 20 test -e "$Q/owned/command"
	end_commands command
	wait_for 20 test -e "$Q/done/command"
	[ "$(wc -l <"$RAN")" = 1 ]
	stop_work
	end_process "${READERS[@]}"
}

@test "with a restart grace, no key is assigned to the idle reader of a stopped node" {
	MEMBER_ARGS=(--restart-grace 10m)
	start
	block_reader "$(mnt n3)/queues/q" idle
	wait_for 10 grep -qx 1 "$M/queues/q/status/workers"
	stop_node n3
	exits_with 1 "$READER"
	run -1 grep 'although workers' "$(log_of n3)"
	insist submit "$M/queues/q" k
	start_reader "$M/queues/q" other
	wait_for 20 has_read other k
	end_process "$READER"
}
