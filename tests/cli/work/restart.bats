#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A command that survives a restart of its daemon counts as running.
# tests/unit/machine/restart_test.c has the rules.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch
load restart

# Restart node a, and keep the worker from taking back the one key in DIR/keys.
# With the daemon's slow clock, the reservation lasts for minutes.
restart_with_slow_worker() { # DIR
	freeze
	KEY=$(echo "$1"/keys/*)
	with_shim slow restart a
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

@test "until a key is retaken, it is reported as running, and cancel waits for its command" {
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

@test "until a cron job's key is retaken, another slot neither runs nor is skipped, also at the top level" {
	batch_node --restart-grace 5m
	start w once --every 1d job -- sh -c "$HOLD"
	restart_with_slow_worker "$M"
	run -1 ringfs once --no-wait --every 1h job -- sh -c 'echo >>ran'
	run -124 ringfs once --deadline 1s --every 1h job -- sh -c 'echo >>ran'
	start next once --every 1h job -- sh -c 'echo >>ran'
	kill -CONT "${FROZEN[@]}"
	ends next 0
	ran 1
	echo >never
	ends w 0
}

@test "until a top-level key is retaken, cancel waits for its command" {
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

@test "until a key is retaken, output reports a running command, and drain --wait waits" {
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
	kill -QUIT "${PID[b]}"
	wait_for 10 gone "${PID[b]}"
	[ "$(<second)" = 0 ]
}

@test "the command of a stalled worker ends before its key runs elsewhere, and others go on" {
	three_nodes --restart-grace 15s
	mkfifo go
	start healthy once -m c/mnt other -- sh -c 'echo run >>other; read -r _ <>go'
	wait_for 10 test -s other
	stall_on_c
	restart c
	second_run_is_alone
	kill -QUIT "${PID[w]}"
	kill -CONT "$(<ran)"
	wait_for 10 gone "${PID[w]}"
	echo 1<>go
	ends healthy 0
	[ "$(<other)" = run ]
}

# bats test_tags=not-persistent
@test "a command ends before its key runs elsewhere if a second daemon is killed before the retake" {
	three_nodes --restart-grace 10s
	stall_on_c
	crash_node c
	start_node c --restart-grace 5m
	crash_node c
	kill -CONT "$(<ran)"
	second_run_is_alone
	ends w 69
}

# bats test_tags=not-persistent
@test "a command survives a second daemon that is killed just after its worker has attached" {
	batch_node --restart-grace 5m
	ringfs submit -Q q k
	with_shim attach start w work -Q q --once -- sh -c "$HOLD"
	wait_for 10 ran 1
	touch hold
	restart a
	wait_for 10 test -s hold
	crash_node a
	rm hold
	# The worker has reported the end of both daemons.
	wait_for 10 awk '/daemon/ { n++ } END { exit n < 2 }' w.err
	start_node a --restart-grace 5m
	wait_for 10 test -e "$M/queues/q/owned/k"
	echo 1<>never
	ends w 0
	ran 1
}

@test "a late worker stops its command when it finds the key parked" {
	batch_node --restart-grace 6s
	with_shim slow start w once k -- sh -c "$HOLD" # no timeout stops it
	freeze
	restart a
	echo cancel k >"$M/ctl"
	wait_for 20 test -e "$M/parked/k"
	# The watchdog is still frozen, so this is the worker's own decision.
	kill -CONT "$(<ran)"
	wait_for 10 grep -q 'no longer held here' w.err
	kill -CONT "${FROZEN[@]}"
	wait_for 10 gone "${PID[w]}"
	ran 1
}

@test "a command whose container cannot see the new mount ends before its key runs elsewhere" {
	check_unseen_mount "$RINGFS_BIN"
}

@test "a second worker in another container leaves a surviving command's key alone" {
	check_second_worker "$RINGFS_BIN"
}

@test "after a reboot, work --once waits for the reserved key and runs it" {
	batch_node --restart-grace 5s
	ringfs submit k
	start w work -- sh -c 'echo $$ >job-pid; '"$HOLD"
	freeze
	crash_node a
	kill -KILL "${FROZEN[@]}" "$(<job-pid)"
	ends w 137
	start_node a --restart-grace 5s
	ringfs work --once -- sh -c 'echo >>ran'
	ran 2
}

@test "work --once at the top level does not wait for a reserved key of a queue" {
	batch_node --restart-grace 5m
	ringfs submit -Q q k
	start w work -Q q --once -- sh -c "$HOLD"
	freeze
	restart a
	start top work --once -- false
	ends top 0
	fact "$M/queues/q/keys/k" restarting
	kill -QUIT "${PID[w]}"
	kill -CONT "${FROZEN[@]}"
	wait_for 10 gone "${PID[w]}"
}

@test "only supervised keys are reserved, and a plain take cannot have them" {
	batch_node --restart-grace 5m
	ringfs submit k
	start w work --once -- sh -c "$HOLD"
	freeze
	ringfs submit moved locked
	ringfs submit -Q q next
	touch "$M/keys/claimed" "$M/queues/q/keys/claimed"
	mv "$M/recover/moved" "$M/owned/"
	spawn sh -c 'exec 8<"$0/recover/locked" 9<>"$0/queues/q/next"
		flock 8; echo >taken; exec cat never' "$M"
	local plain=$!
	wait_for 10 test -e taken
	restart a
	[ "$(cd "$M" && echo recover/* owned/*)" = 'recover/claimed recover/moved owned/locked' ]
	[ "$(cd "$M/queues/q" && echo recover/*)" = 'recover/claimed recover/next' ]
	[ "$(fact "$M/keys/k" restarting) $(fact "$M/keys/k" state)" = '1 held' ]
	[ "$(ringfs status --json | jq .top_level.running)" = 2 ]
	run -1 flock -n "$M/recover/k" true
	run -1 mv "$M/recover/k" "$M/owned/"
	kill "$plain"
	kill -QUIT "${PID[w]}"
	kill -CONT "${FROZEN[@]}"
	wait_for 10 gone "${PID[w]}"
}

# The command does not have the file through which its key was retaken.
@test "if a worker is killed after a retake, its key is reserved while the command is stopped" {
	batch_node --restart-grace 5m
	ringfs submit -Q q k
	start w work -Q q -- sh -c "$HOLD"
	wait_for 10 ran 1
	with_shim slow restart a
	wait_for 10 test -e "$M/queues/q/owned/k"
	kill -KILL "$(<ran)"
	ends w 137
	wait_for 10 fact "$M/queues/q/keys/k" restarting
}

has_keys() { # DIR N
	local all=("$1"/*)
	((${#all[@]} == $2))
}

# One flush for each key would take longer than the grace.
@test "top-level keys are retaken together, so slow flushes stop no command" {
	batch_node --restart-grace 30s
	seq 64 | xargs "$RINGFS_BIN" submit
	start w work -j64 -- sh -c "$HOLD"
	wait_for 30 ran 64
	kill -STOP "$(head -n 1 ran)"
	RINGFS_DISK=$PWD/disk with_shim disk restart a
	echo delay 500 >disk
	kill -CONT "$(head -n 1 ran)"
	wait_for 40 has_keys "$M/owned" 64
	echo ok >disk
	ran 64
	run -1 grep 'is stopped' w.err
	kill -QUIT "${PID[w]}"
	wait_for 10 gone "${PID[w]}"
}

@test "on a persistent mount, a late worker retakes its key although it has left owned/" {
	batch_node --persistent --restart-grace 5m
	ringfs submit k
	start w work --once -- sh -c "$HOLD"
	freeze
	stop_node a
	start_node a --persistent --restart-grace 5m
	wait_for 10 fact "$M/keys/k" restarting
	kill -CONT "${FROZEN[@]}"
	wait_for 10 test -e "$M/owned/k"
	echo >never
	ends w 0
	ran 1
	ringfs umount "$M"
}
