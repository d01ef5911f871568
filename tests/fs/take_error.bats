#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Text that is written to `take`.

load ../helper
load ../lib/take

local_setup() {
	need fuse getfattr
	one_node
	make_roots
	cd "${ROOTS[1]}" || return
	setfattr -n user.ring.backoff -v 1h..1h .
}

local_teardown() {
	exec 7>&- 8>&-
	cd /
}

begin() { # KEY: submit it, and take it on descriptor 7. Sets JOB.
	submit . "$1"
	exec 7>&- 7<>take
	read -r JOB <&7
	[[ $JOB == */"$1" ]]
}

has_failed_with() { # KEY CAUSE ERROR
	wait_for 10 has_failures . "$1" 1
	[ "$(attribute . "$1" cause)" = "$2" ]
	[ "$(attribute . "$1" error)" = "$3" ]
	[ "$(<"keys/$1")" = "note of $1" ]
	rm "keys/$1"
}

@test "text written to take becomes the key's error after a close or rename, but does not set the cause" {
	for root in "${ROOTS[@]}"; do
		cd "$root"
		begin closed
		echo 'card declined' >&7
		exec 7>&-
		has_failed_with closed worker-died 'card declined'
		for dir in recover parked; do
			begin by-path
			echo 'out of memory' >&7
			mv "$JOB" $dir/
			[ $dir != parked ] || [ -e parked/by-path ]
			has_failed_with by-path failure 'out of memory'
			begin by-name
			echo why >&7
			mv owned/by-name $dir/
			has_failed_with by-name failure why
		done
	done
}

@test "a success, a shutdown and the next attempt ignore the error text" {
	begin good
	echo warning >&7
	mv "$JOB" done/
	run -1 grep warning <(getfattr -d done/good)
	begin k
	echo early >&7
	mv "$JOB" submit/
	has_failures . k 0
	run -1 grep early <(getfattr -d keys/k)
	exec 8<>take
	read -r <&8
	echo late >&7
	echo >&8
	exec 7>&- 8>&-
	has_failed_with k worker-died 'its worker has ended'
}

# bats test_tags=kernels
@test "the last 256 bytes written to take are kept as one line, and the file keeps its size and its path" {
	need python3
	begin k
	python3 -c '
import os
path = os.pread(7, 1000, 0)
assert os.write(7, "\xe9".encode() * 100000) == 200000
os.pwrite(7, b"a\0b\n", 1 << 40)
os.pwrite(7, b"cd\n", 0)
assert os.fstat(7).st_size == os.stat("take").st_size == os.lseek(7, 0, os.SEEK_END) == 0
assert os.pread(7, 1000, 0) == path'
	exec 7>&-
	has_failed_with k worker-died "$(printf '\303\251%.0s' {1..124})a b cd"
}

@test "a write to take before its path was read fails with EPERM" {
	exec 7<>take
	run -1 bash -c 'echo idle >&7'
	[[ $output == *'Operation not permitted'* ]]
	run -1 is_readable <&7
	submit . k
	wait_for 10 is_readable <&7
	run -1 bash -c 'echo reserved >&7'
	[[ $output == *'Operation not permitted'* ]]
}

@test "an upgrade keeps the error text written to take" {
	begin k
	echo before >&7
	retry_on EBUSY ringfs upgrade -m "$M"
	exec 7>&-
	has_failed_with k worker-died before
}
