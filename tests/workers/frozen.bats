#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A program that has asked for many keys, and reads none, does not hold up other workers.
load ../helper
load ../lib/take

@test "a worker gets the key that a frozen service leaves unread, however it waits" {
	need fuse python3 inotifywait
	local how pid pids=()
	one_node
	make_roots
	spawn python3 "$BATS_TEST_DIRNAME/frozen.py" select "$M"
	pids+=($!)
	for how in read select epoll inotify; do
		mkdir "$M/queues/$how"
		spawn python3 "$BATS_TEST_DIRNAME/frozen.py" $how "$M/queues/$how"
		pids+=($!)
	done
	for pid in "${pids[@]}"; do exits_with 0 "$pid"; done
}
