#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs finish --force` of a claim that has a worker (ringfs-jobs.1).
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	WORKERS=()
}

local_teardown() {
	((${#WORKERS[@]} == 0)) || kill -KILL "${WORKERS[@]}"
}

# Lock PATH in the background, in the process group of the test.
hold() { # PATH
	spawn flock -n --no-fork "$M/$1" sh -c ': >"$0"; exec sleep 500' "${1##*/}.began"
	WORKERS+=($!)
	wait_for 10 test -e "${1##*/}.began"
}

@test "a claim with a worker is discarded, also after an upgrade, and its dependents are parked" {
	one_node
	hold keys/old
	ringfs upgrade
	hold keys/k
	ringfs submit -Q later --after /k next
	ringfs finish --force k old
	run -1 ringfs wait k
	run -1 ringfs wait old
	[ -e "$M/queues/later/parked/next" ]
}

@test "a claim without a worker succeeds, even under an ordinary lock" {
	one_node
	touch "$M/keys/plain" "$M/keys/guarded"
	hold owned/guarded
	ringfs finish --force plain guarded
	ringfs wait plain guarded
}

@test "a worker's own claim succeeds, but not another that it finishes with it" {
	one_node
	hold keys/other
	flock -n "$M/keys/own" sh -c '"$0" finish --force own other; exit' "$RINGFS_BIN"
	ringfs wait own
	run -1 ringfs wait other
}

@test "a lost worker is not the key's worker, although it descends from that" {
	one_node
	mkfifo lost go
	bash -c 'flock "$0/keys/k" sh -c "mv $0/owned/k $0/parked/; rm $0/parked/k; echo >lost
			read -r _ <go; $1 finish --force k" &
		read -r _ <lost
		exec 9>"$0/keys/k" && flock 9 && echo >go && wait $!' "$M" "$RINGFS_BIN"
	run -1 ringfs wait k
}

@test "from another node, a claim with a worker succeeds only with its token" {
	cluster 3
	M=$(mnt n1)
	can_claim n1 plain
	hold keys/k
	hold keys/named
	wait_for 10 shows n2 keys named
	export RINGFS
	RINGFS=$(mnt n2)
	ringfs finish --force k plain
	ringfs finish --force --token "$(xattr n1 named token)" named
	run -1 ringfs wait k
	ringfs wait plain named
}
