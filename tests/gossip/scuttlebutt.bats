#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The promises of scuttlebutt, as model/ and events/ show them. SB-* are the
# behaviours of its first implementation; the unit tests quote them one by one.
# gossip.bats tests SB-17: nothing is accepted from a peer without the key.
#
# Three nodes on hosts of their own serve all tests of this file.

load ../helper
load ../hosts
eval "once_$(declare -f setup)" # the helper's, for the whole file
eval "once_$(declare -f teardown)"

setup_file() {
	BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR
	BATS_TEST_TIMEOUT=300 once_setup
	members 3
	THIRD=/run/netns/$(host_ns 3)
	export THIRD
}

teardown_file() {
	BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR
	BATS_TEST_COMPLETED=1 once_teardown
}

setup() {
	await_countdown
	BATS_TEST_TMPDIR=$BATS_FILE_TMPDIR
	exec {WIRE_IN}<>"$BATS_TEST_TMPDIR/wire.in"
	exec {WIRE_OUT}<>"$BATS_TEST_TMPDIR/wire.out"
	cd "$BATS_TEST_TMPDIR" || return
}

teardown() {
	heal
	[ -n "${BATS_TEST_COMPLETED-}" ] || tail -vn 40 log/*
}

has() { # VALUE NAME ID...: all of them
	local id
	for id in "${@:3}"; do
		[ "$(cat "$id/mnt/model/$2")" = "$1" ] || return
	done
}

lines() { # N TOPIC ID...: all of them, the former log included
	local id
	for id in "${@:3}"; do
		[ "$(cat "$id/mnt/events/$2"{.1,} 2>/dev/null | wc -l)" = "$1" ] ||
			return
	done
}

@test "SB-1, SB-3, SB-4, SB-7: a value is on all nodes, and never goes back" {
	echo event >>n1/mnt/events/v # a topic of the same name is independent
	echo 0 >n1/mnt/model/v
	wait_for 2 has 0 v n1 n2 n3
	spawn bash -c 'while v=$(<n3/mnt/model/v) && echo "$v" && ((v < 40)); do :; done' \
		>seen
	reader=$!
	for i in {1..40}; do echo "$i" >n1/mnt/model/v; done
	wait_for 2 has 40 v n1 n2 n3
	wait "$reader"
	sort -nc seen
	wait_for 10 grep -qx event n3/mnt/events/v
}

@test "SB-5, SB-19, SB-21: events of both sides of a cut are on all nodes, once" {
	touch n1/mnt/events/cut
	wait_for 2 [ -e n3/mnt/events/cut ]
	spawn tail -n +1 -s 0.1 -F n3/mnt/events/cut >followed 2>/dev/null
	tail=$!
	split 3 "1 2"
	for i in 1 2 3; do
		echo "a$i" >>n1/mnt/events/cut
		echo "b$i" >>n3/mnt/events/cut
	done
	wait_for 2 lines 3 cut n1 n2 n3
	heal
	wait_for 5 lines 6 cut n1 n2 n3
	wait_for 2 eval '[ "$(wc -l <followed)" = 6 ]'
	kill "$tail"
	for log in n{1,2,3}/mnt/events/cut followed; do
		[ "$(grep a "$log")" = $'a1\na2\na3' ]
		[ "$(grep b "$log")" = $'b1\nb2\nb3' ]
	done
}

@test "SB-6, SB-16: two nodes without a link hear through a third, and see who wrote" {
	split 1 3
	echo one >n1/mnt/model/third
	wait_for 5 has one third n2 n3
	[ "$(getfattr --only-values -n user.ring.source n3/mnt/model/third)" = n1 ]
	echo three >n3/mnt/model/third
	wait_for 5 has three third n1 n2
	[ "$(getfattr --only-values -n user.ring.source n1/mnt/model/third)" = n3 ]
}

agree() { # the same values, and the same names
	diff -r n1/mnt/model n2/mnt/model && diff -r n1/mnt/model n3/mnt/model
}

@test "SB-14, SB-15, SB-20: after concurrent changes on three nodes all values are equal" {
	for id in n1 n2 n3; do
		spawn bash -c 'for i in {1..60}; do
			f=$0/mnt/model/$(shuf -n 1 -e a b c d __proto__)
			if ((RANDOM % 3)); then echo "$0 $i" >"$f"; else rm -f "$f"; fi
		done' $id 2>/dev/null
		writers+=($!)
	done
	wait "${writers[@]}"
	wait_for 5 agree
	echo last >n2/mnt/model/__proto__
	wait_for 2 has last __proto__ n1 n3
	rm n3/mnt/model/__proto__
	wait_for 2 [ ! -e n1/mnt/model/__proto__ ]
	wait_for 2 agree
}

@test "SB-18: a topic keeps its newest lines, the same on all nodes" {
	touch n1/mnt/events/few
	setfattr -n user.ring.retain -v 10 n1/mnt/events/few
	seq 25 >>n1/mnt/events/few
	for id in n1 n2 n3; do
		wait_for 3 grep -qx 25 $id/mnt/events/few
		[ "$(cat $id/mnt/events/few{.1,} | tail -n 10)" = "$(seq 16 25)" ]
		(($(cat $id/mnt/events/few{.1,} | wc -l) <= 20))
	done
}

streams() { # of n1's daemon
	find "/proc/$(pid_of n1)/fd" -lname 'socket:*' | wc -l
}

fourth() { # starts a fourth node, or restarts it
	ON="nsenter --net=$THIRD" BIND=10.77.0.3:7401 \
		start_node n4 --join "$(addr 1)" --key-file "$(key_of n1)"
}

@test "SB-2, SB-8 to SB-13: a new node gets everything; a returning one what it missed" {
	echo old >n1/mnt/model/all
	echo old >>n1/mnt/events/all
	before=$(streams)
	fourth
	wait_for 3 has old all n4
	wait_for 3 lines 1 all n4
	echo from4 >n4/mnt/model/all
	wait_for 2 has from4 all n1 n2 n3
	stop_node n4
	echo missed >n2/mnt/model/all
	echo missed >>n2/mnt/events/all
	fourth
	wait_for 3 has missed all n4
	wait_for 3 lines 2 all n4
	stop_node n4
	wait_for 5 eval '(($(streams) <= before))'
}
