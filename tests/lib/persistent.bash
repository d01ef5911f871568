# SPDX-License-Identifier: MIT
# Helpers for tests of persistent mounts. Load this file after helper.bash.
# shellcheck shell=bash

kernel_resends() {
	printf '%s\n' 6.9 "$(uname -r)" | sort -CV
}

holder_pid() { # prints the holders of this test
	local pid
	for pid in $(ours); do
		! grep -qsx ringfs-holder "/proc/$pid/comm" || echo "$pid"
	done
}

has_no_holder() {
	[ -z "$(holder_pid)" ]
}

has_holder_but() { # PID: another holder has the mount
	local pid
	pid=$(holder_pid)
	[ "$pid" != "$1" ] && [ -n "$(find "/proc/$pid/fd" -lname /dev/fuse)" ]
}

# Start node a as a container would. End it with kill_node.
start_in_pid_namespace() {
	: >"$(log_of a)"
	ON='unshare --pid --mount-proc --kill-child' launch_node a
	wait_for 20 grep -q 'serves the ring' "$(log_of a)"
}

# Write the events of these directories of $M to the file "seen".
watch_dirs() { # DIR...
	spawn ${ON-} inotifywait -m -e "${EVENTS:-create,delete}" "${@/#/$M/}" \
		>"$BATS_TEST_TMPDIR/seen" 2>"$BATS_TEST_TMPDIR/watching"
	wait_for 10 grep -q established "$BATS_TEST_TMPDIR/watching"
}

has_seen() { # LINE
	grep -qxF "$M/$1" "$BATS_TEST_TMPDIR/seen"
}

# Persistent mounts stay when their daemons stop. Other processes are users of them.
local_teardown() {
	local dir pid
	cd /
	stop_nodes || echo 'Assertion: a node has not stopped cleanly' >"$(log_of teardown)"
	for pid in $(ours); do
		grep -qs ringfs-holder "/proc/$pid/comm" || kill -KILL "$pid" 2>/dev/null || true
	done
	for dir in $(mounts | tac); do detach_now "$dir"; done
}
