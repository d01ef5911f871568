#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# flock(1) on a mount: local locks, one for each life of a key.

load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	one_node
}

local_teardown() { # ends the flocks of hold(), through their fifos
	local f
	for f in "$BATS_TEST_TMPDIR"/*.held; do
		[ -e "$f" ] && echo 1<>"$f"
	done
	cd /
}

# Holds a lock in the background until let_go. $! is the pid.
hold() { # NAME FLOCK-ARG...
	local held=$BATS_TEST_TMPDIR/$1.held
	mkfifo "$held"
	shift
	spawn flock "$@" sh -c 'echo >"$0.taken"; read -r _ <"$0"' "$held"
	echo $! >"$held.pid"
	wait_for 10 test -e "$held.taken"
}

let_go() { # NAME: returns when the lock is released
	local held=$BATS_TEST_TMPDIR/$1.held
	echo >"$held"
	wait "$(<"$held.pid")" || true
	rm "$held"{,.taken,.pid}
}

# Waits for a lock in the background; then appends LINE to the file "order".
queue() { # LINE FLOCK-ARG...
	local line=$1
	shift
	# One file each, because flock writes its message in pieces.
	queued=$((queued + 1))
	spawn flock "$@" sh -c 'echo "$0" >>order' "$line" \
		2>"complaints.$queued"
	wait_for 10 in_flock $!
}

@test "one lock for a key, whichever directory its file is opened in" {
	touch "$M/keys/k"
	hold one "$M/keys/k"
	run -1 flock -n "$M/owned/k" true
	run -1 flock -n "$M/keys/k" true
	run -9 flock -n -E 9 "$M/keys/k" true
	flock -n "$M/keys/other" true
	let_go one
	flock -n "$M/owned/k" true
}

@test "any number of LOCK_SH are held together, a LOCK_EX only alone" {
	touch "$M/keys/k"
	hold one -s "$M/keys/k"
	hold two -s "$M/owned/k"
	run -1 flock -n "$M/keys/k" true
	let_go one
	run -1 flock -n "$M/keys/k" true
	let_go two
	flock -n "$M/keys/k" true
}

@test "a lock is given to waiters in the order of their requests" {
	touch "$M/keys/k"
	hold one "$M/keys/k"
	for i in {1..10}; do queue "$i" "$M/keys/k"; done
	let_go one
	wait_for 10 eval '[ "$(wc -l <order)" = 10 ]'
	seq 10 | diff - order
}

@test "a waiter for LOCK_EX is not starved by others with LOCK_SH" {
	touch "$M/keys/k"
	hold one -s "$M/keys/k"
	queue exclusive "$M/keys/k"
	queue shared -s "$M/keys/k"
	run -1 flock -s -n "$M/keys/k" true
	[ ! -e order ]
	let_go one
	wait_for 10 eval '[ "$(wc -l <order)" = 2 ]'
	diff order - <<<$'exclusive\nshared'
}

@test "the same open file changes from LOCK_SH to LOCK_EX and back" {
	touch "$M/keys/k"
	exec 7<"$M/keys/k"
	flock -s 7
	flock -n 7
	run -1 flock -s -n "$M/keys/k" true
	flock -s 7
	flock -s -n "$M/keys/k" true
	hold one -s "$M/keys/k"
	run -1 flock -n 7
	flock -s -n 7
	flock -u 7
	exec 7<&-
	let_go one
}

@test "a lock ends with the last close, inherited descriptors included" {
	touch "$M/keys/k"
	exec 7<"$M/keys/k"
	flock 7
	spawn sleep 20
	heir=$!
	exec 7<&-
	run -1 flock -n "$M/keys/k" true
	kill -KILL "$heir"
	wait_for 10 flock -n "$M/keys/k" true
	for _ in {1..100}; do flock -n "$M/keys/k" true; done
}

ends_soon() { # PID SIGNAL
	kill "-$2" "$1"
	wait_for 10 gone "$1"
}

# bats test_tags=kernels-changed,timed
@test "a signal ends a wait, and the waiters behind it go on" {
	touch "$M/keys/k"
	hold one -s "$M/keys/k"
	for signal in TERM KILL; do
		queue never "$M/keys/k"
		waiter=$!
		queue "after $signal" -s "$M/keys/k"
		ends_soon "$waiter" "$signal"
		wait_for 10 grep -qx "after $signal" order
	done
	run -1 grep never order
	run -1 flock -w 0.1 "$M/keys/k" true
	let_go one
}

@test "when the key is finished, waiters are told: Stale file handle" {
	touch "$M/keys/k"
	hold one "$M/keys/k"
	queue never "$M/keys/k"
	first=$!
	queue never -s "$M/owned/k"
	second=$!
	rm "$M/keys/k"
	for waiter in "$first" "$second"; do
		status=0
		wait "$waiter" || status=$?
		[ "$status" = 65 ]
	done
	diff <(sort complaints.*) - <<-EOT
		flock: $M/keys/k: Stale file handle
		flock: $M/owned/k: Stale file handle
	EOT
	[ ! -e order ]
	flock -n "$M/keys/k" true # the next life has a lock of its own
	let_go one
}

@test "a file of a former life answers Stale file handle to flock, and is a conflict with -n" {
	touch "$M/keys/k"
	exec 7<"$M/keys/k"
	rm "$M/keys/k"
	touch "$M/keys/k"
	run -1 flock -n 7
	run -65 flock 7
	output_is <<<"flock: 7: Stale file handle"
	flock -u 7
	flock -n "$M/keys/k" true
	exec 7<&-
}

@test "a lock is over when its key is given back and taken again" {
	touch "$M/keys/k"
	hold one "$M/owned/k"
	queue never "$M/keys/k"
	waiter=$!
	mv "$M/owned/k" "$M/recover/"
	wait_for 10 test -e "$M/recover/k"
	mv "$M/recover/k" "$M/owned/"
	status=0
	wait "$waiter" || status=$?
	[ "$status" = 65 ]
	flock -n "$M/owned/k" true
	let_go one
}

@test "other files and directories have locks of their own" {
	touch "$M/keys/k"
	for f in status/state status/json peers/a ctl keys owned .; do
		hold one "$M/$f"
		run -1 flock -n "$M/$f" true
		flock -n "$M/keys/k" true
		flock -n "$M/status/reason" true
		let_go one
	done
	hold one "$M/peers/self"
	run -1 flock -n "$M/peers/a" true
	let_go one
}

@test "POSIX record locks are refused: No locks available" {
	touch "$M/keys/k"
	for f in keys/k owned/k status/state ctl; do
		run -0 "$TOOLS/lockf" "$M/$f"
		output_is <<-'EOT'
			F_GETLK: No locks available
			F_SETLK: No locks available
			F_SETLKW: No locks available
		EOT
	done
}

@test "when the node stops, waiters are told: No locks available" {
	touch "$M/keys/k"
	hold one "$M/keys/k"
	queue never "$M/keys/k"
	waiter=$!
	stop_node a
	status=0
	wait "$waiter" || status=$?
	[ "$status" = 71 ]
	grep -q "No locks available" complaints.*
	let_go one
}

# Starts a node that sees a kernel which aborts slow requests: in a mount
# namespace of its own, the settings are replaced. Nobody could unmount there later.
start_impatient() { # DEFAULT MOST [ARG...]: seconds; $SHIM is preloaded
	mkdir -p b/mnt settings/fuse
	echo "$1" >settings/fuse/default_request_timeout
	echo "$2" >settings/fuse/max_request_timeout
	spawn unshare --mount --propagation private sh -c '
		export LD_PRELOAD=$SHIM ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0
		mount --bind settings /proc/sys/fs && exec "$@"' - \
		"$RINGFS_BIN" mount -f -o persistent=no --state "$PWD/b/state" --name b \
		--bind 127.0.0.1:0 "${@:3}" "$PWD/b/mnt" </dev/null >>"$(log_of b)" 2>&1
	echo $! >b.pid
	wait_for 10 inside grep -qx ready b/mnt/status/state
}

inside() {
	nsenter -t "$(pid_of b)" -m --wdns="$PWD" "$@"
}

@test "where the kernel limits the time of requests, an open of next ends before" {
	need root unshare nsenter
	start_impatient 2 0
	wait_for 10 inside mkdir b/mnt/queues/q
	run -1 inside bash -c 'exec 7<>b/mnt/queues/q/next'
	[[ $output == *"temporarily unavailable"* ]]
	wait_for 10 inside grep -qx 0 b/mnt/queues/q/status/workers
}

@test "where the kernel limits the time of requests, a call that waits for its commit ends before" {
	need root unshare nsenter
	SHIM=$TOOLS/../shim/disk.so RINGFS_DISK=$PWD/disk start_impatient 4 0 \
		--op-timeout 60s --lease 300s
	inside touch b/mnt/keys/quick
	echo delay 12000 >disk # the claim would succeed after that
	run -1 inside touch b/mnt/keys/slow
	rm disk
	[[ $output == *"timed out"* ]]
	wait_for 10 inside touch b/mnt/keys/later
}

@test "where the kernel limits the time of requests, lead waits for longer, and keeps its place" {
	local name pids=()
	need root unshare nsenter
	start_impatient 2 0
	mkfifo b.held
	for name in first second third; do
		spawn inside "$RINGFS_BIN" lead -m b/mnt --value $name e -- \
			sh -c "echo $name >>order; [ $name != first ] || read -r _ <b.held"
		pids+=($!)
		wait_for 10 inside awk '/^(leader|waiting)/ { n += NF - 1 } END { exit n < '${#pids[@]}' }' b/mnt/leaders/e
	done
	sleep 4 # negative control
	echo >b.held
	wait "${pids[1]}"
	wait "${pids[2]}"
	[ "$(xargs <order)" = "first second third" ]
}

@test "where the kernel limits the time of requests, call waits for a slower handler" {
	need root unshare nsenter
	start_impatient 2 0
	spawn inside "$RINGFS_BIN" serve -m b/mnt count -- \
		sh -c '[ "$RINGFS_KEY" = probe ] || sleep 4; wc -c'
	wait_for 10 inside "$RINGFS_BIN" call -m b/mnt count probe </dev/null
	[ "$(head -c 20000000 /dev/zero | inside "$RINGFS_BIN" call -m b/mnt count k)" = 20000000 ]
}

# bats test_tags=timed
@test "where the kernel limits the time of requests, a wait ends before: No locks available" {
	need root unshare nsenter
	start_impatient 60 6
	inside touch b/mnt/keys/k
	mkfifo b.held
	spawn inside flock b/mnt/keys/k sh -c 'echo >taken; read -r _ <b.held'
	wait_for 10 test -e taken
	begin=${EPOCHREALTIME/./}
	run -71 inside flock b/mnt/keys/k true
	took=$(((${EPOCHREALTIME/./} - begin) / 1000))
	output_is <<<"flock: b/mnt/keys/k: No locks available"
	((took >= 4400)) || fail "it took $took ms"
	echo >b.held
}
