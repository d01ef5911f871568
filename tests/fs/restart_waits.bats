#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Calls that name a file wait for the next daemon (ringfs-mount.8, "While no daemon runs").
# Most tests have a lease that outlasts them, so a wait that should end fails the test.
# ring/planned_restart.bats has the tests of SIGUSR2.
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../lib/persistent
load ../lib/calls

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	export LC_ALL=C
}

begin() { # LOCKED-KEY...
	one_node --lease 5m
	lock_keys "$@"
}

# bats test_tags=check,kernels,kernels-changed
@test "the calls of a worker whose key is kept wait through a crash" {
	need getfattr
	begin note rm keys 'done' attempt
	local attempt
	attempt=$M/$(getfattr --absolute-names --only-values -n user.ring.path "$M/owned/attempt")
	kill_node a
	call sh -c 'echo half >"$0/owned/.note" && mv "$0/owned/.note" "$0/owned/note"' "$M"
	call bash -c 'cd "$0" && rm owned/rm' "$M"
	call rm "$M/keys/keys"
	call mv "$M/owned/done" "$M/done/"
	call rm "$attempt"
	if ! kernel_resends; then
		calls_fail 'not connected'
		return
	fi
	calls_wait
	start_node a
	calls_succeed
	[ "$(ls "$M/keys")" = note ]
	[ "$(<"$M/owned/note")" = half ]
}

# bats test_tags=timed
@test "other calls wait through a short restart, also on a node without locks" {
	begin
	echo old >"$M/model/v"
	stop_node a
	call touch "$M/keys/claim"
	call grep -qx old "$M/model/v"
	call sh -c 'echo order >"$0/submit/job"' "$M"
	call "$RINGFS_BIN" submit -m "$M" other
	calls_wait
	start_node a
	calls_succeed
	[ -e "$M/owned/claim" ]
	[ "$(<"$M/keys/job")" = order ]
	[ -e "$M/keys/other" ]
}

# bats test_tags=kernels,kernels-changed
@test "while a kept key waits for the lease, every other call ends" {
	begin kept
	touch "$M/keys/plain"
	mkdir "$M/queues/q"
	kill_node a
	local path
	for path in status/state leading/boss owned/plain model/v keys/new queues/q/owned/kept; do
		run -1 timeout -s KILL 60 cat "$M/$path"
		[[ $output == *'not connected'* ]]
	done
	df "$M"
	run -2 timeout -s KILL 60 ls "$M/keys"
	kernel_resends || return 0
	call cat "$M/owned/kept"
	calls_wait
	start_node a
	calls_succeed
}

# bats test_tags=timed
@test "what tells whether the node is alive or has a key does not wait" {
	begin kept
	touch "$M/keys/plain"
	kill_node a
	call cat "$M/model/v"
	calls_wait
	run -1 cat "$M/status/state"
	run -1 test -e "$M/leading/boss"
	run -1 test -e "$M/owned/plain"
	run -2 ls "$M/keys"
	run ! ringfs status -m "$M"
	in_request "${CALLS[0]}"
}

@test "if no daemon returns, the calls of a worker fail when the lease ends" {
	one_node
	lock_keys job
	kill_node a
	call rm "$M/owned/job"
	calls_fail 'not connected'
	wait_for 10 test ! -d "$M/keys"
}

@test "the wait follows a lease that was raised" {
	one_node
	ringfs queue -m "$M" / lease=5m
	wait_for 20 grep -qE '^left_ms [0-9]{6}' "$M/status/lease"
	lock_keys job
	kill_node a
	call rm "$M/owned/job"
	calls_wait
	run -1 cat "$M/model/v" # takes longer than the former lease
	start_node a
	calls_succeed
}

# bats test_tags=kernels,kernels-changed
@test "a fatal signal ends a wait, and a handled one does not" {
	begin job
	kill_node a
	kernel_resends || return 0
	call cat "$M/owned/job"
	call perl -e '$SIG{USR1} = sub {}; stat shift or die $!' "$M/keys/job"
	calls_wait
	kill -USR1 "${CALLS[1]}"
	kill -TERM "${CALLS[0]}"
	exits_with 143 "${CALLS[0]}"
	start_node a
	exits_with 0 "${CALLS[1]}"
}

@test "ringfs umount removes the mount after a crash under a lock, and ends the waits" {
	begin job other
	kill_node a
	call cat "$M/keys/job"
	calls_wait
	kill "${LOCKERS[@]}"
	wait "${LOCKERS[@]}" || true
	ringfs umount "$M"
	run ! is_mounted "$M"
	calls_fail 'not connected'
}

@test "a ringfs umount that an open lock defeats ends no wait" {
	begin job
	kill_node a
	call rm "$M/owned/job"
	calls_wait
	run -1 ringfs umount "$M"
	start_node a
	calls_succeed
}

# bats test_tags=kernels,kernels-changed
@test "an unlock succeeds while no daemon runs, and its key is not kept" {
	begin kept
	exec 7>"$M/keys/unlocked"
	flock 7
	stop_at_once a
	flock -u 7
	run -1 timeout -s KILL 60 cat "$M/owned/unlocked"
	start_node a 7>&-
	[ "$(ls "$M/owned")" = kept ]
	wait_for 10 test -e "$M/recover/unlocked"
	exec 7>&-
}

is_blocked_thread_of() { # PID
	grep -qs ') D ' "/proc/$1"/task/*/stat
}

# On some kernels, the holder's child cannot be killed while it waits for that lock.
# bats test_tags=kernels,kernels-changed
@test "a call that has the lock of owned/ does not keep the next daemon out" {
	need python3
	kernel_resends || return 0
	begin job
	touch "$M/keys/plain" # its DELETE event needs that lock
	wait_for 10 has_announced "$M"
	call python3 -c '
import os, signal, sys
os.stat(sys.argv[1])  # so that the directories are cached
os.kill(int(sys.argv[2]), signal.SIGSTOP)
while open(f"/proc/{sys.argv[2]}/stat").read().split()[2] != "T":
    pass
open("stopped", "w").close()
os.unlink(sys.argv[1])' "$M/owned/job" "$(pid_of a)"
	wait_for 10 test -e stopped
	calls_wait
	kill_node a
	start_node a
	calls_succeed
	[ "$(ls "$M/keys")" = plain ]
}

@test "nor does one that the last herald is stuck behind, whose call is not carried out" {
	SHARED_COMMITS=no RINGFS_DISK=$PWD/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 one_node --lease 5m --op-timeout 60s
	lock_keys job
	touch "$M/keys/plain"
	watch_dirs keys
	local herald
	herald=$(herald_of a)
	kill -STOP "$herald"
	offer new
	echo stuck >disk
	spawn perl -e 'unlink shift' "$M/keys/plain" # has the lock until the crash
	wait_for 10 in_request $!
	pause 0.3
	call perl -e 'unlink shift or die $!' "$M/keys/job"
	calls_wait
	kill -CONT "$herald"
	wait_for 10 is_blocked_thread_of "$herald"
	kill_node a
	start_node a
	calls_succeed
	[ ! -e "$M/keys/job" ]
	wait_for 10 test -e "$M/recover/new"
}

@test "an open that cannot begin again with a lookup fails with ENOTCONN" {
	need python3
	begin job
	mkfifo go
	call python3 -c '
import os, sys
path = os.open(sys.argv[1], os.O_PATH)
open("go").read()
open(f"/proc/self/fd/{path}")' "$M/owned/job"
	exec 7>go
	kill_node a
	exec 7>&-
	calls_fail 'not connected'
}

@test "where the kernel limits the time of requests, a wait for the next daemon ends before" {
	need root unshare
	mkdir -p mnt settings/fuse
	echo 4 >settings/fuse/default_request_timeout
	cat >script <<-'SHELL'
		mount --bind settings /proc/sys/fs
		"$RINGFS_BIN" mount --state state --bind 127.0.0.1:0 --lease 5m mnt
		exec 7>mnt/keys/job
		flock 7
		test -e mnt/owned/job
		kill -9 "$(<state/lock)"
		while test -e mnt/status/state; do sleep 0.1; done
		timeout -s KILL 60 cat mnt/owned/job 2>&1 | grep 'not connected'
	SHELL
	RINGFS_BIN=$RINGFS_BIN unshare --mount --pid --fork --mount-proc bash -e script 3>&-
}

@test "tail goes on if a restart comes while it has a log open, and prints each event once" {
	need strace
	one_node
	echo 0 >>"$M/events/t"
	# It opens t.1 after t. This makes it spend most of its time in between.
	spawn strace -D -o /dev/null -P t.1 -e inject=openat:delay_enter=300ms \
		"$RINGFS_BIN" tail -m "$M" -n 1 t >out 2>errors
	local i tail=$!
	for i in 1 2 3; do
		wait_for 20 grep -qx $((i - 1)) out || fail "$(<errors)"
		echo wake$i >>"$M/events/t"
		stop_node a
		start_node a
		echo $i >>"$M/events/t"
	done
	wait_for 20 grep -qx 3 out || fail "$(<errors)"
	[ -z "$(sort out | uniq -d)" ]
	kill "$tail"
}
