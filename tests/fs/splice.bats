#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Splices from streams, where they bypass the page cache. The cases are in splice.py.
load ../helper

local_setup() {
	need fuse python3
	one_node
}

splices() { # STREAM CASE
	python3 "$BATS_TEST_DIRNAME/splice.py" "$M" "$@"
}

@test "fuse 13: a splice from ctl does not wait while its pipe has unread records" {
	splices watch unread
}

@test "fuse 13: a splice from call/ or serve/ does not wait while its pipe has unread bytes" {
	splices call unread
	splices serve unread
}

@test "a splice into an empty pipe and a smaller read wait for a stream" {
	for stream in watch call serve; do splices $stream drained; done
}

@test "BusyBox's cat delivers each record of ctl to a slow reader" {
	need busybox
	splices watch busybox
}
