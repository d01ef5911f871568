#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A service of `ringfs lead` that runs nowhere is reported. A free lock is not.

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse jq setfattr
	cd "$BATS_TEST_TMPDIR" || return
}

start_service() { # ID: its process is $!
	spawn "$RINGFS_BIN" lead -m "$1/mnt" web -- sh -c "touch $1.runs; exec sleep 300"
}

stop_service() { # PID
	kill "$1"
	wait "$1" || true
}

has_leaders() { # ID N: of the service web
	grep -x "ringfs_service_leaders{election=\"web\"} $2" "$1/mnt/status/metrics.prom"
}

top_names() { # ID NAMES
	[[ $("$RINGFS_BIN" top -m "$1/mnt") == *$'\n'"services that run nowhere: $2 ("* ]]
}

is_quiet() { # ID
	local text
	text=$("$RINGFS_BIN" top -m "$1/mnt" && cat "$1/mnt/status/metrics.prom") &&
		[[ $text != *'run nowhere'* && $text != *ringfs_service_leaders* ]]
}

@test "a service that was stopped everywhere is named, also after a restart, until it is retired" {
	one_node
	join_node b a
	start_service a
	first=$!
	wait_for 20 test -e a.runs
	start_service b
	second=$!
	wait_for 20 grep -x 'waiting b' "$M/leaders/web"
	stop_service $first
	wait_for 20 test -e b.runs
	wait_for 20 has_leaders a 1
	run ! top_names a web
	stop_service $second
	for id in a b; do
		wait_for 20 has_leaders $id 0
		wait_for 20 top_names $id web
	done
	wait_for 20 grep 'runs nowhere' "$M/status/index.html"
	stop_node b
	join_node b a
	wait_for 20 has_leaders b 0
	retry_on EROFS rm b/mnt/leaders/web
	for id in a b; do wait_for 20 is_quiet $id; done
}

@test "a service whose only machine has died is named" {
	one_node
	join_node b a --client
	spawn "$RINGFS_BIN" lead -m b/mnt --ttl 3s web -- sleep 300
	service=$!
	wait_for 20 has_leaders a 1
	crash_node b
	wait_for 60 has_leaders a 0
	wait "$service" || true
}

@test "a released lock, a command that has succeeded, and a bounded attempt are not services" {
	one_node
	flock "$M/leaders/lock" true
	run -1 flock "$M/leaders/lock" false
	ringfs lead migration -- true
	run -1 ringfs lead -n nightly -- false
	run -1 ringfs lead --timeout 1m deploy -- false
	run -1 ringfs lead web -- false
	wait_for 20 top_names a web
	flock "$M/leaders/web" true
	wait_for 20 has_leaders a 0
	ringfs lead web -- true
	wait_for 20 is_quiet a
}

@test "user.ring.service marks any election, and only 100 services get a label" {
	one_node
	touch "$M"/leaders/{s{100..200},web}
	run -1 setfattr -n user.ring.service -v yes "$M/leaders/web"
	[[ $output == *'Invalid argument' ]]
	start_service a
	service=$!
	wait_for 20 has_leaders a 1
	setfattr -n user.ring.service -v 1 "$M"/leaders/s*
	wait_for 20 top_names a "$(echo s{100..108},) s109 and 91 more"
	wait_for 20 grep -F '{election="s199"} 0' "$M/status/metrics.prom"
	[ "$(grep -c ^ringfs_service_leaders "$M/status/metrics.prom")" = 100 ]
	stop_service $service
	setfattr -n user.ring.service -v 0 "$M"/leaders/{s*,web}
	wait_for 20 is_quiet a
}

lead_with_error() { # ERRNO: with which the first attempt to record the service fails
	ASAN_OPTIONS=${ASAN_OPTIONS-}:detect_leaks=0 strace -f -o trace -e fsetxattr \
		-e "inject=fsetxattr:error=$1:when=1" "$RINGFS_BIN" lead "$1" -- \
		getfattr --absolute-names --only-values -n user.ring.service "$M/leaders/$1"
}

@test "lead records its service after an outage, and warns if it cannot" {
	need strace getfattr
	one_node
	run -0 lead_with_error ETIMEDOUT
	[ "$output" = 1 ]
	run -0 lead_with_error ENOSPC
	[[ ${lines[0]} == *"warning: 'ENOSPC': cannot record it as a service: No space left"* ]]
	[ "${lines[1]}" = 0 ]
}
