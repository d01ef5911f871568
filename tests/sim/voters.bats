#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The choice of voters with --elastic and --zone, in the simulator.

load ../helper

SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

# The ring is busy with an even seed, and idle with an odd one.
simulate() { # SCENARIO...: see sim/node_voters.c
	local name seed
	for name; do
		for seed in "${SEED:-1}" $((${SEED:-1} + 1)); do
			echo "sim --seed $seed voters $name"
			TMPDIR=$BATS_TEST_TMPDIR "$SIM" --seed "$seed" voters "$name"
		done
	done
}

@test "holes 39: clean stops of elastic nodes keep the quorum" {
	simulate in-turn stop-first together late scale-in after-crash
}

@test "holes 39: three nodes vote while two of five are dead, but only if they are elastic" {
	simulate lose-two two-of-six not-elastic
}

@test "the only standby is used when two of five voters die together" {
	simulate one-standby
}

@test "elastic nodes can all stop, and start in any order" {
	simulate restart-all
}

@test "a replaced voter returns although its term is higher than the leader's" {
	simulate higher-term
}

@test "elastic nodes in zones survive random faults" {
	TMPDIR=$BATS_TEST_TMPDIR "$SIM" nodes --elastic "1-${SEEDS:-3}"
}

@test "holes 40: the voters are spread over the zones" {
	simulate lose-zone use-three churn
}
