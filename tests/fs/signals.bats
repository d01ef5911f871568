#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# After EINTR, repeating a call is safe, and gives its true result.
# shellcheck disable=SC2016 # inner shells and perl have their own variables

load ../helper

local_setup() {
	need fuse python3 perl
	T=$BATS_TEST_TMPDIR
	RINGFS_DISK=$T/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 one_node --op-timeout 60s
	cd "$M" || return
	retry_on EPROTONOSUPPORT,EROFS mkdir queues/q
}

local_teardown() {
	cd /
	disk ok
}

disk() { # WORD: see shim/disk.c
	echo "$1" >"$T/disk.new"
	mv "$T/disk.new" "$T/disk"
}

# Run COMMAND, and keep stopping and continuing its process group, as ^Z and bg do.
with_stops() { # COMMAND...
	perl -e 'use POSIX; $child = fork or setpgrp, exec @ARGV;
		until (waitpid $child, WNOHANG) {
			kill($_, -$child), select undef, undef, undef, 0.01 for qw(STOP CONT)
		}
		exit !!$?' "$@"
}

# The state is D once the kernel has reported a signal to the daemon.
waits_despite_usr1() { # PID
	kill -USR1 "$1" && in_request "$1" && grep -q '^State:.D' "/proc/$1/status"
}

@test "under handled signals, each call at the top level takes effect once" {
	timeout 300 python3 "$BATS_TEST_DIRNAME/signals.py" "$T/disk" .
}

@test "under handled signals, each call in a queue takes effect once" {
	timeout 300 python3 "$BATS_TEST_DIRNAME/signals.py" "$T/disk" queues/q
}

@test "a fatal signal ends a change that a handled signal has not ended" {
	touch keys/{TERM,KILL}
	disk stuck
	for signal in TERM KILL; do
		spawn perl -e '$SIG{USR1} = sub {}; open F, ">>", $ARGV[0] or die $!;
			mkdir $ARGV[1]; syswrite F, "x"' owned/$signal "$T/$signal"
		local caller=$! status=0
		wait_for 10 test -e "$T/$signal"
		wait_for 10 waits_despite_usr1 $caller
		kill -$signal $caller
		wait_for 10 gone $caller
		wait $caller || status=$?
		[ "$(kill -l $status)" = $signal ]
	done
}

@test "an upgrade does not wait for an interrupted batch, whose next read fails" {
	disk stuck
	perl -e 'use Time::HiRes "ualarm"; open F, "+<ctl" or die $!;
		syswrite F, join "\n", "claim", 1 .. 5000;
		$SIG{ALRM} = sub {}; ualarm 1e4, 1e4;
		!sysread F, $_, 9 and $!{EINTR} or die "first read: $!";
		ualarm 0; unlink $ARGV[1]; system $ARGV[0], "upgrade" and die;
		!sysread F, $_, 9 and $!{ETIMEDOUT} or die "second read: $!"' "$RINGFS_BIN" "$T/disk"
}

@test "subcommands give true results when they are stopped and continued" {
	disk 'delay 100'
	with_stops "$RINGFS_BIN" claim a b
	with_stops "$RINGFS_BIN" finish a
	[ "$(ls keys)" = b ]
	with_stops "$RINGFS_BIN" submit --queue new {1..5000}
	run -0 with_stops "$RINGFS_BIN" list --queue new
	((${#lines[@]} == 5000))
	with_stops "$RINGFS_BIN" cancel --queue new 1
	with_stops "$RINGFS_BIN" retry --queue new 1
	[ ! -e queues/new/parked/1 ]
	with_stops "$RINGFS_BIN" queue new paused=1
	with_stops "$RINGFS_BIN" lead election -- true
	with_stops "$RINGFS_BIN" once job -- true
}

@test "a subcommand does not blame the daemon for its own suspension" {
	kill -STOP "$(pid_of a)"
	spawn setsid "$RINGFS_BIN" members >"$T/members" 2>&1
	local caller=$!
	wait_for 10 children_in_request $caller 1
	kill -STOP -- -$caller
	kill -CONT "$(pid_of a)"
	sleep 5.1 # longer than the daemon may take to answer
	kill -CONT -- -$caller
	exits_with 0 $caller
}

@test "leave succeeds if the node leaves while the subcommand is stopped" {
	join_node b a
	local daemon
	daemon=$(pid_of b)
	kill -STOP "$(pid_of a)" # nobody confirms
	spawn setsid "$RINGFS_BIN" leave --timeout 1h -m "$T/b/mnt"
	local caller=$!
	wait_for 10 grep -q '"state": *"leaving"' "$T/b/mnt/status/json"
	kill -STOP -- -$caller
	wait_for 10 grep -q '^State:.T' /proc/$caller/status
	kill -CONT "$(pid_of a)"
	wait_for 30 gone "$daemon"
	kill -CONT -- -$caller
	exits_with 0 $caller
}

@test "a read of output from another node lets a signal through, and can be repeated" {
	join_node b a
	retry_on ENOENT,EROFS touch "$T/b/mnt/queues/q/submit/k"
	"$RINGFS_BIN" work -m "$T/b/mnt" --queue q --once -- sh -c 'seq 9999' >"$T/printed"
	sync status
	wait_for 10 cmp queues/q/output/k "$T/printed"
	perl -e 'use Time::HiRes "ualarm"; open F, "queues/q/output/k" or die $!;
		kill STOP => @ARGV; $SIG{ALRM} = sub {}; ualarm 1e4, 1e4;
		print while sysread F, $_, 99;
		$!{EINTR} or die "not interrupted: $!";
		ualarm 0; kill CONT => @ARGV; print <F>' "$(pid_of b)" >"$T/read"
	cmp "$T/read" "$T/printed"
}

@test "call gives the whole answer when it is stopped and continued" {
	spawn "$RINGFS_BIN" serve slow -- sh -c 'sleep 0.3; cat'
	local server=$!
	wait_for 10 cat call/slow/k
	run -0 with_stops "$RINGFS_BIN" call slow k <<<request
	output_is <<<request
	kill $server
	wait $server
}

@test "a one-way request that waits for another node lets a signal through, and is sent once" {
	join_node b a
	spawn "$RINGFS_BIN" serve -m "$T/b/mnt" -j1 log -- sh -c 'cat >>"$0"' "$T/lines"
	local server=$!
	wait_for 10 cat call/log/.b
	kill -STOP "$(pid_of b)"
	run perl -e 'use Time::HiRes "ualarm"; open F, ">call/log/.b" or die $!;
		$SIG{ALRM} = sub {}; ualarm 1e4, 1e4; print syswrite(F, "line\n") // $!; ualarm 0'
	kill -CONT "$(pid_of b)"
	output_is <<<5
	wait_for 10 test -s "$T/lines"
	kill $server
	wait $server
	[ "$(<"$T/lines")" = line ]
}
