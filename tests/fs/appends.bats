#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Concurrent appends to one topic, for which the kernel retries an open
# (fs/values/events_retry.h).
# shellcheck disable=SC2016 # the variables of inner shells

load ../helper

local_setup() {
	need fuse
	T=$BATS_TEST_TMPDIR SHARED_COMMITS=''
	WRITERS=()
	echo ok >"$T/disk"
}

local_teardown() {
	echo ok >"$T/disk"
}

# Start a node whose topic LOG has a writer, on the descriptor FIRST.
start_with_writer() {
	RINGFS_DISK=$T/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 one_node
	LOG=$M/events/t
	exec {FIRST}>>"$LOG"
}

append() { # PATH LINE: in the background
	spawn bash -c 'echo "$1" >>"$0"' "$1" "$2" {FIRST}>&-
	WRITERS+=("$!")
}

all_succeed() {
	local pid
	for pid in "${WRITERS[@]}"; do exits_with 0 "$pid"; done
	exec {FIRST}>&-
}

is_writing() { # PID: the shell has opened the log, and waits for the daemon
	[[ $(readlink "/proc/$1/fd/1") == "$LOG"* ]] && in_request "$1"
}

count_writing() { # N
	local pid n=0
	for pid in "${WRITERS[@]}"; do ! is_writing "$pid" || n=$((n + 1)); done
	((n == $1))
}

@test "appends to one topic wait for the disk together, and none returns before it" {
	start_with_writer
	echo stuck >"$T/disk"
	local i
	for i in {1..4}; do append "$LOG" "$i"; done
	wait_for 10 count_writing 4
	[ ! -s "$LOG" ]
	echo ok >"$T/disk"
	all_succeed
	diff <(seq 4) <(sort "$LOG")
}

@test "a second writer has the inode number and the lock of the first, and readers see its size" {
	start_with_writer
	local second
	exec {second}>>"$LOG"
	[ "$(stat -Lc %i "/dev/fd/$second")" = "$(stat -c %i "$LOG")" ]
	flock "$second"
	run -1 flock -n "$FIRST"
	run -1 flock -n "$LOG" true
	echo reopened >>"/dev/fd/$second"
	exec {second}>&-
	flock -w 30 "$FIRST"
	perl -e 'open my $reader, "<", $ARGV[0] or die; open my $writer, ">>", $ARGV[0] or die;
		for (1 .. 200) {
			my $before = -s $reader;
			syswrite $writer, "x\n" or die;
			-s $reader == $before + 2 or die "the size is outdated";
		}' "$LOG"
	exec {FIRST}>&-
}

@test "watchers of the file and of the directory, and tail -f, hear a second writer" {
	need inotifywait
	start_with_writer
	local second path follower
	exec {second}>>"$LOG"
	wait_for 10 has_announced "$M"
	for path in "$LOG" "$M/events"; do
		spawn inotifywait -qq -e modify "$path"
		WRITERS+=("$!")
		wait_for 10 has_watch $!
	done
	spawn tail -f "$LOG" >"$T/followed"
	follower=$!
	echo one >&"$second"
	wait_for 10 grep -qx one "$T/followed"
	echo two >>"$LOG"
	wait_for 10 grep -qx two "$T/followed"
	kill "$follower"
	wait "$follower" || true
	exec {second}>&-
	all_succeed
}

@test "a thread that has been a second writer can watch the file" {
	need python3
	start_with_writer
	python3 - "$LOG" <<-'EOF'
		import ctypes, os, select, sys
		IN_ACCESS, path, libc = 1, sys.argv[1], ctypes.CDLL(None)
		with open(path, "a") as log: log.write("x\n")
		watch = libc.inotify_init1(0)
		libc.inotify_add_watch(watch, path.encode(), IN_ACCESS)
		os.system(f"read line <'{path}'")
		sys.exit(not select.select([watch], [], [], 30)[0])
	EOF
	exec {FIRST}>&-
}

# A path through a stopped daemon stalls only the retry, which does not trust the cache.
close_gate() {
	start_node gate {FIRST}>&-
	GATED=$T/gate/mnt/keys/../../../a/mnt/events/t
	[ -e "$GATED" ]
	kill -STOP "$(pid_of gate)"
}

append_and_stall_retry() { # LINE
	close_gate
	append "$GATED" "$1"
	wait_for 10 waits_at_gate $!
}

# Requests are read in order, so one for the other daemon does not outlast ours.
waits_at_gate() { # PID
	local before
	before=$(grep ^voluntary "/proc/$1/status")
	in_request "$1" && [ -n "$(<"$M/status/state")" ] && in_request "$1" &&
		[ "$before" = "$(grep ^voluntary "/proc/$1/status")" ]
}

# Resume the retry while another writer has the inode of the current log.
retry_succeeds() { # LINE
	local rival
	exec {rival}<>"$LOG"
	kill -CONT "$(pid_of gate)"
	all_succeed
	exec {rival}>&-
	grep -qx "$1" "$LOG"
}

@test "an open succeeds if the daemon is upgraded before its retry" {
	start_with_writer
	append_and_stall_retry late
	ringfs upgrade -m "$M"
	retry_succeeds late
}

@test "an open succeeds if its retry comes too late for an inode of its own" {
	start_with_writer
	append_and_stall_retry late
	sleep 11 # RETRY_MS
	retry_succeeds late
}

@test "an open succeeds if the topic is replaced before its retry" {
	start_with_writer
	append_and_stall_retry late
	rm "$LOG"
	retry_succeeds late
}

# A retry that finds no topic leaves its thread recorded. O_PATH then stands for the
# retry's lookup, so that the topic can be removed just before the open.
@test "an open succeeds if the topic is removed after the lookup of its retry" {
	start_with_writer
	close_gate
	spawn perl -MFcntl -e 'my ($gated, $log, $O_PATH) = (@ARGV, 010000000);
		sysopen my $missing, $gated, O_WRONLY and die;
		system "touch", $log;
		sysopen my $found, $log, $O_PATH or die $!;
		system "rm", $log;
		sysopen my $late, "/proc/self/fd/" . fileno $found, O_WRONLY or die $!;
		syswrite $late, "late\n" or die $!' "$GATED" "$LOG"
	WRITERS+=("$!")
	wait_for 10 waits_at_gate $!
	rm "$LOG"
	kill -CONT "$(pid_of gate)"
	all_succeed
	grep -qx late "$LOG"
}

@test "no append fails while its topic is rotated and removed" {
	start_with_writer
	local i
	for i in {1..8}; do
		spawn bash -c 'until [ -e "$1" ]; do echo x >>"$0" || exit; done' "$LOG" "$T/stop"
		WRITERS+=("$!")
	done
	for i in {1..200}; do rm -f "$LOG"; done
	wait_for 10 setfattr -n user.ring.retain -v 20 "$LOG"
	wait_for 30 test -e "$LOG.1"
	touch "$T/stop"
	all_succeed
}

@test "a second writer's file fails after a crash of the daemon, and can be opened again" {
	start_with_writer
	local second
	exec {second}>>"$LOG"
	echo before >&"$second"
	crash_node a
	start_node a {FIRST}>&- {second}>&-
	run -1 bash -c 'echo lost >&"$0"' "$second"
	exec {FIRST}>>"$LOG" {second}>&-
	echo after >>"$LOG"
	exec {FIRST}>&-
	diff <(printf '%s\n' before after) "$LOG"
}
