#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Shards on whole nodes in virtual time, with a daemon's settings. The scripts are
# explained in tests/sim/queue/script.c; times are in ms. The simulator itself
# checks that no key has two commands, and that no checkpoint is lost.
load ../helper
SIM=$(dirname "$RINGFS_BIN")/tests/sim/sim

setup() {
	await_countdown
	[ -x "$SIM" ]
	export TMPDIR=$BATS_TEST_TMPDIR
	[ ! -w /dev/shm ] || unset TMPDIR
}

# Run the script on standard input after 64 shards have begun on three of four
# nodes; the seed decides which of them has 22. A line "> TEXT" is what the show
# before it must print.
story() { # [WORKERS]
	local script
	script=$(printf '%s\n' 'nodes 4' 'set spread=even' \
		"work "{1..3}" ${1-64}" 'run 100' 'shards 64' 'run 1000' \
		'show failures' '> failures=0' && cat)
	told <<<"$script"
}

told() { # [OPTION...]
	local script
	script=$(cat)
	run -0 "$SIM" "$@" queue < <(grep -v '^>' <<<"$script")
	sed -n 's/^> //p' <<<"$script" | output_is
}

@test "workers that start one after the other get equal shares, a few keys at a time" {
	told <<-'EOF'
		nodes 3
		set spread=even
		shards 64
		work 1 64
		run 2000
		work 2 64
		run 450
		show counts moves
		> 64/0/0 moves=0
		run 1550
		show counts moves stopping failures gap<100
		> 32/32/0 moves=32 stopping=7 failures=0 gap<100
		work 3 64
		run 2000
		show counts starts moves
		> 21/22/21 starts=21 moves=21
		run 60000
		show entries
		> entries=0
	EOF
}

@test "rebalancing waits for --calm only once while a node keeps adding workers, and again after a pause" {
	story <<-'EOF'
		work 4 1
		run 450
		show moves
		> moves=0
		run 300
		work 4 1
		run 200
		work 4 1
		run 200
		show moves
		> moves=3
		run 1000
		work 4 1
		run 450
		show moves
		> moves=0
		run 300
		show moves
		> moves=1
	EOF
}

@test "shards are rebalanced with the fewest moves after a join, drain, kill, partition and rolling upgrade" {
	story <<-'EOF'
		work 4 64
		run 10000
		show counts starts stopping<8 failures gap<100
		> 16/16/16/16 starts=16 stopping<8 failures=0 gap<100
		drain 2
		run 10000
		show range starts stopping<8 failures gap<100
		> 21..22 starts=16 stopping<8 failures=0 gap<100
		resume 2
		run 10000
		show counts starts gap<100
		> 16/16/16/16 starts=16 gap<100
		kill 3
		run 1000
		show range starts gap<100
		> 21..22 starts=16 gap<100
		start 3
		run 10000
		show counts starts gap<100
		> 16/16/16/16 starts=16 gap<100
		cut 2
		run 10000
		show range starts
		> 21..22 starts=16
		heal 2
		run 10000
		show counts starts gap<100
		> 16/16/16/16 starts=16 gap<100
		upgrade 1
		run 2000
		upgrade 2
		run 2000
		upgrade 3
		run 2000
		upgrade 4
		run 2000
		show counts starts failures
		> 16/16/16/16 starts=0 failures=0
	EOF
}

@test "shares follow the weights, and a node that leaves hands its shards over first" {
	story <<-'EOF'
		weight 3 200
		run 10000
		show counts starts gap<100
		> 16/16/32/0 starts=11 gap<100
		weight 1 0
		run 10000
		show counts starts
		> 0/21/43/0 starts=16
		weight 1 100
		run 10000
		show counts
		> 16/16/32/0
		leave 3
		run 10000
		show counts starts failures stopping<8 gap<100
		> 32/32/0/0 starts=32 failures=0 stopping<8 gap<100
	EOF
}

@test "with fewer workers than keys the rest waits, and a drain stops no key that has nowhere to go" {
	story 20 <<-'EOF'
		drain 1
		run 10000
		show counts starts
		> 20/20/20/0 starts=0
		work 4 10
		run 10000
		show counts starts moves
		> 14/20/20/10 starts=10 moves=6
		work 4 30
		run 10000
		show counts
		> 0/20/20/24
	EOF
}

@test "a consumer that crashes starts again where it was, and nothing else moves" {
	story <<-'EOF'
		crash 1
		crash 2
		crash 5
		run 900
		show starts
		> starts=0
		run 10000
		show counts starts moves failures<4
		> 21/22/21/0 starts=3 moves=0 failures<4
	EOF
}

@test "a node or a worker that is back within the calm time moves nothing" {
	story <<-'EOF'
		slay 2
		run 300
		work 2 64
		run 5000
		show counts moves
		> 21/22/21/0 moves=0
		drain 3
		run 300
		resume 3
		work 4 64
		run 300
		term 4
		run 5000
		show counts starts
		> 21/22/21/0 starts=0
	EOF
}

@test "a flapping node gets no more keys until it is stable" {
	local flap=$'work 4 64\nrun 3000\nslay 4\nrun 3000'
	story <<-EOF
		$(for _ in {1..4}; do echo "$flap"; done)
		show moves
		> moves=128
		$(for _ in {1..20}; do echo "$flap"; done)
		show range starts
		> 21..22 starts=0
		work 4 64
		run 35000
		show counts
		> 16/16/16/16
	EOF
}

@test "shards recover if the receiving or the releasing node dies during a handover" {
	story <<-'EOF'
		stop-ms 1000
		work 4 64
		run 2000
		kill 4
		run 10000
		show range
		> 21..22
		start 4
		run 2500
		kill 2
		run 10000
		show range stopping<8
		> 21..22 stopping<8
	EOF
}

@test "shards that are not released delay further moves for 30 s" {
	story <<-'EOF'
		stop-ms 100000
		work 4 64
		run 29000
		show stopping
		> stopping=7
		run 3000
		show stopping
		> stopping=14
	EOF
}

@test "shards restart after all workers have left and returned" {
	story <<-'EOF'
		term 0
		run 5000
		show counts failures
		> 0/0/0/0 failures=0
		work 0 64
		run 10000
		show counts failures
		> 16/16/16/16 failures=0
	EOF
}

@test "spread is changed while keys run; a pause and a lowered limit stop no key" {
	story <<-'EOF'
		set spread=none
		work 4 64
		run 5000
		set paused=1
		set spread=even
		run 5000
		set limit=10
		set paused=0
		run 5000
		show counts stopping
		> 21/22/21/0 stopping=0
		set limit=64
		run 5000
		show counts starts
		> 16/16/16/16 starts=16
	EOF
}

# `make soak` has 200 on each: 10,000 in all.
@test "on 50 nodes, a join and a death move one node's share" {
	local each=${EACH:-20}
	local fewer=$((50 * each / 49))
	# With seeds that 3 does not divide, a slice has one or two keys, not 1,024.
	told --seed 3 <<-EOF
		nodes 50
		set spread=even
		$(printf "work %d $((2 * each))\n" {1..49})
		run 100
		shards $((50 * each))
		run 1000
		show range starts
		> $fewer..$((fewer + 1)) starts=$((50 * each))
		work 50 $((2 * each))
		run 3000
		show range starts stopping<65 gap<100
		> $each..$each starts=$each stopping<65 gap<100
		kill 7
		run 3000
		show range starts gap<200
		> $fewer..$((fewer + 1)) starts=$each gap<200
	EOF
}

@test "planted: the simulator detects unevenly spread shards" {
	run -1 "$SIM" nodes --queues --break uneven --only kill 1-10
	[[ $output == *'the shards are not even'* ]]
}
