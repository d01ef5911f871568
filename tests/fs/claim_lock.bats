#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `flock keys/K COMMAND` claims a key and is its worker (ringfs-tree.5).
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

attribute() { # KEY NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$M/keys/$1"
}

is_offered() { # KEY
	[ "$(attribute "$1" state)" = offered ]
}

# Lock PATH in the background until killed. $! is the only process that has the lock.
hold() { # PATH
	spawn flock -n --no-fork "$M/$1" sh -c ': >"$0"; exec sleep 50' "${1##*/}.began"
	wait_for 10 test -e "${1##*/}.began"
}

# Return when the daemon has handled all earlier closes, and what they have caused.
settle() {
	flock -n "$M/keys/probe" false || true
	wait_for 10 is_offered probe
}

status_is() { # STATUS COMMAND...
	local status=0
	"${@:2}" || status=$?
	((status == $1))
}

has_lines() { # N FILE
	(($(wc -l <"$2") >= $1))
}

@test "flock claims a key, and its command finishes it" {
	one_node
	cd "$M"
	run -0 flock -n keys/k sh -c 'ls owned; rm owned/k'
	[ "$output" = k ]
	[ ! -e keys/k ]
}

@test "the key of a command that fails, or is killed, is offered after a failed attempt" {
	one_node
	run -3 flock -n "$M/keys/failed" sh -c 'exit 3'
	hold keys/killed
	kill -KILL $!
	for k in failed killed; do
		wait_for 10 test -e "$M/recover/$k"
		[ "$(attribute $k attempts)" = 1 ]
		[ "$(attribute $k error)" = "its worker has ended" ]
	done
}

@test "flock claims a key of a queue, too" {
	one_node
	mkdir "$M/queues/q"
	run -1 flock -n "$M/queues/q/keys/k" false
	wait_for 10 test -e "$M/queues/q/recover/k"
}

@test "flock takes a key that is offered here, and excludes a second command" {
	one_node
	offer k
	hold keys/k
	[ -e "$M/owned/k" ]
	run -1 flock -n "$M/keys/k" echo ran
	[ -z "$output" ]
	kill -KILL $!
	wait_for 10 is_offered k
}

@test "no command runs during the backoff of its key" {
	one_node
	ringfs queue / backoff=1h..1h
	run -1 flock -n "$M/keys/k" false
	run -1 flock -n "$M/keys/k" echo ran
	[ -z "$output" ]
	wait_for 10 is_offered k
	run -1 flock "$M/keys/k" echo ran
	[ -z "$output" ]
}

@test "a command that waits for the lock does not run after the key was given back" {
	one_node
	ringfs queue / backoff=1h..1h
	hold keys/k
	local worker=$!
	spawn flock "$M/keys/k" touch ran
	wait_for 10 in_flock $!
	mv "$M/owned/k" "$M/recover/"
	kill -KILL "$worker"
	exits_with 1 $!
	[ ! -e ran ]
}

@test "a lock makes a worker, however the new key was opened" {
	one_node
	flock 9 9>"$M/keys/truncated"
	flock 9 9>>"$M/keys/appended"
	flock 9 9<>"$M/keys/both"
	(set -C && { flock 9 && echo note >&9; } 9>"$M/keys/exclusive")
	for k in truncated appended both exclusive; do wait_for 10 is_offered $k; done
	[ "$(<"$M/keys/exclusive")" = note ]
}

@test "while the file that has claimed a key is open, only it gets an exclusive lock in keys/" {
	one_node
	exec 7>"$M/keys/k"
	run -1 flock -n "$M/keys/k" touch ran
	run -1 flock "$M/keys/k" touch ran
	[ ! -e ran ]
	flock -n --shared "$M/keys/k" true
	flock -n "$M/owned/k" true
	flock 7
	exec 7>&-
	wait_for 10 is_offered k
}

@test "a second claim fails and leaves the note alone, even if the key's worker makes it" {
	one_node
	cd "$M"
	flock -n keys/k sh -c 'echo charged >owned/k && ! touch keys/k && ! (: >keys/k)'
	[ "$(<keys/k)" = charged ]
}

@test "of several commands that start together, the key goes with the one that runs" {
	one_node
	ringfs queue / backoff=1h..1h
	for k in {1..20}; do
		local pids=()
		for _ in 1 2 3 4; do
			spawn flock -n "$M/keys/$k" sh -c 'echo "$0" >>ran; false' "$k" 2>/dev/null
			pids+=($!)
		done
		wait "${pids[@]}" || true
	done
	seq 20 | diff - ran
	for k in {1..20}; do wait_for 10 is_offered "$k"; done
}

@test "a lock that only guards an edit leaves a claim alone" {
	one_node
	cd "$M"
	touch keys/a keys/b
	flock owned/a true
	flock keys/b true
	flock --shared keys/c true
	{ flock --shared 9 && echo note >&9; } 9>keys/d
	settle
	run -0 ls owned
	output_is <<<$'a\nb\nc\nd'
}

@test "flock does not take a job that waits in a queue" {
	one_node
	mkdir "$M/queues/q"
	touch "$M/queues/q/submit/k"
	run ! flock -n "$M/queues/q/keys/k" true
	settle
	[ "$(getfattr --absolute-names --only-values -n user.ring.attempts "$M/queues/q/keys/k")" = 0 ]
}

@test "a worker in keys/ stays one through an upgrade" {
	one_node
	hold keys/k
	ringfs upgrade
	settle
	[ -e "$M/owned/k" ]
	kill -KILL $!
	wait_for 10 is_offered k
}

@test "a key that is created before an upgrade and locked after it gets its worker" {
	need python3
	one_node
	python3 -c 'import fcntl, os, subprocess, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
subprocess.run([sys.argv[2], "upgrade"], check=True)
fcntl.flock(fd, fcntl.LOCK_EX)' "$M/keys/k" "$RINGFS_BIN"
	wait_for 10 is_offered k
}

# Lock PATH, and create MODE.locked. Once that is removed, print the error of a read or
# write, remove the key, and close the file.
FINISH_AND_CLOSE='import errno, fcntl, os, sys, time
mount, path, mode = sys.argv[1:]
with open(f"{mount}/{path}", mode, buffering=0) as file:
    fcntl.flock(file, fcntl.LOCK_EX)
    open(f"{mode}.locked", "w").close()
    while os.path.exists(f"{mode}.locked"): time.sleep(0.02)
    try: os.read(file.fileno(), 1) if file.readable() else file.write(b"x")
    except OSError as e: print(errno.errorcode[e.errno])
    os.remove(f"{mount}/keys/{os.path.basename(path)}")'

# bats test_tags=kernels,separate
@test "a kept worker's file can only be closed, and that succeeds whatever was looked up" {
	need python3
	one_node --lease 20s
	offer taken
	spawn python3 -c "$FINISH_AND_CLOSE" "$M" keys/claimed xb >claimer
	local claimer=$!
	spawn python3 -c "$FINISH_AND_CLOSE" "$M" recover/taken rb >taker
	local taker=$!
	wait_for 10 test -e xb.locked -a -e rb.locked
	echo note >"$M/owned/claimed"
	for _ in 1 2; do
		kill_node a
		start_node a
		ls -l "$M"/{keys,owned}/*
		ringfs upgrade
		cat "$M/keys/claimed" >copy
		[ "$(<copy)" = note ]
	done
	mv "$M/owned/taken" "$M/recover/"
	wait_for 10 test -e "$M/recover/taken"
	rm {xb,rb}.locked
	exits_with 0 "$claimer"
	exits_with 0 "$taker"
	[ "$(cat claimer taker)" = $'ENOTCONN\nENOTCONN' ]
	[ -z "$(ls "$M/keys")" ]
}

# ---- In a cluster ----

three() {
	need root ip nsenter
	cluster 3
	M=$(mnt n1)
}

@test "a key that another node holds is a conflict for flock -n, but one that is offered there is an error" {
	three
	insist touch "$M/keys/k"
	local other
	other=$(mnt n2)/keys/k
	wait_for 10 test -e "$other"
	for mode in --exclusive --shared; do
		wait_for 10 status_is 42 flock -n -E 42 $mode "$other" touch ran
	done
	run -71 flock "$other" touch ran
	output_is <<<"flock: $other: No locks available"
	insist mv "$M/owned/k" "$M/recover/"
	wait_for 10 test -e "$M/recover/k"
	wait_for 10 status_is 71 flock -n -E 42 "$other" touch ran
	[ ! -e ran ]
}

@test "of commands that start together on three nodes, one runs, and the others get a conflict" {
	MEMBER_ARGS=(--lease 20s)
	three
	for k in {1..10}; do
		local pids=()
		mkfifo "$k.go"
		for id in n1 n2 n3; do
			spawn sh -c 'flock -n -E 42 "$0" sh -c "echo ran; read -r _ <$1" || echo $?' \
				"$(mnt $id)/keys/$k" "$k.go" >>"$k.out" 2>&1
			pids+=($!)
		done
		wait_for 20 has_lines 3 "$k.out"
		echo >"$k.go"
		wait "${pids[@]}"
		[ "$(sort "$k.out")" = $'42\n42\nran' ]
	done
}
