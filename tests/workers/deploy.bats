#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The example workers and session services under SIGTERM, and with jobs that fail.
# shellcheck disable=SC2016 # inner shells have their own variables
load ../helper
load ../lib/take

EXAMPLES=$ROOT/man/examples

# In the copies of the workers, the job `bad` fails and leaves a child that has `take`
# open. Any other job creates the file `busy`, and never ends.
local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	make_roots
	Q=${ROOTS[1]}
	setfattr -n user.ring.attempts -v 1 "$Q"
	mkdir bin
	PATH=$PWD/bin:$PATH
	cat >bin/ship <<-'EOT'
		#!/bin/sh
		[ "${1##*/}" != bad ] || { sleep 600 & echo $! >child; exit 7; }
		read -r _ # Until Python closes this pipe, it would not kill its child on SIGTERM.
		: >busy
		exec sleep 600
	EOT
	chmod +x bin/ship
	cp "$EXAMPLES/worker.sh" .
	sed 's/print.*# your work/__import__("subprocess").run(["ship", job], input=b"", stdout=take, check=True)/' \
		"$EXAMPLES/worker.py" >worker.py
	sed 's|console.*// your work|await ship(take);|' "$EXAMPLES/worker.mjs" - >worker.mjs <<-'EOT'
		import { execFileSync } from 'node:child_process';
		async function ship(take) {
			if (job.endsWith('/bad')) execFileSync('ship', [job], { stdio: [0, take, 2] });
			fs.writeFileSync('busy', '');
			await sleep(600000);
		}
	EOT
}

is_waiting() {
	(($(<"$Q/status/workers") > 0))
}

has_no_workers() {
	[ "$(<"$Q/status/workers")" = 0 ]
}

# Run COMMAND until CONDITION holds, and send SIGTERM to TARGET.
deploy() { # CONDITION process|group|init COMMAND...
	local wrapper=(setsid) pid
	[ "$2" != init ] || wrapper=(unshare --pid --fork)
	rm -f busy
	spawn "${wrapper[@]}" "${@:3}" "$Q"
	pid=$!
	wait_for 20 eval "$1"
	case $2 in
	process) kill "$pid" ;;
	group) kill -- "-$pid" ;;
	init) xargs kill <"/proc/$pid/task/$pid/children" ;;
	esac
	exits_with 0 "$pid"
	wait_for 10 has_no_workers
}

check_worker() { # ERROR COMMAND...
	local target
	need root unshare
	for target in process init; do deploy is_waiting $target "${@:2}"; done
	submit "$Q" bad long
	for target in process group init; do
		deploy 'test -e busy' $target "${@:2}"
		wait_for 10 test -e "$Q/recover/long"
		has_failures "$Q" long 0
	done
	[ -e "$Q/parked/bad" ]
	[[ $(attribute "$Q" bad error) == "$1"* ]]
	kill "$(<child)"
}

# Replace the job with one whose child ignores SIGTERM, and writes its pid to `busy`.
ship_leaves_a_child() {
	cat >bin/ship <<-'EOT'
		#!/bin/sh
		sh -c 'trap "" TERM; echo $$ >busy; exec sleep 600' &
		wait
	EOT
}

@test "worker.sh reports errors and survives deploys in dash" {
	need dash
	check_worker 'ship exited with status 7' dash worker.sh
}

@test "worker.sh reports errors and survives deploys in bash" {
	check_worker 'ship exited with status 7' bash worker.sh
}

@test "worker.sh reports errors and survives deploys in BusyBox" {
	need busybox
	check_worker 'ship exited with status 7' busybox sh worker.sh
}

@test "a stopped worker.sh leaves no process of its job behind" {
	need dash busybox
	ship_leaves_a_child
	submit "$Q" long
	for shell in dash bash 'busybox sh'; do
		# shellcheck disable=SC2086
		deploy 'test -s busy' process $shell worker.sh
		wait_for 10 gone "$(<busy)"
	done
}

# As process 1, the worker inherits the child when ship exits.
@test "worker.sh exits on SIGTERM as process 1, although a child of its job ignores the signal" {
	need dash busybox root unshare
	ship_leaves_a_child
	submit "$Q" long
	for shell in dash bash 'busybox sh'; do
		# shellcheck disable=SC2086
		deploy 'test -s busy' init $shell worker.sh
		wait_for 10 test -e "$Q/recover/long"
		has_failures "$Q" long 0
	done
}

# Make `applets` a directory with BusyBox's tools, and `gnu` one without tools.
make_toolsets() {
	need busybox
	mkdir gnu applets
	busybox --install -s applets
}

@test "worker.sh fails a job that exits with 0 at its time limit, and stops its children" {
	make_toolsets
	cat >bin/ship <<-'EOT'
		#!/bin/sh
		[ "${1##*/}" = late ] || exit 0
		sleep 600 &
		trap 'wait; sleep 0.2; : >cleaned; exit 0' TERM
		: >busy
		wait
	EOT
	for tools in gnu applets; do
		submit "$Q" quick
		SHIP_TIMEOUT=10m PATH=$PWD/$tools:$PATH deploy 'test -e "$Q/done/quick"' process sh worker.sh
		rm "$Q/done/quick"
		for limit in 1 1.5s; do
			submit "$Q" late
			SHIP_TIMEOUT=$limit PATH=$PWD/$tools:$PATH deploy 'test -e "$Q/parked/late"' process sh worker.sh
			# On a loaded machine, the limit can expire before the job has set its trap.
			[ ! -e busy ] || [[ $(attribute "$Q" late error) == 'ship exited with status 124'* ]]
			[ ! -e busy ] || rm cleaned
			rm "$Q/parked/late"
		done
	done
}

@test "a stopped worker.sh lets its job clean up, and then kills the rest, with each toolset" {
	make_toolsets
	cat >bin/ship <<-'EOT'
		#!/bin/sh
		trap 'sleep 0.2; echo TERM >>signals; exit 0' TERM
		sh -c 'trap "" TERM; echo $$ >busy; exec sleep 600' &
		wait
	EOT
	submit "$Q" long
	for tools in gnu applets; do
		PATH=$PWD/$tools:$PATH deploy 'test -s busy' process sh worker.sh
		wait_for 10 gone "$(<busy)"
		wait_for 10 test -e "$Q/recover/long"
		has_failures "$Q" long 0
	done
	[ "$(xargs <signals)" = 'TERM TERM' ]
}

@test "worker.sh stops a job that has a process group of its own, with each toolset" {
	make_toolsets
	cat >bin/ship <<-'EOT'
		#!/bin/sh
		exec setsid sh -c 'echo $$ >busy; exec sleep 600'
	EOT
	submit "$Q" long
	for tools in gnu applets; do
		PATH=$PWD/$tools:$PATH deploy 'test -s busy' process sh worker.sh
		wait_for 10 gone "$(<busy)"
		wait_for 10 test -e "$Q/recover/long"
	done
}

@test "worker.sh exits on a SIGTERM that arrives just after it has forked a job" {
	need dash busybox
	submit "$Q" long
	for shell in dash 'busybox sh'; do
		# shellcheck disable=SC2086
		deploy 'test -e busy' process env LD_PRELOAD="$TOOLS/../shim/slow_fork.so" \
			RINGFS_FORKED=busy $shell worker.sh
		wait_for 10 test -e "$Q/recover/long"
		has_failures "$Q" long 0
	done
}

@test "worker.py reports errors and survives deploys" {
	need python3
	check_worker 'CalledProcessError(7' python3 worker.py
}

@test "worker.mjs reports errors and survives deploys" {
	need node
	check_worker 'Error: Command failed' node worker.mjs
}

@test "the session services keep several takes waiting, and give their sessions back on SIGTERM" {
	need python3 node
	ringfs queue q spread=even attempts=0
	for program in sh:sh python3:py node:mjs; do
		for target in process group; do
			echo 0 >"$Q/submit/$program"
			deploy 'grep -q "^$program " counts && (($(<"$Q/status/workers") > 4))' $target \
				"${program%:*}" "$EXAMPLES/sessions.${program#*:}" >counts
			wait_for 10 test -e "$Q/recover/$program"
			run -0 ringfs show -Q q "$program"
			[[ $output != *worker-died* ]]
			rm "$Q/keys/$program"
		done
	done
}
