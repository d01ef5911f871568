#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A job is not charged for the lease that its node loses.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands
load ../../lib/take
load ../../lib/session

# n1 loses its lease without being declared down, because no majority runs.
signal_others() { # SIGNAL
	kill "-$1" "$(pid_of n2)" "$(pid_of n3)"
}

is_reported() { # MOUNT
	[[ $(ringfs status -m "$1" --check) == *'keeps being stopped'* ]]
}

has_exited() { # PID
	[ ! -e "/proc/$1" ]
}

@test "a job that keeps losing its lease is not parked, but reported as stuck" {
	need getfattr
	cluster 3
	local m n
	m=$(mnt n1)
	insist ringfs queue -m "$m" q attempts=2 backoff=10ms..10ms patience=1s
	insist ringfs submit -m "$m" -Q q k
	start_work n1 -Q q -- sh -c "$HOLD"
	for n in 1 2 3; do
		wait_for 30 ran $n
		signal_others STOP
		wait_for 30 has_exited "$(tail -n 1 "$RAN" | cut -d ' ' -f 2)"
		signal_others CONT
	done
	wait_for 30 ran 4
	[ "$(attribute "$m/queues/q" k attempts)" = 0 ]
	wait_for 30 is_reported "$m"
	end_commands k
	ringfs wait -m "$m" -Q q k
	wait_for 30 eval '! is_reported "$m"'
	stop_work
}

@test "a script that exits while its node has no lease has not failed" {
	need getfattr
	cluster 3
	local m
	m=$(mnt n1)
	insist ringfs submit -m "$m" -Q q k
	wait_for 10 test -e "$m/queues/q/recover/k"
	exec 8<"$m/queues/q/recover/k"
	flock 8
	signal_others STOP
	wait_for 30 test ! -e "$m/queues/q/owned/k"
	exec 8<&-
	signal_others CONT
	wait_for 30 test -e "$m/queues/q/recover/k"
	[ "$(attribute "$m/queues/q" k cause)" = lease-lost ]
	[ "$(attribute "$m/queues/q" k attempts)" = 0 ]
}
