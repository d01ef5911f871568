#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The plain files with the tools of GNU and of BusyBox. ../uutils.bats has a third set.
load ../helper
load ../hosts
load ../lib/transcript
load ../lib/readme
load ../lib/toolsets

# bats test_tags=kernels-commits,kernels
@test "GNU tools claim, write notes, finish, submit and read" {
	test_plain_files
}

@test "recover.sh resumes a job with GNU tools" {
	test_recover_script
}

# bats test_tags=kernels-commits,kernels
@test "BusyBox claims, writes notes, finishes, submits and reads" {
	use_tools busybox
	test_plain_files
}

@test "recover.sh resumes a job with BusyBox" {
	use_tools busybox
	test_recover_script
}

@test "the transcripts of the README run with BusyBox" {
	use_tools busybox
	test_readme
}

@test "a copy can set its mode, owner and times while its job waits, and leaves its name free" {
	need python3
	one_node
	mkdir "$M/queues/q"
	python3 "$ROOT/tests/fs/copies.py" "$M"
	python3 "$ROOT/tests/fs/copies.py" "$M/queues/q"
}
