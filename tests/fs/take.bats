#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The file `take` on one node, at the top level and in a queue.
# shellcheck disable=SC2016 # inner shells have their own variables

load ../helper
load ../lib/take

local_setup() {
	need fuse getfattr
	T=$BATS_TEST_TMPDIR
	cd "$T" || return
}

local_teardown() {
	exec 7>&- 8>&- 9>&-
	cd /
}

start() { # [ARG...]
	one_node "$@"
	make_roots
	Q=${ROOTS[1]}
}

has_workers() { # N: in the queue
	[ "$(<"$Q/status/workers")" = "$1" ]
}

# Let three copies of COMMAND ROOT work on keys with awkward names. Each must run once.
check_worker() { # COMMAND...
	local root pids keys=(k{1..12} -dash 'two words' 'back\slash' ' edge ')
	mkdir bin
	printf '%s\n' '#!/bin/sh' 'cat "./$1" >>"$RAN"' >bin/ship
	chmod +x bin/ship
	start
	for root in "${ROOTS[@]}"; do
		pids=()
		submit "$root" "${keys[@]:0:4}"
		for _ in 1 2 3; do
			RAN=$T/ran PATH=$T/bin:$PATH spawn setsid "$@" "$root"
			pids+=($!)
			wait_for 10 kill -0 -- "-$!" # or the others could finish before it has a group
		done
		submit "$root" "${keys[@]:4}"
		wait_for 30 has_no_keys "$root"
		kill -KILL -- "${pids[@]/#/-}"
		wait "${pids[@]}" 2>/dev/null || true
		diff <(printf 'note of %s\n' "${keys[@]}" | sort) <(sort ran)
		rm ran
	done
}

@test "the worker loop runs each key once in dash" {
	need dash
	check_worker dash -c "$WORKER_LOOP"
}

# bats test_tags=check
@test "the worker loop runs each key once in bash" {
	check_worker bash -c "$WORKER_LOOP"
}

# bats test_tags=kernels
@test "the worker loop runs each key once in BusyBox, which polls first" {
	need busybox
	check_worker busybox sh -c "$WORKER_LOOP"
}

@test "a worker in Python runs each key once" {
	need python3
	check_worker python3 -c '
import os, subprocess, sys
os.chdir(sys.argv[1])
while True:
    with open("take", "r+") as take:
        job = take.read()[:-1]
        subprocess.run(["ship", job], check=True)
        os.unlink(job)'
}

@test "a worker in Node.js runs each key once, woken by events alone" {
	need node
	check_worker node -e '
const fs = require("fs"), { execFileSync } = require("child_process");
process.chdir(process.argv[1]);
const open = () => fs.openSync("take", fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
let take = open();
function work() {
  for (;;) {
    let job;
    try { job = fs.readFileSync(take, "utf8").slice(0, -1); }
    catch (e) { if (e.code === "EAGAIN") return; throw e; }
    execFileSync("ship", [job]);
    fs.unlinkSync(job);
    fs.closeSync(take);
    take = open();
  }
}
fs.watch("status", work);
work();'
}

@test "opening takes nothing, and the first read takes the oldest key" {
	start
	for root in "${ROOTS[@]}"; do
		cd "$root"
		grep -x take <(ls)
		exec 7<>take 8<>take
		submit . z a
		wait_for 10 test -e recover/a
		[ -z "$(cat take)" ]
		run ! bash -c ': >take'
		read -r job <&8
		[[ $job == .attempts/*/z ]]
		[ "$(<"$job")" = 'note of z' ]
		[ "$(ls owned)" = z ]
		[ "$(stat -L -c %s /dev/fd/8)" = 0 ]
		run -1 flock -n owned/z true
		run -1 read -r <&8
		mv "$job" done/
		exec 7>&- 8>&-
		[ "$(ls recover)" = a ]
	done
}

# bats test_tags=kernels
@test "the path is served by offset: take supports pread and lseek, and a read past the end delivers no key" {
	need python3
	start
	for root in "${ROOTS[@]}"; do
		cd "$root"
		submit . $'two\nlines'
		python3 -c '
import os
take = os.open("take", os.O_RDWR)
assert os.pread(take, 10, 1000) == b""
os.close(take)
take = os.open("take", os.O_RDWR)
path = os.read(take, 1000)
assert path.endswith(b"/two\nlines\n"), path
assert os.getxattr(path[:-1], "user.ring.attempts") == b"0"
assert os.pread(take, 4, 2) == path[2:6]
assert os.lseek(take, 0, os.SEEK_SET) == 0 and os.read(take, 1000) == path
os.unlink(path[:-1])
assert os.pread(take, 1000, 0) == path'
	done
}

# bats test_tags=kernels
@test "BusyBox's cat, which uses sendfile, reads each path although the size is 0" {
	need busybox
	start
	for root in "${ROOTS[@]}"; do
		cd "$root"
		submit . a b
		exec 7<>take 8<>take
		[ "$(busybox cat take | wc -c)" = 0 ]
		[ "$(stat -c %s - <&7)" = 0 ]
		[[ $(busybox cat <&7) == .attempts/*/a ]]
		[[ $(busybox cat <&8) == .attempts/*/b ]]
		exec 7>&- 8>&-
	done
}

@test "output/ lists the attempts of work, but not those of take or a claim" {
	start
	cd "$Q"
	submit . finished parked retried running
	for dir in 'done' parked parked; do { read -r job && mv "$job" $dir/; } <>take; done
	exec 7<>take
	read -r <&7
	touch keys/claimed
	mv owned/claimed done/
	[ -z "$(ls output)" ]
	run -1 cat output/finished
	[[ $output == *'No data available'* ]]
	mv parked/retried recover/
	spawn "$RINGFS_BIN" work -m "$M" -Q q -- echo 7>&-
	wait_for 20 test -e done/retried
	kill $!
	wait $!
	[ "$(ls output)" = retried ]
	tar -cf "$T/backup.tar" output
}

# bats test_tags=check
@test "killing the reader of a path is a failed attempt, and killing a waiter is not" {
	start
	for root in "${ROOTS[@]}"; do
		block_reader "$root" waiter
		kill -TERM "$READER"
		exits_with 143 "$READER"
		submit "$root" k
		start_reader "$root" worker
		wait_for 10 has_read worker k
		has_failures "$root" k 0
		end_process "$READER"
		wait_for 10 has_failures "$root" k 1
		[ ! -e "$root/$(<worker)" ]
		rm worker
	done
}

@test "a poll asks for a key, and a close returns the unread key without a failure" {
	start
	for root in "${ROOTS[@]}"; do
		exec 7<>"$root/take"
		run -1 is_readable <&7
		[ "$root" = "$M" ] || wait_for 10 has_workers 1
		submit "$root" k
		wait_for 10 test -e "$root/owned/k"
		is_readable <&7
		exec 7>&-
		wait_for 10 test -e "$root/recover/k"
		has_failures "$root" k 0
	done
}

@test "a stopped worker loses its reserved key without a failure, and then asks again" {
	local i pids=()
	start
	for i in 0 1; do
		spawn bash -c 'exec <>"$0/take"; read -t 0; kill -STOP $$; read -r job; echo "$job" >"$1"' \
			"${ROOTS[i]}" "stopped$i"
		pids+=($!)
		wait_for 10 grep -q '^State:.T' "/proc/$!/status"
		submit "${ROOTS[i]}" first
		wait_for 10 test -e "${ROOTS[i]}/owned/first"
	done
	for i in 0 1; do
		start_reader "${ROOTS[i]}" "other$i"
		wait_for 20 has_read "other$i" first
		has_failures "${ROOTS[i]}" first 0
		kill -CONT "${pids[i]}"
		submit "${ROOTS[i]}" second
		exits_with 0 "${pids[i]}"
		has_read "stopped$i" second
		end_process "$READER"
	done
}

# bats test_tags=kernels
@test "after EAGAIN or EINTR the request for a key stays active" {
	need python3
	start
	for root in "${ROOTS[@]}"; do
		exec 7<>"$root/take" 8<>"$root/take"
		run -1 try_read <&7
		[[ $output == *'Resource temporarily unavailable'* ]]
		run -1 python3 -c '
import os, signal
signal.signal(signal.SIGALRM, signal.default_int_handler)
signal.setitimer(signal.ITIMER_REAL, 0.5)
try: os.read(8, 100)
except KeyboardInterrupt: os._exit(1)'
		submit "$root" a b
		wait_for 10 test -e "$root/owned/a" -a -e "$root/owned/b"
		[[ $(try_read <&7) == */a ]]
		[[ $(cat <&8) == */b ]]
		exec 7>&- 8>&-
	done
}

@test "a key that is cancelled while it is reserved is not delivered" {
	start
	for root in "${ROOTS[@]}"; do
		exec 7<>"$root/take"
		run -1 is_readable <&7
		submit "$root" cancelled
		wait_for 10 test -e "$root/owned/cancelled"
		spawn env -C "$root" "$RINGFS_BIN" cancel cancelled 7>&-
		wait_for 10 test ! -e "$root/owned/cancelled" -o -e "$root/release/cancelled"
		submit "$root" wanted
		[[ $(cat <&7) == */wanted ]]
		exits_with 0 $!
		exec 7>&-
	done
}

@test "take at the top level works alongside mv and flock, and skips the keys of once" {
	start
	cd "$M"
	echo once only-once >ctl
	submit . first moved locked last
	exec 7<>take 8<>take
	read -r job <&7
	[[ $job == */first ]]
	mv recover/moved owned/
	exec 9<recover/locked
	flock 9
	read -r job <&8
	[[ $job == */last ]]
	[ "$(attribute . only-once state)" = offered ]
	exec 9<&- 9<>take
	read -r job <&9
	[[ $job == */locked ]]
}

@test "64 workers and a rival that uses mv run each of 500 keys once" {
	need python3
	start
	for root in "${ROOTS[@]}"; do
		cd "$root"
		seq 500 | ringfs submit -
		spawn python3 -c '
import os, threading
def work():
    while True:
        take = os.open("take", os.O_RDWR)
        job = os.read(take, 1000)[:-1]
        os.write(1, os.path.basename(job) + b"\n")
        os.unlink(job)
        os.close(take)
for _ in range(64): threading.Thread(target=work).start()
for key in sorted(os.listdir("recover"), key=int)[::7]:
    try: os.rename("recover/" + key, "owned/" + key)
    except OSError: continue
    os.write(1, key.encode() + b"\n")
    os.unlink("owned/" + key)' >>"$T/ran"
		wait_for 60 has_no_keys "$root"
		end_process $!
		diff <(seq 500) <(sort -n "$T/ran")
		rm "$T/ran"
	done
}

@test "a removed queue ends reads and polls with ENOENT" {
	start
	block_reader "$Q" blocked
	exec 7<>"$Q/take"
	run -1 is_readable <&7
	wait_for 10 has_workers 2
	rmdir "$Q"
	exits_with 1 "$READER"
	grep 'No such file' blocked.err
	wait_for 10 is_readable <&7
	mkdir "$Q"
	run -1 try_read <&7
	[[ $output == *'No such file'* ]]
}

@test "a daemon that stops ends a blocked read with EROFS" {
	start
	block_reader "$M" blocked
	stop_node a
	exits_with 1 "$READER"
	grep 'Read-only file system' blocked.err
}

@test "take gives keys only to authorized users, who then own the attempt's file" {
	need root setpriv
	as() { setpriv --reuid 12345 --regid 12345 --groups "$1" bash -c "$2"; }
	start --group 23456
	for root in "${ROOTS[@]}"; do
		cd "$root"
		submit . k
		run -1 as 1 'read -r job <>take'
		[[ $output == *'Permission denied'* ]]
		run -1 as 1 'cat take'
		as 23456 '{ read -r job && [ -O "$job" ] && rm "$job"; } <>take'
		has_no_keys .
	done
}

@test "a reader that loses the right to a private queue gets no key" {
	need root setpriv
	start --group 23456
	Q=$M/queues/private
	mkdir -m 700 "$Q"
	chgrp 23456 "$Q"
	chmod 770 "$Q"
	cd "$Q"
	spawn setpriv --reuid 12345 --regid 12345 --groups 23456 bash -c 'read -r job <>take' \
		2>"$T/error"
	wait_for 10 has_workers 1
	chmod 700 "$Q"
	submit . k
	exits_with 1 $!
	grep 'Permission denied' "$T/error"
	wait_for 10 test -e recover/k
	has_failures . k 0
}

# bats test_tags=check
@test "an upgrade keeps open take files in every state: idle, asking, blocked, reserved and delivered" {
	start
	for root in "${ROOTS[@]}"; do
		submit "$root" delivered reserved
		start_reader "$root" worker
		worker=$READER
		wait_for 10 has_read worker delivered
		exec 7<>"$root/take"
		is_readable <&7 || true
		wait_for 10 test -e "$root/owned/reserved"
		block_reader "$root" blocked
		exec 8<>"$root/take" 9<>"$root/take"
		run -1 is_readable <&8
		retry_on EBUSY ringfs upgrade

		[[ $(cat <&7) == */reserved ]]
		submit "$root" k1 k2 k3
		wait_for 10 has_read blocked 'k[12]'
		wait_for 10 test -e "$root/owned/k1" -a -e "$root/owned/k2"
		[ "$(ls "$root/recover")" = k3 ]
		[[ $(cat <&8) == */k[12] ]]
		[[ $(cat <&9) == */k3 ]]
		run -1 flock -n "$root/owned/delivered" true
		[ -e "$root/$(<worker)" ]
		end_process "$worker" "$READER"
		wait_for 10 has_failures "$root" delivered 1
		exec 7>&- 8>&- 9>&-
		rm worker blocked
	done
}

@test "a file that delivered its key before an upgrade takes no second key" {
	start
	for root in "${ROOTS[@]}"; do
		submit "$root" first second
		exec 7<>"$root/take"
		[[ $(cat <&7) == */first ]]
		retry_on EBUSY ringfs upgrade

		run -0 cat <&7
		[ -z "$output" ]
		[ "$(ls "$root/owned")" = first ]
		[ "$(ls "$root/recover")" = second ]
		exec 7>&-
	done
}
