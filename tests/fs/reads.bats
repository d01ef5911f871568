#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Reads through the kernel's page cache: splice(2), sendfile(2), copy_file_range(2) and
# mmap(2) give the same bytes as read(2), or an error. The table is in reads.py.
load ../helper

local_setup() {
	need fuse python3
	one_node --output-mib 16
	export RINGFS=$M
	TMPDIR=$BATS_TEST_TMPDIR
	SERVERS=()
	mkdir "$M"/queues/{out,jobs,cancel}
	seq 10000 >"$M/keys/held"
	make_output long seq 100000
}

local_teardown() {
	local pid
	for pid in "${SERVERS[@]}"; do
		kill "$pid"
		wait "$pid" || true
	done
}

start() { # SUBCOMMAND...
	spawn "$RINGFS_BIN" "$@"
	SERVERS+=($!)
}

make_output() { # KEY COMMAND...
	ringfs submit -Q out "$1"
	ringfs work -Q out --once -- sh -c "${*:2}" >/dev/null
}

@test "every way of reading a file returns its exact contents or an error" {
	make_output short seq 1
	make_output cut seq 400000
	touch "$M/keys/empty"
	for path in submit/offered keys/failed keys/finished owned/.scratch model/value \
		queues/out/submit/waiting; do
		seq 10000 >"$M/$path"
	done
	mv "$M/owned/failed" "$M/parked/"
	mv "$M/owned/finished" "$M/done/"
	echo event >>"$M/events/topic"
	start lead lock -- sleep 1000
	start serve get -- sh -c 'seq 100000'
	start serve echo -- sh -c cat
	wait_for 10 test -e "$M/leading/lock"
	echo value >"$M/leading/lock"
	wait_for 10 cat "$M/call/get/k" "$M/call/echo/k" "$M/recover/offered" >/dev/null
	ringfs submit -Q cancel k
	exec {worker}<>"$M/queues/cancel/next"
	echo cancel k >"$M/queues/cancel/ctl"
	python3 "$BATS_TEST_DIRNAME/reads.py" "$M" table
	exec {worker}>&-
}

@test "contents that change under a reader are never cut off or mixed" {
	python3 "$BATS_TEST_DIRNAME/reads.py" "$M" changes
}

@test "sendfile delivers a file that has stopped changing while others have it open" {
	python3 "$BATS_TEST_DIRNAME/reads.py" "$M" holders
}

@test "a value that a rename replaces keeps its size for its readers, and its lock" {
	python3 "$BATS_TEST_DIRNAME/reads.py" "$M" renames
}

@test "a mapping gets the current contents while others have the file open" {
	python3 "$BATS_TEST_DIRNAME/reads.py" "$M" mappings
}

# Dropping CAP_SYS_PTRACE is not enough: recent kernels show mappings to CAP_SYS_ADMIN.
@test "a process outside the daemon's PID namespace maps and sends files" {
	need root unshare
	stop_node a
	# LeakSanitizer needs the /proc of its own PID namespace.
	ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0 ON="unshare --pid --fork --kill-child" one_node
	rm -f "$M/keys/held"
	seq 10000 >"$M/keys/held"
	for part in hidden upgrade; do
		python3 "$BATS_TEST_DIRNAME/reads.py" "$M" $part
	done
	kill "$(pgrep -P "$(pid_of a)")" # unshare does not pass the signal on
}

@test "reads of files that were open during an upgrade are not truncated" {
	python3 "$BATS_TEST_DIRNAME/reads.py" "$M" upgrade
}
