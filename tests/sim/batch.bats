#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `map -S` through random faults, in virtual time (tests/sim/batch/world.h).
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

finds() { # BUG MESSAGE
	run -1 "$SIM" batch --break "$1" 1-3000
	[[ $output == *"$2"* ]] || fail "$1: $output"
}

@test "despite lost hosts, readers and callers, each result is printed once, and only lost work is repeated" {
	run -0 "$SIM" batch "1-$((${SEEDS:-6} * 100))"
	# Every case that the simulator counts has occurred.
	[[ $output == '# '* && $output != *' 0 '* ]]
}

@test "planted: the simulator detects a result that is printed twice, wrongly or never" {
	finds forgetful 'is printed twice'
	finds splice 'with the wrong output'
	finds early 'was not printed'
}

@test "planted: the simulator detects a batch that discards healthy work, or waits for a dead node" {
	finds hasty 'was not lost'
	finds usurper 'is replaced by a new one'
	finds patient 'does not finish'
}

@test "planted: the simulator detects old results without --resume, and a refusal of the run's own items" {
	finds unchecked 'is used without --resume'
	finds unconfirmed 'own item'
}

@test "planted: the simulator detects a batch that starts without a slow third host, or goes on after ^C" {
	finds rash 'but no host has failed'
	finds runaway 'after the batch was stopped'
}
