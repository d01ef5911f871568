#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Attempts of a worker that another program ends by the name of their key.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands
load ../../lib/take
load ../../lib/session

# Start a node whose disk does what the file $DISK says.
start_ring() {
	need getfattr
	DISK=$BATS_TEST_TMPDIR/disk
	RINGFS_DISK=$DISK LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		one_node --lease 60s --op-timeout 60000
	make_roots
}

# Give KEY back, and run COMMAND before that is committed.
give_back_during() { # KEY COMMAND...
	local path
	path=$M/$(attribute "$M" "$1" path)
	echo stuck >"$DISK"
	spawn mv "$M/owned/$1" "$M/recover/"
	local mover=$!
	wait_for 10 test ! -e "$path"
	"${@:2}"
	echo ok >"$DISK"
	wait "$mover"
	sync "$M"
}

@test "a session cannot finish or park a key that is being given back" {
	start_ring
	local word
	for word in finish keep park; do
		ringfs submit k
		open_session 1
		wait_for 10 shows a owned k
		send_about k begin
		give_back_during k send_about k "$word"
		exec 8>&-
		[ "$(attribute "$M" k state)" = offered ]
		echo "finish-at $(attribute "$M" k token) k" >"$M/ctl"
		has_no_keys "$M"
	done
}

succeed_and_await_verdict() { # KEY
	local worker
	worker=$(ps -o ppid= -p "$(sed -n "s/^$1 //p" "$RAN")")
	end_commands "$1"
	wait_for 10 sh -c 'ls -l "/proc/$0/fd" | grep -q "/ctl"' "${worker// /}"
}

@test "work --only runs a key again that is given back while its command succeeds" {
	start_ring
	ringfs submit k
	start_work a --only k --keep -- sh -c "$HOLD"
	wait_for 10 ran 1
	give_back_during k succeed_and_await_verdict k
	wait_for 20 shows a 'done' k
	ran 2
	stop_work
}

# Load can only make the command live longer.
@test "a command that finishes its key by name is stopped after a grace period" {
	start_ring
	ringfs submit k
	run -1 ringfs work --once -- sh -c 'date +%s%3N >"$RAN.ms"; rm "$RINGFS/owned/k"; exec sleep 1000'
	(($(date +%s%3N) - $(<"$RAN.ms") >= 900))
}

# COMMAND ends the attempt of a session in ROOT, and the record `lost` has these fields.
is_lost_with() { # ROOT FIELDS COMMAND
	local key=k$((++N_KEYS)) line
	submit "$1" "$key"
	M=$1 open_session 1
	wait_for 10 test -e "$1/owned/$key"
	M=$1 send_about "$key" begin
	(cd "$1" && sh -ec "$3" "$key")
	line=$(grep -m 1 ^lost <&8)
	exec 8>&-
	[[ $line =~ ^lost\ token=[0-9:]*$2$ ]] || fail "$3: $line"
	rm -f "$1/keys/$key"
}

@test "a session is told of a finish on its node, but not of a forced one or a give-back" {
	start_ring
	local root call
	for root in "${ROOTS[@]}"; do
		for call in 'rm owned/$0' 'rm keys/$0' 'mv owned/$0 done/' 'echo finish $0 >ctl' 'echo keep $0 >ctl'; do
			is_lost_with "$root" ' finished=1:1' "$call"
		done
		for call in 'echo force $0 >ctl' 'mv owned/$0 recover/' 'mv owned/$0 parked/'; do
			is_lost_with "$root" '' "$call"
		done
	done
}

@test "the daemon gives back a key whose release was called off, without a failure" {
	start_ring
	ringfs submit k
	open_session 1
	wait_for 10 shows a owned k
	send_about k begin
	send_about k let
	wait_for 10 shows a recover k
	exec 8>&-
	[ "$(attribute "$M" k attempts)" = 0 ]
	[ "$(attribute "$M" k error)" = 'its release was called off' ]
}

@test "once does not run a command again that has moved its key to submit/" {
	start_ring
	local queue
	for queue in '' q; do
		: >"$RAN"
		run -75 ringfs once -Q "$queue" k -- sh -c 'echo >>"$RAN"
			[ "$(wc -l <"$RAN")" -gt 1 ] || mv "$RINGFS_NOTE" "$0/submit/"' "$M${queue:+/queues/$queue}"
		[[ $output == *'moved to submit/'* ]]
		ran 1
		ringfs once -Q "$queue" k -- sh -c 'echo >>"$RAN"'
		ran 2
	done
}
