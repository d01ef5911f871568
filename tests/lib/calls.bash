# SPDX-License-Identifier: MIT
# Calls that wait in the background, and workers that only hold a lock. Load this file after helper.bash.
# shellcheck shell=bash

# Without shared commits, most calls wait for the lock of their directory.
is_blocked() { # PID
	in_request "$1" || [[ $(<"/proc/$1/stat") == *') D '* ]]
}

# The same for a shell, whose child may make the call.
is_or_has_blocked() { # PID
	local pid
	for pid in "$1" $(<"/proc/$1/task/$1/children"); do
		! is_blocked "$pid" || return 0
	done
	return 1
}

call() { # COMMAND...: in the background
	spawn "$@" 2>>"$BATS_TEST_TMPDIR/errors"
	CALLS+=($!)
}

calls_wait() {
	local pid
	for pid in "${CALLS[@]}"; do
		wait_for 10 is_or_has_blocked "$pid" || fail "$(<"$BATS_TEST_TMPDIR/errors")" || return
	done
}

calls_succeed() {
	local pid
	for pid in "${CALLS[@]}"; do
		exits_with 0 "$pid" || fail "$(<"$BATS_TEST_TMPDIR/errors")" || return
	done
}

calls_fail() { # MESSAGE
	local pid
	for pid in "${CALLS[@]}"; do
		wait_for 30 gone "$pid" || return
		! wait "$pid" || fail "process $pid has succeeded" || return
	done
	(($(grep -c "$1" "$BATS_TEST_TMPDIR/errors") >= ${#CALLS[@]})) || fail "$(<"$BATS_TEST_TMPDIR/errors")"
}

is_sleep() { # PID
	[ "$(<"/proc/$1/comm")" = sleep ]
}

# Claim keys in $M. LOCKERS has the only process with the lock of each.
lock_keys() { # KEY...
	local key
	for key; do
		spawn flock -n --no-fork "$M/keys/$key" sleep 600
		LOCKERS+=($!)
		wait_for 10 is_sleep $! || return
	done
}

# A stop waits for workers, unless it gets a second signal.
stop_at_once() { # ID
	kill -TERM "$(pid_of "$1")"
	wait_for 10 grep -qx stopping "$BATS_TEST_TMPDIR/$1/mnt/status/state"
	stop_node "$1"
}
