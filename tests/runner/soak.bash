#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/soak.bash [STAGE...]
# `make soak`: the tests with many more seeds, rounds, keys and nodes. The stages are
# those below, and `threads` of run.bash; by default all run. A part
# that fails does not end the run.
#
# SEED     the first one; 1 by default
# PERCENT  that share of the seeds, rounds, items and seconds; 100 by default
# shellcheck source=tests/run.bash
. "$(dirname "$0")/../run.bash"
FIRST=${SEED:-1} PERCENT=${PERCENT:-100} SIM=build/tests/sim/sim
[[ $PERCENT =~ ^[1-9][0-9]{0,3}$ ]] || die "PERCENT must be a number from 1 to 9999"
[[ $FIRST =~ ^[1-9][0-9]{0,8}$ ]] || die "SEED must be a number from 1 to 999999999"

share() { # N [LEAST]
	local n=$((($1 * PERCENT + 99) / 100))
	echo $((n > ${2-1} ? n : ${2-1}))
}

last_seed() { # N
	echo $((FIRST + $(share "$1") - 1))
}

long_tests() { # NAME ARG...: for bats
	TMPDIR=$DISK BATS_TEST_TIMEOUT=86400 part "$1" tap bats --tap "${@:2}"
}

stage_crashes() {
	ROUNDS=$(share 1000 12) long_tests "kills" tests/ring/kill.bats
	CALLS=all long_tests "kills at each call" -f 'killed at any' \
		tests/cli/admin/{migrate,backup}.bats
	ROUNDS=$(share 100) KEYS=150000 long_tests "failovers" tests/ring/failover.bats
	ROUNDS=$(share 1000) WAYS=term long_tests "stops by SIGTERM" tests/cli/run/stops.bats
	ROUNDS=$(share 300) long_tests "stops" tests/cli/run/stops.bats
}

stage_sizes() {
	KEYS=1000000 CANCELS=5000 long_tests "listings and cancels" \
		-f 'listed exactly|random cancels' tests/fs
	FILES=3000 ITEMS=$(share 1000000) FLOOD=10G long_tests "large batches" \
		-f 'serial result|little memory|over the limit' tests/batch/{batches,map}.bats
	SITES=200 PAGES=$(share 50000) GAP_MS=10 long_tests "crawler" tests/queues/crawler.bats
	SHARDS=64 long_tests "shards" tests/queues/shards.bats
}

stage_chaos() {
	local seed
	for seed in $(seq "$FIRST" "$(last_seed 20)"); do
		part "chaos $seed" one tests/chaos.bash "$seed" 180
	done
	ONLY=upgrade part "upgrades" one tests/chaos.bash "$FIRST" 180
	BUSY=4 part "jobs" one tests/system/jobs.bash "$FIRST" "$(share 3600 60)"
}

stage_seeds() {
	local seed
	for seed in $(seq "$FIRST" "$(last_seed 20)"); do
		SEED=$((seed + 1)) part "unit $((seed + 1))" tap unit build "$CPUS"
	done
	part "random logs" tap build/tests/unit/log/group_random_test "$FIRST" "$(share 5000)"
}

stage_virtual() {
	part "nodes" one idle $SIM nodes "$FIRST-$(last_seed 5000)"
	part "queues" one idle $SIM nodes --queues "$FIRST-$(last_seed 5000)"
	part "liveness" one idle $SIM nodes --live "$FIRST-$(last_seed 1000)"
	part "slow links" one idle $SIM nodes --slow "$FIRST-$(last_seed 1000)"
	part "batches" one idle $SIM batch "$FIRST-$(last_seed 5000)"
	part "reused names" one idle $SIM nodes --reuse "$FIRST-$(last_seed 1000)"
	ROUNDS=100 part "virtual failovers" tap idle \
		build/tests/unit/node/ring_failover_test "$FIRST"
	SCALE=16 part "a year" tap idle build/tests/unit/machine/year_test "$FIRST"
	NODES=1000 EACH=200 idle long_tests "queues in fleets" \
		-f 'in a fleet|on 50 nodes' tests/sim/{queues,shards}.bats
	part "fleets of 50" one idle $SIM nodes --fleet 50 "$FIRST-$(last_seed 20)"
	part "a fleet of 1000" one idle $SIM nodes --fleet 1000 "$FIRST"
	part "reach" one idle $SIM reach 7 1000
	MOST=$(share 10000 1000) REPEAT=$(share 10) part "membership" one idle \
		tests/sim/statistics.bash
}

stage_sanitized() {
	build_sanitized || return
	ROUNDS=5 TMPDIR=$DISK part "sanitized bats" tap real_tests build/san \
		$((3 * CPUS)) +sanitized-soak
	part "sanitized manual" tap manual_tests build/san
}

stage_analysis() {
	TIDY_STEPS=225000 part "tidy" one idle make -s tidy
	part "fuzz" tap tests/fuzz.bash "$(share 3600)"
}

# What only computes runs beside what mostly waits.
stage_all() {
	stage_virtual &
	stage_crashes
	stage_sizes
	stage_chaos
	stage_seeds
	stage_sanitized
	stage_threads
	wait
	stage_analysis
}

main "${@:-all}"
