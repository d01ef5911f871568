#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs work on several nodes, when a worker or its daemon is stopped and
# continued.
load ../helper
load ../hosts
load ../cluster
load commands

work_on() { # ID ARG...: its pid is in $WORKER
	spawn env RINGFS="$(mnt "$1")" "$RINGFS_BIN" work "${@:2}" \
		2>>"$BATS_TEST_TMPDIR/log/work"
	WORKER=$!
}

signal_work() { # SIGNAL: to the processes of its group, as the terminal does
	kill "-$1" "$WORKER" "$(pgrep -P "$(pgrep -P "$WORKER")")"
}

has_keys() { # N
	(($(names n2 keys | wc -l) == $1))
}

@test "a worker that is stopped for longer than the lease and continued lets its command go on" {
	cluster 2
	work_on n1 -- sh -c 'echo "$1" >>"$RAN"; read -r _ <>"$GO"' work
	ringfs submit -m "$(mnt n1)" k
	wait_for 10 ran 1
	signal_work STOP
	sleep 3
	signal_work CONT
	sleep 0.5 # negative control
	echo >"$GO"
	wait_for 10 has_keys 0
	ran 1
	kill "$WORKER"
	wait "$WORKER"
}

is_stopped() { # PID
	[ "$(ps -o stat= -p "$1" | cut -c1)" = T ]
}

@test "a worker that is stopped while it starts a command: ^Z does not stop the command, and the key does not fail" {
	local signal n=0
	cluster 2
	for signal in STOP TSTP; do
		set -m # the worker has a process group of its own
		RINGFS_HALT=$(kill -l "$signal") LD_PRELOAD=$TOOLS/../shim/halt.so \
			work_on n1 -- sh -c 'echo "$1" >>"$RAN"; read -r _ <>"$GO"' work
		set +m
		ringfs submit -m "$(mnt n1)" "$signal"
		wait_for 10 is_stopped "$WORKER"
		[ "$signal" = STOP ] || wait_for 10 ran $((n + 1))
		sleep 3 # longer than the lease
		kill -CONT -- "-$WORKER"
		wait_for 10 ran $((++n))
		echo >"$GO"
		wait_for 10 has_keys 0
		kill "$WORKER"
		wait "$WORKER"
	done
	[ ! -s "$BATS_TEST_TMPDIR/log/work" ] || fail "$(<"$BATS_TEST_TMPDIR/log/work")"
}

@test "when its daemon has hung, a worker begins none of the keys that it had reserved" {
	cluster 3
	export DAEMON
	DAEMON=$(pid_of n1)
	seq -f "k%03.0f" 400 | ringfs submit -m "$(mnt n1)" -
	work_on n1 -j 8 -- sh -c 'echo "$1" >>"$RAN"
		[ "$(wc -l <"$RAN")" -lt 100 ] || kill -STOP "$DAEMON"' work
	wait_for 20 is_stopped "$DAEMON"
	local first=$WORKER
	work_on n2 -j 8 -- true
	wait_for 20 has_keys 0
	before=$(wc -l <"$RAN")
	kill -CONT "$DAEMON"
	wait_for 10 is_ok n1
	sleep 0.5 # negative control
	ran "$before"
	kill "$first" "$WORKER"
	wait "$first" "$WORKER"
}
