#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The lease is a policy of the top level, and can be changed while the cluster runs (holes 5).
# shellcheck disable=SC2016 # the commands expand their own variables

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse flock getfattr jq
	cd "$BATS_TEST_TMPDIR" || return
}

# End the runners first, so that none starts another command.
local_teardown() {
	local pid
	for pid in "${RUNNERS[@]}" $(cat pid.* 2>/dev/null); do
		kill -KILL "$pid" 2>/dev/null || true
	done
	cd /
}

start_runner() { # VERB ID ARG...
	spawn "$RINGFS_BIN" "$1" -m "$(mnt "$2")" "${@:3}" 2>>"$2.err"
	RUNNERS+=($!)
}

# It ignores SIGTERM, and holds a lock for as long as it runs.
SERVICE='trap "" TERM; exec 9>lock; flock -n 9 || touch overlap; echo $$ >"pid.$0"; exec sleep 600'

has_lease() { # ID MS
	grep -x "lease_ms $2" "$(mnt "$1")/status/limits"
}

set_lease() { # ID TIME
	insist setfattr -n user.ring.lease -v "$2" "$(mnt "$1")"
}

lease_fact() { # ID NAME
	awk -v name="$2" '$1 == name { print $2 }' "$(mnt "$1")/status/lease"
}

has_left() { # ID TEST MS: compares left_ms of its lease
	test "$(lease_fact "$1" left_ms)" "$2" "$3"
}

has_ttl() { # ELECTION SECONDS
	[ "$(getfattr --absolute-names --only-values -n user.ring.ttl "$M/leaders/$1")" = "$2" ]
}

lead() { # ID ARG...: the command is SERVICE
	start_runner lead "$@" -- bash -c "$SERVICE" "$1"
}

has_worker() { # MOUNT: in the queue q
	jq -e '.workers > 0' "$1/queues/q/status/json"
}

is_offered() { # KEY ID...
	[ -n "$(heir_of "$@")" ]
}

@test "a changed lease outlasts restarts, reaches new nodes and backups, and can be reset" {
	one_node --lease 2s
	ringfs queue / lease=30s
	ringfs queue / | grep -x 'lease 30s'
	ringfs backup file
	join_node b a
	has_lease b 30000
	start_node restored --restore file
	has_lease restored 30000
	setfattr -x user.ring.lease restored/mnt
	has_lease restored 2000
	setfattr -n user.ring.lease -v 1m restored/mnt
	crash_node restored
	start_node restored
	has_lease restored 60000
}

@test "a new cluster has a lease of 10 s, whatever its preset" {
	DEFAULT_LEASE=1 start_node lan
	start_node wan --preset wan
	has_lease lan 10000
	has_lease wan 10000
}

@test "a node starts with any --lease, and warns if the cluster has another" {
	one_node --lease 2s
	stop_node a
	start_node a --lease 2s
	run -1 grep -e --lease "$(log_of a)"
	stop_node a
	start_node a --lease 30s
	has_lease a 2000
	join_node b a --lease 30s
	has_lease b 2000
	for id in a b; do
		grep 'has a lease of 2s; to change it, run: ringfs queue / lease=30s' "$(log_of $id)"
	done
}

@test "a lease is refused if it is out of range, or for a queue" {
	one_node --lease 2s
	for value in 99ms 601s 0 none; do
		run -64 ringfs queue / lease=$value
		[[ $output == *'must be a time from 100ms to 10m'* ]]
		run -1 setfattr -n user.ring.lease -v $value "$M"
	done
	run -64 ringfs queue q lease=5s
	[[ $output == *'applies to the whole cluster'* ]]
	mkdir "$M/queues/q"
	run -1 setfattr -n user.ring.lease -v 5s "$M/queues/q"
	[[ $output == *'not supported' ]]
	[[ $(ringfs queue q && getfattr -d "$M/queues/q") != *lease[\ =]* ]]
	has_lease a 2000
}

@test "a raised lease stops no command, and carries it through an outage beyond the old one" {
	MEMBER_ARGS=(--lease 4s)
	cluster 3
	start_runner once n3 k -- sh -c 'echo $$ >pid.k; exec sleep 600'
	wait_for 10 test -s pid.k
	set_lease n1 10m
	wait_for 10 has_left n3 -gt 500000
	[ "$(lease_fact n3 notice_ms)" = 5000 ]
	split 3 "1 2"
	wait_for 20 has_left n3 -lt 594000
	run ! gone "$(<pid.k)"
	run ! is_offered k n1 n2
}

@test "after the lease is lowered, a key moves only when its isolated holder has hidden it" {
	MEMBER_ARGS=(--lease 10s)
	cluster 3
	can_claim n3 k
	split 3 "1 2"
	wait_for 20 set_lease n1 1500ms
	wait_for 60 is_offered k n1 n2
	hides n3 owned k
}

# The notice of the first lease is longer than the whole second one.
@test "work goes on under a much shorter lease, and stops its command before the key moves" {
	MEMBER_ARGS=(--lease 25s)
	cluster 3
	export RINGFS=$PWD/n3/mnt
	insist mkdir "$RINGFS/queues/q"
	start_runner work n3 -Q q -- bash -c "$SERVICE"
	wait_for 10 has_worker "$RINGFS"
	set_lease n1 3500ms
	wait_for 60 has_left n3 -lt 4500
	[ "$(lease_fact n3 notice_ms)" = 700 ]
	ringfs submit -Q q k
	wait_for 20 test -s pid.k
	split 3 "1 2"
	wait_for 60 test -e n1/mnt/queues/q/recover/k -o -e n2/mnt/queues/q/recover/k
	gone "$(<pid.k)"
}

@test "a long lease delays no failover for which there is evidence" {
	cluster 3
	set_lease n1 10m
	wait_for 10 has_left n3 -gt 500000
	can_claim n3 claimed
	run -1 flock -n n3/mnt/keys/locked false
	wait_for 20 is_offered locked n1 n2 n3
	kill_node n3
	wait_for 20 is_offered claimed n1 n2
}

@test "the default ttl is the lease, but at least 10 s, and a ttl that was set stays" {
	one_node --lease 2s
	touch "$M"/leaders/{usual,short,pinned}
	setfattr -n user.ring.ttl -v 3 "$M/leaders/short"
	has_ttl usual 10
	# A candidate's --ttl counts, although it equals the default of a busy election.
	lead a pinned
	wait_for 10 test -s pid.a
	run -1 ringfs lead -n --ttl 10s pinned -- true
	ringfs queue / lease=20500ms
	has_ttl usual 21
	has_ttl short 3
	has_ttl pinned 10
	ringfs backup file
	M=$PWD/restored/mnt
	start_node restored --restore file
	has_ttl usual 21
	has_ttl pinned 10
}

@test "a running leader follows a raised lease through an outage beyond its old ttl" {
	MEMBER_ARGS=(--lease 4s)
	cluster 3
	lead n3 web
	wait_for 10 test -s pid.n3
	set_lease n1 10m
	wait_for 10 grep -x 'ttl_ms 600000' n3/mnt/leading/web
	lead n1 web
	split 3 "1 2"
	wait_for 30 has_left n3 -lt 589000
	run ! gone "$(<pid.n3)"
	[ ! -e pid.n1 ]
}

# The daemon's death is proved at once, so only the ttl holds the standby back.
@test "a standby waits for a default ttl above 10 s" {
	MEMBER_ARGS=(--lease 18s)
	cluster 3
	lead n3 web
	wait_for 10 test -s pid.n3
	lead n1 web
	wait_for 10 grep ^waiting n1/mnt/leaders/web
	kill_node n3
	wait_for 60 test -s pid.n1
	[ ! -e overlap ]
}
