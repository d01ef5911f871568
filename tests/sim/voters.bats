#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The choice of voters and the readiness of new nodes, in the simulator.

load ../helper

SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

# The ring is busy with an even seed, and idle with an odd one.
simulate() { # SCENARIO...: see sim/node_voters.c
	local name seed
	for name; do
		for seed in "${SEED:-1}" $((${SEED:-1} + 1)); do
			TMPDIR=$BATS_TEST_TMPDIR "$SIM" --seed "$seed" voters "$name"
		done
	done
}

@test "holes 39: clean stops of elastic nodes keep the quorum" {
	simulate in-turn stop-first together late scale-in keep-five after-crash after-power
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

@test "holes 45: a rollback keeps the committed changes of the voters" {
	simulate rollback
}

@test "a voter that restarts keeps its vote" {
	simulate restart
}

# With seed 3, the log remembers dead nodes. With seed 4, it forgets them, as it does
# after a day.
@test "holes 42: machines can be rebuilt in turn, each as soon as the previous one is ready" {
	SEED=${SEED:-3} simulate rebuild rebuild-pairs lose-logs rename start-twice
}

@test "holes 42: a new node waits for a vote only while one is missing, and for at most 30 s" {
	SEED=${SEED:-3} simulate never-wait grow no-vote shrink in-vain
}

@test "a failed run prints the command that repeats it" {
	local command first
	export TMPDIR=$BATS_TEST_TMPDIR
	for command in 'nodes --break skip --only kill 1-10' \
		'--seed 7 bootstrap 20000 forget-votes'; do
		# shellcheck disable=SC2086 # several words
		run -1 "$SIM" $command
		first=${lines[-2]}
		# shellcheck disable=SC2086
		run -1 "$SIM" ${lines[-1]#to repeat it: sim }
		[ "${lines[-2]}" = "$first" ]
	done
}
