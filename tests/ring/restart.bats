#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A command that survives a restart of its daemon counts as running.
# tests/unit/machine/restart_test.c has the rules.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../batch

# The parent of a command is the worker process that takes its key back.
HOLD='echo $PPID >>ran; read -r _ <>never'

restart() { # ID
	stop_node "$1"
	start_node "$1" --restart-grace 5m
}

fact() { # FILE NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$1"
}

with_slow_clock() { # COMMAND...
	ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		LD_PRELOAD=$TOOLS/../shim/slow.so "$@"
}

parent() { # PID
	ps -o ppid= -p "$1" | tr -d ' '
}

is_stopped() { # PID
	[[ $(ps -o stat= -p "$1") == T* ]]
}

# Stop all three processes of w. Each would continue the next one.
freeze() {
	local pid
	wait_for 10 ran 1
	FROZEN=("${PID[w]}" "$(parent "$(<ran)")" "$(<ran)")
	for pid in "${FROZEN[@]}"; do
		kill -STOP "$pid"
		wait_for 10 is_stopped "$pid"
	done
}

# Restart node a, and keep the worker from taking back the one key in DIR/keys.
# With the daemon's slow clock, the reservation lasts for minutes.
restart_with_slow_worker() { # DIR
	freeze
	KEY=$(echo "$1"/keys/*)
	with_slow_clock restart a
	wait_for 10 fact "$KEY" restarting
}

@test "once -Q takes its key back after a restart, and a waiting caller runs nothing" {
	three_nodes --restart-grace 5m
	start c once -m c/mnt -Q q k -- sh -c "$HOLD"
	wait_for 10 ran 1
	start b once -m b/mnt -Q q k -- sh -c "$HOLD"
	# The pause shows that the key is not started anew.
	ringfs queue q paused=1
	restart c
	wait_for 10 test -e c/mnt/queues/q/owned/k
	ringfs queue q paused=0
	echo >never
	ends c 0
	ends b 0
	ran 1
	[ "$(fact c/mnt/queues/q/done/k history | cut -f5 | xargs)" = 'submitted succeeded' ]
}

@test "until then the key is reported as running, and cancel waits for its command" {
	batch_node --restart-grace 5m
	start w once -Q q k -- sh -c "$HOLD"
	restart_with_slow_worker "$M/queues/q"
	[ "$(fact "$KEY" state) $(fact "$KEY" holder)" = 'held a' ]
	[[ $(fact "$KEY" history) == *running* ]]
	[ "$(ringfs list -Q q --state running)" = k ]
	counts q running 1
	counts q delayed 0
	run -1 ringfs once -Q q --no-wait k -- true
	echo cancel k >"$M/queues/q/ctl"
	[ ! -e "$M/queues/q/parked/k" ]
	kill -CONT "${FROZEN[@]}"
	wait_for 10 gone "${PID[w]}"
	[ -e "$M/queues/q/parked/k" ]
	ran 1
}

@test "until then another slot of a cron job is skipped, also at the top level" {
	batch_node --restart-grace 5m
	start w once --every 1d job -- sh -c "$HOLD"
	restart_with_slow_worker "$M"
	ringfs once --every 1h job -- sh -c 'echo >>ran'
	ran 1
	kill -CONT "${FROZEN[@]}"
	echo >never
	ends w 0
}

@test "until then cancel waits at the top level, too" {
	batch_node --restart-grace 5m
	start w once k -- sh -c "$HOLD"
	restart_with_slow_worker "$M"
	echo cancel k >"$M/ctl"
	[ ! -e "$M/parked/k" ]
	kill -CONT "${FROZEN[@]}"
	wait_for 10 gone "${PID[w]}"
	[ -e "$M/parked/k" ]
	ran 1
}

@test "until then output reports a running command, and drain --wait waits" {
	batch_node --restart-grace 5m
	ringfs submit -Q q k
	start w work -Q q --once -- sh -c "$HOLD"
	restart_with_slow_worker "$M/queues/q"
	run -0 ringfs output -Q q k
	[[ $output == *still* ]]
	run -124 ringfs drain --wait --timeout 100ms
	ringfs resume
	kill -CONT "${FROZEN[@]}"
	echo >never
	ends w 0
	ran 1
}

# Run k on node c with a stalled worker, while a worker on b waits for it. The
# first run holds a lock and ignores SIGTERM. The second fails if it overlaps.
stall_on_c() {
	ringfs submit -Q q k
	start w work -m c/mnt -Q q -- sh -c "trap '' TERM; exec 9>lock; flock 9; $HOLD"
	wait_for 10 ran 1
	start b work -m b/mnt -Q q -- sh -c 'flock -n lock true; echo $? >second'
	kill -STOP "$(<ran)"
}

second_run_is_alone() {
	wait_for 20 test -s second
	kill -CONT "$(<ran)"
	kill -QUIT "${PID[w]}" "${PID[b]}"
	wait_for 10 gone "${PID[w]}"
	wait_for 10 gone "${PID[b]}"
	[ "$(<second)" = 0 ]
}

@test "the command of a stalled worker ends before its key runs elsewhere, and others go on" {
	three_nodes --restart-grace 5m
	mkfifo go
	start healthy once -m c/mnt other -- sh -c 'echo run >>other; read -r _ <>go'
	wait_for 10 test -s other
	stall_on_c
	restart c
	second_run_is_alone
	echo 1<>go
	ends healthy 0
	[ "$(<other)" = run ]
}

@test "so does a command whose daemon is killed again before its key is taken back" {
	three_nodes --restart-grace 5m
	stall_on_c
	crash_node c
	start_node c --restart-grace 5m
	crash_node c
	kill -CONT "$(<ran)"
	wait_for 20 test -s second
	start_node c --restart-grace 5m
	second_run_is_alone
}

@test "a late worker stops its command when it finds the key parked" {
	batch_node --restart-grace 5m
	with_slow_clock start w once k -- sh -c "$HOLD" # no timeout stops it
	freeze
	stop_node a
	start_node a # without a grace, so that the key is not reserved
	echo cancel k >"$M/ctl"
	[ -e "$M/parked/k" ]
	# The watchdog is still frozen, so this is the worker's own decision.
	kill -CONT "$(<ran)"
	wait_for 10 grep -q 'no longer held here' w.err
	kill -CONT "${FROZEN[@]}"
	wait_for 10 gone "${PID[w]}"
	ran 1
}
