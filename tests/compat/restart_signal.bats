#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `systemctl restart` sends SIGUSR2, which kills a daemon of 2.1.0.

load ../helper
load ../hosts
load ../cluster
load ../lib/calls
load ../lib/persistent
load compat

RELEASE=2.1.0

# Install this program over a daemon of the release, which has the locked keys `kept` and `last`.
install_under_locks() {
	alone "$OLD" --lease 5m
	lock_keys kept last
	holder=$(holder_pid)
	install_on n1 "$NEW"
}

end_with_usr2() { # STATUS
	kill -USR2 "$(pid_of n1)"
	exits_with "$1" "$(pid_of n1)"
	rm n1.pid
}

restart_is_a_pause() {
	end_with_usr2 0
	call rm "$M/owned/last"
	if kernel_resends; then calls_wait; else calls_fail 'not connected'; fi
	as n1 start_node n1
	! kernel_resends || calls_succeed
	[ -e "$M/owned/kept" ]
	run -1 flock -n "$M/keys/kept" true
}

local_teardown() {
	cd /
	kill "${LOCKERS[@]}"
}

@test "after an upgrade in place under locks, SIGUSR2 lets calls wait, and the keys are kept" {
	install_under_locks
	"$ROOT/fs/packaging/reload" "$PWD/n1/ringfs"
	runs n1 "$NEW"
	wait_for 10 has_holder_but "$holder"
	restart_is_a_pause
}

@test "after a refused upgrade, SIGUSR2 kills the daemon, and the next one keeps the locked keys" {
	install_under_locks
	mv n1/state/key key
	"$ROOT/fs/packaging/reload" "$PWD/n1/ringfs"
	mv key n1/state/key
	runs n1 "$OLD"

	end_with_usr2 140
	as n1 start_node n1
	grep "kept 2 locked keys" log/n1
	wait_for 10 has_holder_but "$holder"
	restart_is_a_pause
}
