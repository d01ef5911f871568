#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Queues on whole nodes in virtual time (tests/sim/queue/queue.h). The simulator checks
# order, policy, times and dependencies at every entry, against a model of its own.
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

setup() {
	await_countdown
	[ -x "$SIM" ]
	export TMPDIR=$BATS_TEST_TMPDIR
	[ ! -w /dev/shm ] || unset TMPDIR
}

queues() { # ARG...
	spawn "$SIM" nodes --queues "$@"
	wait $!
}

# bats test_tags=check
@test "whatever happens, keys start in order, within the policy, once at a time, and all end" {
	run -0 queues "1-${SEEDS:-6}"
	[ "$(grep -cE '^# [1-9][0-9]+ keys' <<<"$output")" = "${SEEDS:-6}" ]
	# Each verb that waits has ended with 0, so its promise was checked.
	local verb
	for verb in wait 'wait for all' map cancel retry; do
		grep -qE "^# status 0:.* [1-9][0-9]* $verb," <<<"$output"
	done
	grep -qE ' [1-9][0-9]* unknown outcomes' <<<"$output"
	grep -qE '^# submitted again:( [1-9][0-9]* [a-z]+.){4} [1-9][0-9]* successes' <<<"$output"
	# The same for the pools of `work`.
	grep -qE '^# pools: .* [1-9][0-9]+ finishes, [1-9][0-9]* told' <<<"$output"
}

@test "queues survive upgrades and wrong wall clocks, and a seed reproduces its run" {
	run -0 queues --twice --only upgrade,clock,kill 1-2
}

@test "a resubmission during a run reserves its position in an ordered group" {
	run -0 "$SIM" queue <<-EOF
		nodes 3
		set group_limit=1
		run-ms 2000
		work 0 1
		run 1000
		group 1
		jobs 2
		again 1
		jobs 1
		run 20000
		show starts left
	EOF
	output_is <<<'starts=4 left=0'
}

# Workers wait on all nodes, and keys come one by one.
fleet() { # NODES [OPTION]...
	"$SIM" queue "${@:2}" <<-EOF
		nodes $1
		work 0 1
		run 1000
		show requests
		run 2000
		show requests entries
		$(printf 'jobs 1\nrun 50\n%.0s' {1..20})
		show starts nodes requests entries<61
	EOF
}

@test "in a large cluster each key wakes one worker, round-robin, and waiting costs nothing" {
	run -0 fleet "${NODES:-100}"
	# For each key, its worker reports and asks again.
	output_is <<-EOF
		requests=${NODES:-100}
		requests=0 entries=0
		starts=20 nodes=20 requests=40 entries<61
	EOF
}

# The checks themselves: each of these faults is planted, and must be found by the check
# that prints SENTENCE. With some seeds, another check notices a side effect first.
caught() { # NAME SENTENCE
	local seed
	for seed in {1..10}; do
		run queues --break "$1" --only kill "$seed"
		if [ "$status" = 1 ] && grep -qE "$2" <<<"$output"; then
			return 0
		fi
	done
	fail "$1: no seed gives '$2': $output"
}

@test "planted: the simulator detects keys that start out of order" {
	caught priority 'out of order'
	caught order 'out of order'
	caught place 'loses its place'
}

@test "planted: the simulator detects an ignored limit, rate or pause" {
	caught limit 'above the limit'
	caught rate 'above the rate'
	caught pause 'is paused'
}

@test "planted: the simulator detects groups that run out of turn, exceed their limits or stall" {
	caught turns 'out of turn'
	caught crowd "above its group's limit|overtakes"
	caught burst "above its group's rate"
	caught stall 'waits in the log while|out of turn|out of order'
}

@test "planted: the simulator detects keys that start before their time or their dependencies" {
	caught early 'before its time'
	caught after 'before its dependency'
}

@test "planted: the simulator detects keys that wait while workers are idle" {
	caught idle 'waits in the log while'
	caught deaf 'waits while a worker is idle'
}

@test "planted: the simulator detects exit status 0 for unfinished work, and a rerun before its dependency" {
	caught absent 'ends with 0'
	caught rerun 'before its dependency'
}

@test "planted: the simulator detects a submission whose note never reaches a run" {
	caught missed 'no run has had the note|starts with the note'
	caught stale 'starts with the note'
}

@test "planted: the simulator detects two workers on one key" {
	caught twice 'two workers'
}

@test "planted: the simulator detects lost keys and checkpoints" {
	caught lost 'is lost: nobody has finished it|no finish'
	caught dropped 'held without a worker'
	caught note 'begins at checkpoint'
}

@test "planted: the simulator detects a key that wakes all workers" {
	run -0 fleet 20 --break herd
	[[ ${lines[2]} =~ requests=([0-9]+) ]]
	((BASH_REMATCH[1] > 200))
}

@test "planted: the simulator detects two commands with the same key or slot" {
	run -1 queues --break unwatched --only stop 1-10
	grep -q 'has two commands' <<<"$output"
	caught hasty 'have one slot|has two commands'
}

@test "planted: the simulator detects a stopped command reported as a success, and a key held without a worker" {
	caught told 'its command has not succeeded'
	caught unsure 'held without a worker'
}

# Node 3 runs endless commands, and restarts. WHERE is `top` or empty. The lines of
# STORY come just before the restart, and those of $THEN after it.
restart_story() { # WHERE STORY [OPTION]...
	"$SIM" queue "${@:3}" <<-EOF
		grace 30000
		nodes 3
		$1
		pool 3 64
		run 1000
		shards 64
		run 10000
		$2
		kill 3
		run 1000
		start 3
		run 1000
		${THEN-}
		run 40000
		show overdue
	EOF
}

@test "commands survive a restart however slow the retakes are, or end before their keys start again" {
	local where
	for where in top ''; do
		run -0 restart_story "$where" $'retake-ms 160\npool 3 1\npool 1 1'
		output_is <<<overdue=0
		run -0 restart_story "$where" $'stall 3 60000\npool 3 1\npool 1 1'
		output_is <<<overdue=64
		THEN='drain 3' run -0 restart_story "$where" $'stall 3 60000\npool 1 1'
		output_is <<<overdue=64
	done
	run -0 queues --grace --only kill "1-${SEEDS:-3}"
	grep -qE ' [1-9][0-9]* keys taken again' <<<"$output"
}

@test "a story that breaks an invariant leaves no files" {
	mkdir "$BATS_TEST_TMPDIR/sim"
	TMPDIR=$BATS_TEST_TMPDIR/sim run -1 restart_story '' $'stall 3 60000\npool 1 1' \
		--break unreserved
	grep -q 'has two commands' <<<"$output"
	rmdir "$BATS_TEST_TMPDIR/sim"
}

@test "planted: the simulator detects a restart that runs a key twice, or stops healthy commands" {
	# The worker does not see the new daemon, and another node has a worker.
	run -1 restart_story '' $'stall 3 60000\npool 1 1' --break unreserved
	grep -q 'has two commands, on n3 and on n1' <<<"$output"
	# A second worker of the same node is faster than the retakes.
	run -1 restart_story top $'retake-ms 160\npool 3 1' --break unreserved
	grep -q 'has two commands, on n3 and on n3' <<<"$output"
	THEN='drain 3' run -1 restart_story top $'stall 3 60000\npool 1 1' --break unreserved
	grep -q 'has two commands' <<<"$output"
	# The new daemon renews the lease, but the retakes are too slow.
	run -1 restart_story '' $'retake-ms 1000\npool 1 1' --break overdue
	grep -q 'has two commands' <<<"$output"
	run -0 restart_story top 'retake-ms 160' --break hurried
	[[ $output == overdue=[1-9]* ]]
}
