#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A top-level key stays with its worker's lock through a restart of the daemon, and a node
# logs the keys that it has lost (ringfs-tree.5).
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../hosts
load ../cluster
load ../lib/calls
load ../lib/persistent

# A start on a busy machine takes less than this.
LONG_LEASE=(--lease 20s)

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

# Lock PATH in the background; $! is the only process that has the lock. After `end KEY`
# it finishes the key through the path of its attempt.
work_on() { # MOUNT PATH
	local k=${2##*/}
	spawn flock -n --no-fork "$1/$2" sh -c '
		attempt=$(getfattr --absolute-names --only-values -n user.ring.path "$0/owned/$1")
		mkfifo "$1.go"
		read -r _ <"$1.go"
		echo shipped >"$0/$attempt" && rm "$0/$attempt"' "$1" "$k"
	wait_for 10 test -p "$k.go"
}

end() { # KEY
	echo >"$1.go"
}

attribute() { # KEY NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$M/keys/$1"
}

# Check that the watcher has seen only the DELETE of the plain claim.
only_claim_has_gone() {
	wait_for 10 has_seen 'owned/ DELETE claim'
	wait_for 10 has_announced "$M"
	touch "$M/keys/last"
	wait_for 10 has_seen 'owned/ CREATE last'
	run -1 grep -vE ' (claim|last)$' seen
}

keeps_locks() { # COMMAND: that ends the daemon
	one_node "${LONG_LEASE[@]}"
	offer taken
	work_on "$M" recover/taken
	local taker=$!
	work_on "$M" keys/claimed
	local claimer=$!
	touch "$M/keys/claim"
	wait_for 10 has_announced "$M"
	watch_dirs owned recover
	"$1" a
	wait_for 10 has_seen 'owned/ DELETE claim'
	start_node a
	only_claim_has_gone
	[ -e "$M/recover/claim" ]
	run -1 flock -n "$M/keys/claimed" true
	end taken
	end claimed
	exits_with 0 "$taker"
	exits_with 0 "$claimer"
	[ "$(ls "$M/keys")" = $'claim\nlast' ]
	grep -q 'lost 1 key that it held, because its daemon was restarted.*: claim$' "$(log_of a)"
}

# bats test_tags=check,kernels,separate
@test "locked keys stay through a crash, with no event and the same paths; a plain claim does not" {
	keeps_locks kill_node
}

# bats test_tags=check,kernels,separate
@test "locked keys stay through a clean restart" {
	keeps_locks stop_at_once
}

# bats test_tags=kernels,separate
@test "a lock that is closed while no daemon runs keeps nothing" {
	one_node "${LONG_LEASE[@]}"
	work_on "$M" keys/k
	kill_node a
	kill -KILL $!
	wait $! || true
	start_node a
	[ -e "$M/recover/k" ]
}

# bats test_tags=kernels
@test "a worker that ends after two restarts and an upgrade costs no attempt" {
	one_node "${LONG_LEASE[@]}"
	work_on "$M" keys/k
	local worker=$! path
	path=$(attribute k path)
	kill_node a
	start_node a
	ringfs upgrade
	kill_node a
	start_node a
	ringfs upgrade
	[ "$(attribute k path)" = "$path" ]
	kill -KILL "$worker"
	wait_for 10 test -e "$M/recover/k"
	[ "$(attribute k attempts)" = 0 ]
	run -1 grep 'has lost' "$(log_of a)"
}

# bats test_tags=kernels
@test "a kept key is given back when its file is unlocked" {
	one_node "${LONG_LEASE[@]}"
	offer k
	exec 7<"$M/recover/k"
	flock -n 7
	kill_node a
	start_node a 7<&-
	[ -e "$M/owned/k" ]
	flock -u 7
	wait_for 10 test -e "$M/recover/k"
	exec 7<&-
}

@test "a kept key has one attempt with its whole duration, and a second run counts" {
	one_node "${LONG_LEASE[@]}"
	work_on "$M" keys/once
	local once=$! began before_us
	work_on "$M" keys/twice
	local twice=$!
	began=$(attribute once history | tail -n 1)
	before_us=${EPOCHREALTIME/./}
	for _ in 1 2; do
		kill_node a
		start_node a
	done
	[ "$(attribute once history | tail -n 1)" = "$began" ]
	local least_ms=$(((${EPOCHREALTIME/./} - before_us) / 1000))
	end once
	exits_with 0 "$once"
	ringfs history --json once |
		jq -e ".ends[0] | .attempts == 1 and .error == \"\" and .took_ms >= $least_ms - 1"
	kill -KILL "$twice"
	wait_for 10 flock -n "$M/recover/twice" rm "$M/owned/twice"
	ringfs history --json twice | jq -e '.ends[0] | .attempts == 2 and .error != ""'
}

@test "a lock keeps no key that its worker has given back, and no later key of that name" {
	one_node "${LONG_LEASE[@]}"
	work_on "$M" keys/given
	mv "$M/owned/given" "$M/recover/"
	retry_on ENOENT mv "$M/recover/given" "$M/owned/"
	work_on "$M" keys/finished
	rm "$M/owned/finished"
	touch "$M/keys/finished"
	kill_node a
	start_node a
	[ "$(ls "$M/recover")" = $'finished\ngiven' ]
}

# bats test_tags=kernels
@test "after the lease, a locked key gets its DELETE, and is not kept" {
	one_node
	work_on "$M" keys/k
	watch_dirs owned
	kill_node a
	wait_for 10 has_seen 'owned/ DELETE k'
	start_node a
	[ -e "$M/recover/k" ]
}

@test "locks stay through a rewrite of the journal" {
	one_node "${LONG_LEASE[@]}"
	work_on "$M" keys/k
	seq -f "$M/keys/%0200g" 300 | xargs touch
	seq -f "$M/owned/%0200g" 300 | xargs rm
	kill_node a
	start_node a
	[ -e "$M/owned/k" ]
}

# ---- In a cluster ----

three() { # [ARG...]
	need root ip nsenter
	MEMBER_ARGS=("$@")
	cluster 3
	M=$(mnt n3)
}

has_no_offers() { # ID
	[ -z "$(names "$1" recover)" ]
}

@test "a node that returns keeps its locked key, and its other keys go to other nodes" {
	three "${LONG_LEASE[@]}"
	work_on "$M" keys/k
	local worker=$!
	claim_some n3 6
	kill_node n3
	back 3
	shows n3 owned k
	wait_for 10 inherited "$(echo n3-{1..6})" n1 n2
	has_no_offers n3
	end k
	exits_with 0 "$worker"
}

@test "the leader keeps its locked key through a crash" {
	three "${LONG_LEASE[@]}"
	local id
	id=$(leader n1)
	work_on "$(mnt "$id")" keys/k
	kill_node "$id"
	back "${id#n}"
	shows "$id" owned k
}

@test "if no daemon returns, a locked key leaves owned/, and is offered elsewhere" {
	three
	work_on "$M" keys/k
	watch_dirs owned
	kill_node n3
	wait_for 20 inherited k n1 n2
	wait_for 10 has_seen 'owned/ DELETE k'
	back 3
	hides n3 owned k
	wait_for 10 grep 'lost 1 key that it held, because it was declared dead.*: k$' "$(log_of n3)"
}

# With this lease, a failover that waited for it would exceed the limit of the test.
@test "a failover does not wait for a lock that has ended, or whose mount is removed" {
	three --lease 10m
	insist flock -n "$M/keys/short" rm "$M/owned/short"
	claim_noted n3 plain
	pause 0.1 # the obituary stays marked for 50 ms
	is n3 ready
	is n3 ready
	kill_node n3
	wait_for 10 inherited plain n1 n2
	back 3
	work_on "$M" keys/k
	kill -INT "$(pid_of n3)"
	wait_for 10 is n3 stopping
	stop_node n3
	wait_for 10 inherited k n1 n2
}

@test "a key that is finished or parked after a restart is not logged as lost" {
	one_node "${LONG_LEASE[@]}"
	lock_keys kept-done kept-parked
	touch "$M/keys/taken-done" "$M/keys/taken-parked"
	kill_node a
	start_node a
	wait_for 10 grep 'has lost 2 keys' "$(log_of a)"
	mv "$M"/recover/taken-* "$M/owned/"
	mv "$M"/owned/*-done "$M/done/"
	mv "$M"/owned/*-parked "$M/parked/"
	stop_node a
	[ "$(grep -c 'has lost [0-9]' "$(log_of a)")" = 1 ]
}

@test "a node logs the keys that it has lost in a partition, once, and none of a private queue by name" {
	three
	mkdir -m 700 "$M/queues/secret"
	insist touch "$M/queues/secret/keys/hidden"
	claim_some n3 4
	split 3 '1 2'
	wait_for 20 inherited "$(echo n3-{1..4})" n1 n2
	heal
	wait_for 20 grep 'lost 5 keys that it held, because it was declared dead.*: n3-1, n3-2, n3-3, \.\.\.$' \
		"$(log_of n3)"
	stop_node n3
	back 3
	[ "$(grep -c 'has lost [0-9]' "$(log_of n3)")" = 1 ]
	run -1 grep 'has lost [0-9]' "$(log_of n1)" "$(log_of n2)"
}

@test "a node that catches up by a snapshot logs its lost keys too" {
	three
	claim_noted n3 k
	split 3 '1 2'
	wait_for 20 inherited k n1 n2
	trim_log "$(leader n1)" rewrite_note
	heal
	wait_for 30 grep 'lost 1 key that it held.*: k$' "$(log_of n3)"
}

@test "a new key whose lock is refused without a lease is offered, not left in owned/" {
	three --restart-grace 10m # so the node is not declared down
	need python3
	mkfifo go
	spawn python3 -c 'import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDONLY)
open("go").read()
try:
    fcntl.flock(fd, fcntl.LOCK_EX)
except BlockingIOError:
    sys.exit(9)' "$M/keys/k"
	wait_for 10 shows n3 owned k
	split 3 '1 2'
	wait_for 20 hides n3 owned k
	echo >go
	exits_with 9 $!
	heal
	wait_for 20 inherited k n1 n2 n3
}
