#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# select(2), poll(2) and epoll(7) on the sessions and watches of ctl.

load ../helper

local_setup() {
	need fuse python3
	one_node
	Q=$M/queues/q
	mkdir "$Q"
	OUT=$BATS_TEST_TMPDIR/out
	READERS=()
}

# Start a reader for each way of waiting. Each writes REQUEST to ctl.
start_readers() { # REQUEST
	local how
	for how in select poll epoll; do
		spawn python3 "$BATS_TEST_DIRNAME/poll_reader.py" $how "$Q/ctl" "$1" >"$OUT.$how"
		READERS+=($!)
	done
}

# Wait until each reader has printed a record, and sleeps again.
all_read() { # PATTERN
	local how pid
	for how in select poll epoll; do wait_for 10 grep -q "$1" "$OUT.$how"; done
	for pid in "${READERS[@]}"; do wait_for 10 in_poll "$pid"; done
}

all_notice_the_dead_mount() {
	local pid
	for pid in "${READERS[@]}"; do exits_with 69 "$pid"; done
}

@test "a session is readable only when it has a record, or its daemon was killed" {
	start_readers $'worker\nwant n=1:1\n'
	all_read '^policy '
	touch "$Q"/submit/{a,b,c}
	all_read '^key '
	crash_node a
	all_notice_the_dead_mount
}

@test "a watch wakes its pollers after an upgrade, and when its daemon stops" {
	touch "$Q/keys/k"
	start_readers $'watch\n'
	all_read '^counts '
	ringfs upgrade
	rm "$Q/keys/k"
	all_read '^counts left=1:0'
	stop_node a
	all_notice_the_dead_mount
}

@test "poll always reports ordinary files, and a ctl without a session, as ready" {
	touch "$M/keys/k"
	python3 - "$M/ctl" "$M/owned/k" <<-'EOF'
		import os, select, sys
		fds = [os.open(p, m) for p in sys.argv[1:] for m in (os.O_RDONLY, os.O_RDWR)]
		assert select.select(fds, fds, fds, 0) == (fds, fds, [])
	EOF
}
