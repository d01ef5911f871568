#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A daemon that stops releases the open files after it has closed its ring.

load ../helper

# glibc overwrites freed memory, so that its use is fatal even without a sanitizer.
local_setup() {
	need fuse
	MALLOC_PERTURB_=165 one_node
	mkdir "$M/queues/q"
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

stop_while_writing() { # FILE...
	spawn bash -c 'for file; do exec {fd}>"$file" && echo text >&$fd || exit; done
		: >written; exec sleep 1000' - "${@/#/$M/}"
	local writer=$!
	wait_for 10 test -e written
	stop_node a
	kill "$writer"
}

@test "a daemon stops cleanly while top-level files are being written" {
	stop_while_writing submit/job submit/.scratch keys/key model/value events/topic
}

@test "a daemon stops cleanly while a job of a queue is being written" {
	stop_while_writing queues/q/submit/job
}
