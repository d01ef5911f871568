#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Scripts and subcommands on persistent mounts, through the loss of the application,
# the daemon and the machine.
# shellcheck disable=SC2016 # scripts for other shells

load ../helper
load ../hosts
load ../cluster
load ../lib/persistent
load ../lib/transcript

local_setup() {
	need fuse inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
}

restart_member() { # K
	kill_node "n$1"
	back "$1"
}

# The guide's order.sh stops before it ships, until the file KEY.go exists.
start_orders() { # K
	spawn setsid "$ROOT/man/examples/recover.sh" "n$1/mnt" sh -c '
		echo() {
			command echo "$1"
			case $1 in *shipping) until [ -e "$key.go" ]; do sleep 0.05; done ;; esac
		}
		. ./order.sh' - >>steps 2>>log/workers
	WORKER=$!
}

# Write the heir's name to the file "heir". If the dead worker still counted as waiting, the
# key is offered on all nodes, and any of them will do.
heir_has_heard() { # KEY ID...
	local heir
	heir=$(heir_of "$@" | sed -n 1p | tee heir)
	[ -n "$heir" ] && tail -n "+$(($(<"$heir.before") + 1))" "$heir.seen" | grep -qx "$1"
}

lose_application() {
	kill -KILL -- "-$WORKER"
}

lose_daemon() {
	kill_node n3
}

lose_machine() {
	split 3 '1 2'
	kill -KILL -- "-$WORKER"
	kill -KILL "$(herald_of n3)"
	kill_node n3
}

write_order_script() {
	examples "$ROOT/man/ringfs-guide.7.md" | sed -n '/^file order.sh/,/^begin/s/^text //p' >order.sh
}

@test "the guide's order processor saves checkpoints for the longest key" {
	write_order_script
	one_node
	touch "$M/submit/$(printf %0255d 1)"
	run -0 ringfs work -m "$M" --once --attempts 1 -- sh order.sh
	[[ $output == *shipping* ]]
}

@test "the guide's order processor resumes from its checkpoint after each kind of loss" {
	write_order_script
	cluster 3
	for k in 1 2 3; do
		spawn inotifywait -m -e create --format %f "n$k/mnt/recover" >"n$k.seen" 2>"n$k.err"
		wait_for 10 grep -q established "n$k.err"
		restart_member "$k"
	done
	for lost in application daemon machine; do
		start_orders 3
		first=$WORKER
		insist sh -c 'echo started >"$0"' "n1/mnt/submit/$lost"
		wait_for 20 grep -qx "$lost: shipping" steps
		for k in 1 2 3; do wc -l <"n$k.seen" >"n$k.before"; done
		"lose_$lost"
		wait_for 20 heir_has_heard "$lost" n1 n2 n3
		heir=$(<heir)
		touch "$lost.go"
		start_orders "${heir#n}"
		wait_for 20 hides n1 keys "$lost"
		[ "$(grep -c "^$lost: charging" steps)" = 1 ]
		[ "$(grep -c "^$lost: shipping" steps)" = 2 ]
		kill "$WORKER" "$first" 2>/dev/null || true
		wait_for 20 gone "$WORKER"
		wait_for 20 gone "$first"
		heal
		[ $lost = application ] || back 3
	done
	[ -z "$(names n1 keys)" ]
}

check_loop() { # SCRIPT that uses the mount n1
	cluster 3
	mkdir bin
	printf '#!/bin/sh\ncat >/dev/null\n! mkdir "failed-$1" 2>/dev/null && echo "$1" >>shipped\n' |
		install /dev/stdin bin/ship
	insist touch n1/mnt/submit/early
	can_claim n1 retried
	insist mv n1/mnt/owned/retried n1/mnt/parked/
	mkdir failed-{early,retried}
	for k in 1 2 3; do
		sed "s|n1/|n$k/mnt/|g" "$1" >"loop$k"
		PATH=$PWD/bin:$PATH spawn sh "loop$k"
	done
	wait_for 30 grep -qx early shipped
	insist mv n1/mnt/parked/retried n1/mnt/recover/
	wait_for 30 grep -qx retried shipped
	for k in 1 2 3; do
		claim_noted "n$k" "order $k"
		restart_member "$k"
		wait_for 30 grep -qx "order $k" shipped
		wait_for 20 hides "n$k" keys "order $k"
	done
}

@test "the guide's loop finds old and retried keys, and survives a failing handler and restarts" {
	sed -n '/^    while sleep/,/^    done/p' "$ROOT/man/ringfs-guide.7.md" >loop
	check_loop loop
}

@test "the loop from the README of 1.6.0 keeps working" {
	check_loop "$BATS_TEST_DIRNAME/loop-1.6.0.sh"
}

offers() { # ID N
	[ "$(names "$1" recover | wc -l)" = "$2" ]
}

@test "after a restart, keys are offered to a node on which recover/ is still open" {
	cluster 3
	spawn sh -c 'exec sleep 600 <n3/mnt/recover'
	waiter=$!
	wait_for 10 grep -qx sleep "/proc/$waiter/comm"
	restart_member 3
	insist ringfs submit -m n1/mnt key-{1..12}
	wait_for 20 offers n3 12
	kill_node n3
	kill $waiter
	wait_for 10 gone $waiter
	back 3
	spawn sh -c 'exec sleep 600 <n2/mnt/recover'
	insist ringfs submit -m n1/mnt key-{13..24}
	wait_for 20 offers n2 24
}

# With this lease, polling it would not notice the restart.
@test "work, once and lead stop their commands, however fast the daemon is back" {
	for verb in 'work' 'once --no-wait job' 'lead --ttl 10s name'; do
		one_node --lease 60s
		[ "$verb" != work ] || offer k
		rm -f pid
		# shellcheck disable=SC2086 # several words
		spawn "$RINGFS_BIN" $verb -- sh -c 'echo $$ >pid.new; mv pid.new pid; exec sleep 600'
		subcommand=$!
		wait_for 10 test -e pid
		kill_node a
		start_node a --lease 60s
		wait_for 10 gone "$(<pid)"
		wait_for 10 gone $subcommand
		stop_node a
	done
}

@test "with --restart-grace, a command survives restarts and keeps its path" {
	for queue in '' q; do
		one_node --restart-grace 60s
		dir=$M${queue:+/queues/$queue}
		rm -f runs go
		ringfs submit -Q "$queue" k
		spawn "$RINGFS_BIN" work -Q "$queue" -- sh -c 'echo run >>runs
			until [ -e go ]; do sleep 0.05; done; echo saved >"$RINGFS_NOTE" && cat "$RINGFS_NOTE" >>runs'
		worker=$!
		wait_for 10 test -e runs
		for stop in kill_node stop_node; do
			$stop a
			start_node a --restart-grace 60s
			wait_for 20 test -e "$dir/owned/k"
		done
		wait_for 10 sh -c 'test -e "$0/$(getfattr --only-values -n user.ring.path "$0/owned/k")"' "$dir"
		touch go
		wait_for 20 test ! -e "$dir/keys/k"
		[ "$(<runs)" = $'run\nsaved' ]
		kill $worker
		exits_with 0 $worker
		stop_node a
	done
}

@test "wait and tail go on after a restart" {
	one_node
	ringfs submit -Q q k
	echo before >>"$M/events/log"
	spawn "$RINGFS_BIN" tail -n 1 log >tailed
	spawn "$RINGFS_BIN" wait -Q q k
	waiter=$!
	wait_for 10 grep -q before tailed
	wait_for 10 sh -c 'ls -l /proc/*/fd 2>/dev/null | grep -qF "$0"' "$M/queues/q/ctl"
	kill_node a
	start_node a
	ringfs work -Q q --once -- true
	echo after >>"$M/events/log"
	exits_with 0 $waiter
	wait_for 10 grep -q after tailed
}
