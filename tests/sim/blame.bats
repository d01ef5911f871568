#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A bad key, or a bad node, harms only itself: whole nodes in virtual time. The
# scripts are explained in tests/sim/queue/script.c; times are in ms.
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

setup() {
	await_countdown
	[ -x "$SIM" ]
	export TMPDIR=$BATS_TEST_TMPDIR
	[ ! -w /dev/shm ] || unset TMPDIR
}

# Run the script on standard input. A line "> TEXT" is what the show before it
# must print.
told() {
	local script
	script=$(cat)
	run -0 "$SIM" queue < <(grep -v '^>' <<<"$script")
	sed -n 's/^> //p' <<<"$script" | output_is
}

@test "a broken node takes down no shard, gets occasional probes, and gets shards again after a repair" {
	told <<-'EOF'
		nodes 3
		set spread=even
		work 1 12
		work 2 12
		run 100
		shards 12
		run 5000
		break 3
		work 3 12
		run 8000
		show counts barred parked stops<5
		> 6/6/0 barred=n3 parked=0 stops<5
		run 200000
		show counts barred parked stops failures
		> 6/6/0 barred=n3 parked=0 stops=4 failures=4
		mend 3
		run 130000
		show counts barred stops failures
		> 4/4/4 barred=none stops=4 failures=0
		run 1000000
		show entries
		> entries=0
	EOF
}

@test "a broken node with a share of one shard is barred, too" {
	told <<-'EOF'
		nodes 3
		set spread=even
		break 3
		work 0 3
		run 100
		shards 3
		run 60000
		show range barred parked
		> 1..2 barred=n3 parked=0
	EOF
}

@test "a broken node parks no job, short or long, and is barred once one of its jobs succeeds elsewhere" {
	local ms
	for ms in 100 30000; do
		told <<-EOF
			nodes 3
			set attempts=4
			run-ms $ms
			break 3
			work 0 4
			run 100
			jobs $((ms == 100 ? 1000 : 30))
			run $((ms == 100 ? 8000 : 80000))
			show barred
			> barred=n3
			run 200000
			show left failures<30
			> left=0 failures<30
		EOF
	done
}

@test "with attempts=1, a broken node causes only a few keys to be parked, and no key runs twice" {
	told <<-'EOF'
		nodes 3
		set attempts=1
		break 3
		work 0 1
		run 100
		jobs 500
		run 20000
		show starts parked<16 barred
		> starts=500 parked<16 barred=n3
	EOF
}

@test "a command that fails everywhere, or on the only node with workers, is parked after its attempts" {
	local where
	for where in 0 2; do
		told <<-EOF
			nodes 3
			work $where 2
			run 100
			jobs 10
			run 1000
			break 0
			jobs 20
			run 60000
			show starts parked barred
			> starts=110 parked=20 barred=none
		EOF
	done
}

@test "the bar is lifted when no other node has workers" {
	run -0 "$SIM" queue <<-'EOF'
		nodes 3
		run-ms 1000
		break 3
		work 0 1
		run 100
		jobs 100
		run 10000
		show barred
		term 1
		term 2
		run 3000
		show barred
		run 60000
		show parked left
	EOF
	# All keys that were not finished in time are parked. Their number is random.
	grep -Ex 'barred=n3 barred=none parked=([1-9][0-9]) left=\1' <<<"${lines[*]}"
}

@test "a drain that is resumed at once ends a bar, and without a bar it changes nothing" {
	local where
	for where in top ''; do
		told <<-EOF
			nodes 3
			$where
			run-ms 1000
			break 3
			work 0 1
			run 100
			jobs 30
			run 60000
			mend 3
			run 5000
			show barred
			> barred=n3
			drain 3
			resume 3
			run 10000
			show barred
			> barred=none
		EOF
	done
	told <<-'EOF'
		nodes 3
		set spread=even
		work 0 12
		run 100
		shards 12
		run 60000
		show counts stops<99
		> 4/4/4 stops<99
		drain 3
		resume 3
		run 10000
		show stops
		> stops=0
	EOF
}

@test "a bad shard is tried on another node, and parked alone" {
	told <<-'EOF'
		nodes 3
		set spread=even
		work 0 8
		run 100
		shards 12
		run 5000
		show starts
		> starts=12
		poison 1
		run 60000
		show counts parked barred starts moves stops
		> 4/4/4 parked=1 barred=none starts=5 moves=2 stops=0
	EOF
}

@test "a broken node, a bad job and the usual faults: only the job is parked" {
	told <<-'EOF'
		nodes 5
		run-ms 500
		break 5
		work 0 2
		run 100
		jobs 500
		poison 1
		jobs 500
		run 10000
		kill 1
		run 5000
		start 1
		run 5000
		cut 2
		run 8000
		heal 2
		run 3000
		upgrade 3
		run 3000
		upgrade 5
		run 3000
		slay 4
		work 4 2
		run 1000
		show barred
		> barred=n5
		mend 5
		run 35000
		show barred
		> barred=none
		run 120000
		show parked left
		> parked=1 left=1
	EOF
}

@test "losing a node parks a key on its last attempt only if that attempt had started" {
	told <<-'EOF'
		nodes 3
		set attempts=1
		work 1 8
		work 3 8
		run 1000
		cut 3
		jobs 20
		run 15000
		show starts left failures
		> starts=20 left=0 failures=0
		shards 2
		heal 3
		run 5000
		kill 1
		run 5000
		show starts parked
		> starts=2 parked=2
	EOF
}

@test "queues of one shard are spread, with the fewest moves" {
	told <<-'EOF'
		nodes 3
		queues 6
		work 1 0
		run 2000
		show counts
		> 6/0/0
		work 2 0
		work 3 0
		run 5000
		show counts stops
		> 2/2/2 stops=4
		kill 2
		run 5000
		show counts stops
		> 3/0/3 stops=0
		start 2
		run 20000
		show counts stops
		> 2/2/2 stops=2
		run 60000
		show entries
		> entries=0
	EOF
}

@test "with a broken node and random faults, only a bad job and a memory hog are parked" {
	told <<-'EOF'
		nodes 5
		set attempts=4
		run-ms 4000
		break 5
		pool 0 2
		run 100
		jobs 30
		hogs 1
		poison 1
		jobs 100
		run 10000
		upgrade 5
		cut 2
		run 8000
		heal 2
		run 20000
		show barred
		> barred=n5
		mend 5
		jobs 300
		run 120000
		show barred parked innocent left
		> barred=none parked=2 innocent=0 left=2
	EOF
}

@test "a memory hog that keeps crashing the same other jobs is the only one that is parked" {
	told <<-'EOF'
		nodes 3
		set attempts=3
		run-ms 100000
		pool 1 4
		run 100
		jobs 3
		hogs 1
		run 400000
		show parked innocent left
		> parked=1 innocent=0 left=1
	EOF
}

@test "a broken node uses up none of the attempts that its worker allows" {
	told <<-'EOF'
		nodes 3
		attempts 2
		run-ms 500
		break 3
		pool 0 2
		run 100
		jobs 200
		run 90000
		show barred parked left
		> barred=n3 parked=0 left=0
	EOF
}

@test "the top level: a broken node gets only probes, and gets keys again after a repair" {
	told <<-'EOF'
		nodes 3
		top
		run-ms 100
		break 3
		work 0 4
		run 500
		jobs 1000
		poison 1
		run 5000
		show barred wasted<50
		> barred=n3 wasted<50
		upgrade 3
		kill 1
		run 5000
		start 1
		run 40000
		show barred wasted<10 parked innocent left
		> barred=n3 wasted<10 parked=1 innocent=0 left=1
		mend 3
		jobs 3000
		run 50000
		show barred nodes left
		> barred=none nodes=3 left=1
		run 60000
		show entries
		> entries=0
	EOF
}

@test "the top level: keys wait for long jobs elsewhere, and are not parked by a broken node" {
	told <<-'EOF'
		nodes 3
		top
		run-ms 200000
		break 3
		work 0 1
		run 500
		jobs 6
		run 20000
		show barred
		> barred=none
		run 900000
		show left barred
		> left=0 barred=n3
	EOF
}

@test "the top level: after an outage, all nodes retry the failed keys beside their long jobs" {
	told <<-'EOF'
		nodes 3
		top
		set attempts=1000
		set backoff=1s..2s
		work 0 1
		shards 3
		run 5000
		show counts
		> 1/1/1
		break 1
		break 2
		break 3
		work 0 1
		run-ms 1000
		jobs 18
		run 40000
		show left
		> left=21
		mend 1
		mend 2
		mend 3
		run 15000
		show left nodes
		> left=3 nodes=3
	EOF
}

@test "the top level: keys are parked if they fail everywhere, or no other node has workers" {
	told <<-'EOF'
		nodes 3
		top
		work 0 2
		run 100
		jobs 10
		run 1000
		break 0
		jobs 20
		run 120000
		show starts parked barred
		> starts=110 parked=20 barred=none
		mend 1
		mend 2
		jobs 100
		run 5000
		show barred left
		> barred=n3 left=20
		term 1
		term 2
		jobs 10
		run 60000
		show barred parked
		> barred=none parked=30
	EOF
}

@test "the top level: keys that fail, and that the workers of other nodes do not want, are parked" {
	told <<-'EOF'
		nodes 3
		top
		picky 3
		run-ms 5000
		work 1 1
		work 3 1
		run 100
		jobs 4
		run 6000
		poison 20
		run 3000
		jobs 150
		run 450000
		show barred parked innocent
		> barred=none parked=20 innocent=0
	EOF
}

@test "bad keys do not leave a healthy node idle while another node runs a long job" {
	local setting
	for setting in 'set attempts=5' 'set attempts=1' top; do
		told <<-EOF
			nodes 3
			$setting
			work 1 1
			run 100
			shards 1
			run 5000
			work 2 1
			work 3 1
			poison 60
			run 1000
			jobs 20
			run 4000
			show left barred
			> left=61 barred=none
			run 100000
			show parked innocent barred
			> parked=60 innocent=0 barred=none
		EOF
	done
}

@test "two broken nodes park no job while the third is busy, and work again when they are repaired" {
	told <<-'EOF'
		nodes 3
		work 1 1
		run 100
		shards 1
		break 2
		break 3
		work 2 1
		work 3 1
		jobs 20
		run 200000
		show parked barred wasted<200
		> parked=0 barred=none wasted<200
		mend 2
		mend 3
		run 61000
		show left
		> left=1
	EOF
}

@test "dead slots park no good job, and a bad job is still parked" {
	local dead
	for dead in 0 1 2; do
		told <<-EOF
			nodes 1
			run-ms 100000
			dead-slots $dead
			pool 1 $((dead + 1))
			run 100
			jobs 12
			poison 1
			run 1000000
			show left parked innocent
			> left=1 parked=1 innocent=0
		EOF
	done
}

@test "if all slots are dead, jobs are parked" {
	told <<-'EOF'
		nodes 3
		dead-slots 2
		pool 0 2
		run 100
		jobs 30
		run 200000
		show parked barred failures<180
		> parked=30 barred=none failures<180
	EOF
}

@test "shards that crashed together start their last attempts a minute apart" {
	told <<-'EOF'
		nodes 3
		set attempts=2
		set spread=even
		pool 1 3
		run 100
		shards 3
		run 5000
		kill 1
		run 10000
		start 1
		run 50000
		show counts
		> 1/0/0
		run 60000
		show counts
		> 2/0/0
		run 60000
		show counts parked
		> 3/0/0 parked=0
	EOF
}
