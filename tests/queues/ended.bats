#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A name exists in submit/ only while its key does, although the kernel caches its entry.

load ../helper

check() { # CHECK of ended.py
	need fuse python3
	one_node
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	ringfs queue again again=1
	for root in "$M" "$M/queues/q" "$M/queues/again"; do
		python3 "$BATS_TEST_DIRNAME/ended.py" "$root" "$1"
	done
}

# bats test_tags=kernels-changed
@test "fuse 14: each way to create a file submits the name of a job that has just ended" {
	check create
}

# bats test_tags=kernels-changed
@test "fuse 14: other calls do not find a job that has ended, even in its producer" {
	check absent
}

@test "setting the current time of a job that has ended fails, so a touch submits it again" {
	check touch
}

@test "only the creating thread may set the mode and an earlier time of a job that has ended" {
	check copy
}

@test "an upgrade keeps the creators of files in submit/" {
	check upgrade
}
