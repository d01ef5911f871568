#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What work, once, lead and serve do alike with their commands: signals, orphans,
# terminals and pipes, on one node. cli/run/takeover.bats has the lease.
# shellcheck disable=SC2016 # the commands expand their own variables

load ../../helper
load ../../lib/verbs

@test "USR1 and USR2 reach only the command, and do not end the subcommand" {
	one_node
	for verb in "${VERBS[@]}"; do
		start_verb "$verb" "$LISTENER"
		for signal in USR1 USR2; do
			kill "-$signal" "$VERB"
			wait_for 10 has_said "command $signal"
		done
		run ! has_said helper
		end_command
	done
}

@test "lead passes HUP and QUIT to the command alone, and TERM to its helpers, too" {
	one_node
	start_verb lead "$LISTENER"
	for signal in HUP QUIT TERM; do
		run ! has_said helper
		kill "-$signal" "$VERB"
		wait_for 10 has_said "command $signal"
	done
	wait_for 10 has_said "helper TERM"
	end_family
	ends 0
}

@test "once passes QUIT to the command alone; work and serve stop at once" {
	one_node
	start_verb once "$LISTENER"
	kill -QUIT "$VERB"
	wait_for 10 has_said "command QUIT"
	run ! has_said helper
	end_command
	for verb in work serve; do
		start_verb "$verb" "$FAMILY"
		kill -QUIT "$VERB"
		ends 0
		family_is_gone
	done
}

@test "a command that is stopped for a signal has time to clean up" {
	one_node
	for verb in work serve; do
		for signal in QUIT KILL; do
			start_verb "$verb" 'trap "sleep 0.3; echo clean >>\"\$RAN\"; exit" TERM; '"$FAMILY"
			kill "-$signal" "$VERB"
			wait_for 10 has_said clean
			wait_for 10 gone "$VERB"
			wait_for 10 eval '[ -z "$(ls "$M/owned")" ]'
			rm -f "$M/keys/k"
		done
	done
}

@test "a lead that waits ignores USR1, and ends at TERM" {
	one_node
	start_verb lead "$FAMILY"
	spawn "$RINGFS_BIN" lead k -- true
	local waiting=$!
	wait_for 10 grep -q ^waiting "$M/leaders/k"
	kill -USR1 "$waiting"
	kill -TERM "$waiting"
	VERB=$waiting ends 143
	end_command
}

kill_each_verb() { # COMMAND: it sends SIGKILL
	one_node
	for verb in "${VERBS[@]}"; do
		start_verb "$verb" "$FAMILY"
		eval "$1"
		ends 137
		wait_for 10 family_is_gone
		[ "$verb" != serve ] || wait_for 10 gone "$CALLER"
		wait_for 10 test ! -e "$M/owned/k"
		rm -f "$M/keys/k"
	done
}

@test "kill -9 of a subcommand leaves no descendant of its command, and no caller waiting" {
	kill_each_verb 'kill -KILL "$VERB"'
}

@test "kill -9 of a subcommand's process group leaves no descendant of its command" {
	kill_each_verb 'kill -KILL -- "-$VERB"'
}

@test "kill -9 of the watchdog leaves no descendant of the command" {
	kill_each_verb 'kill -KILL "$(child_of "$VERB")"'
}

@test "kill -9 of the worker process leaves no descendant of the command" {
	kill_each_verb 'kill -KILL "$(child_of "$(child_of "$VERB")")"'
}

@test "kill -9 of a suspended subcommand leaves no descendant of its command" {
	kill_each_verb 'kill -STOP -- "-$VERB"; kill -KILL "$VERB"'
}

@test "if a program of serve or its parent is killed, its children end, and the caller gets an error" {
	one_node
	for line in 1 0; do
		start_verb serve 'echo "$PPID $$" >"$RAN.parents"; '"$FAMILY"
		read -ra pids <"$RAN.parents"
		head -n 2 "$RAN.pids" >"$RAN.group" # the third has left, and lost its parent
		kill -KILL "${pids[line]}"
		VERB=$CALLER ends 75
		for pid in $(<"$RAN.group"); do wait_for 10 gone "$pid"; done
		kill -KILL "$VERB"
		wait_for 10 family_is_gone
	done
}

@test "cleanup after a killed watchdog spares the children inherited from the shell" {
	one_node
	spawn bash -c 'sleep 600 & echo $! >"$RAN.logger"
		exec "$RINGFS_BIN" lead k -- bash -c "$0"' "$FAMILY"
	VERB=$!
	wait_for 10 has_said ready
	kill -KILL "$(child_of "$VERB" | grep -vxf "$RAN.logger")"
	ends 137
	family_is_gone
	kill "$(<"$RAN.logger")"
}

@test "orphans of a command are reaped while it runs" {
	one_node
	for verb in "${VERBS[@]}"; do
		start_verb "$verb" '(true & echo $! >"$RAN.orphan"); '"$FAMILY"
		wait_for 10 test ! -e "/proc/$(<"$RAN.orphan")"
		end_command
	done
}

@test "a command begins with no signal blocked" {
	one_node
	for verb in "${VERBS[@]}"; do
		start_verb "$verb" 'grep SigBlk /proc/self/status >>"$RAN"; '"$FAMILY"
		has_said $'SigBlk:\t0000000000000000'
		end_command
	done
}

@test "--timeout stops a command and its descendants' groups while the subcommand is suspended" {
	one_node
	for verb in work serve; do
		start_verb "$verb" "$FAMILY" --timeout 3
		kill -STOP -- "-$VERB"
		wait_for 10 family_is_gone
		kill -CONT -- "-$VERB"
		kill -TERM "$VERB"
		ends 0
	done
}

# Each look at these shells finds one that has ended, and none of its children.
@test "a command counts as running until its last descendant exits, even if the parents exit first" {
	one_node
	export RINGFS_VANISH=$BATS_TEST_TMPDIR/vanish
	export CHAIN='if (($1 > 0)); then
			trap : TERM; : >"$RINGFS_VANISH/$$"; bash -c "$CHAIN" - $(($1 - 1)); exit
		fi
		trap "sleep 1; echo ended >>\"\$RAN\"; exit" TERM
		echo ready >>"$RAN"; while :; do read -rt 0.1 _ <>"$GO"; done'
	mkdir "$RINGFS_VANISH"
	for verb in work once lead serve; do
		ASAN_OPTIONS+=:verify_asan_link_order=0 LD_PRELOAD=$TOOLS/../shim/vanish.so \
			start_verb "$verb" 'exec bash -c "$CHAIN" - 8'
		if [[ $verb == @(work|serve) ]]; then kill -QUIT "$VERB"; else kill -TERM "$VERB"; fi
		[ "$verb" != lead ] || kill -KILL "$(child_of "$(child_of "$(child_of "$VERB")")")"
		wait_for 20 gone "$VERB"
		has_said ended || fail "$verb has ended before its command"
		rm -f "$M/keys/k" "$RINGFS_VANISH"/*
	done
}

@test "a failed command's orphan in another group has ended before the key is given back; a daemon is spared" {
	one_node
	start_verb work 'setsid bash -c "echo \$\$ >\"\$RAN.daemon\"; exec sleep 600" &>/dev/null &
		timeout 600 bash -c "trap \"sleep 0.5; exit\" TERM; echo \$\$ >>\"\$RAN.pids\"
			echo ready >>\"\$RAN\"; read -r _ <>\"\$GO.child\"" &
		read -r _ <>"$GO"; exit 1' --attempts 1
	wait_for 10 test -s "$RAN.daemon"
	end_family
	wait_for 10 test -e "$M/parked/k"
	family_is_gone
	run ! gone "$(<"$RAN.daemon")"
	kill "$(<"$RAN.daemon")" "$VERB"
	ends 0
}

# bats test_tags=not-persistent
@test "the fence is held when a command begins, however late the watchdog is" {
	one_node
	start_verb work "$FAMILY"
	local minor watchdog
	minor=$(stat -c %Ld "$M") watchdog=$(child_of "$VERB")
	end_family
	wait_for 10 eval '! grep -q "OFDLCK.* $minor $minor\$" /proc/locks'
	wait_for 10 test ! -e "$M/keys/k"
	: >"$RAN"
	kill -STOP "$VERB" "$watchdog"
	ringfs submit k
	wait_for 10 has_said ready
	grep -q "OFDLCK.* $minor $minor\$" /proc/locks
	kill -CONT "$watchdog" "$VERB"
	end_command
}

@test "a suspended work finishes its keys, and takes no others until it is resumed" {
	one_node
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	for dir in "$M" "$M/queues/q"; do
		cd "$dir"
		start_verb work "$FAMILY" --keep
		kill -STOP -- "-$VERB"
		ringfs submit next
		end_family
		wait_for 10 test -e done/k
		sleep 0.3 # negative control
		wait_for 10 test -e recover/next
		[ "$(<"$RAN")" = ready ]
		: >"$RAN"
		kill -CONT -- "-$VERB"
		wait_for 10 has_said ready
		end_family
		kill -TERM "$VERB"
		ends 0
	done
	cd /
}

@test "work and once give back a key that times out while they are suspended" {
	one_node
	for verb in work once; do
		start_verb "$verb" "$FAMILY" --timeout 3 --attempts 1
		kill -STOP -- "-$VERB"
		wait_for 10 test -e "$M/parked/k"
		family_is_gone
		kill -CONT -- "-$VERB"
		[ "$verb" = once ] || kill -TERM "$VERB"
		if [ "$verb" = once ]; then ends 124; else ends 0; fi
		rm "$M/parked/k"
	done
}

@test "a command that floods a stderr that nobody reads is stopped in time, and other keys begin" {
	one_node
	stuff_stderr
	start_verb work 'echo "ready $1" >>"$RAN"; echo $$ >>"$RAN.pids"
		[ "$1" != k ] || exec yes >&2' -j 2 --timeout 2 --attempts 1
	ringfs submit other
	wait_for 10 test -e "$M/parked/k"
	wait_for 10 test ! -e "$M/keys/other"
	has_said "ready other"
	family_is_gone
	kill -TERM "$VERB"
	ends 0
}

@test "a slow reader of work's stderr gets all that the commands wrote" {
	one_node
	ringfs submit k1 k2 k3
	ringfs work --once -j 2 -- sh -c 'head -c 50000 /dev/zero >&2' 2>&1 |
		{ sleep 2.5; wc -c; } >"$RAN"
	[ "$(<"$RAN")" = 150000 ]
}

@test "with a full stderr pipe, each subcommand still exits with its status, and serve answers" {
	one_node
	stuff_stderr
	start_verb once "$FAMILY; exit 3"
	end_family
	ends 3
	start_verb serve "$FAMILY" --timeout 1
	VERB=$CALLER ends 1
	crash_node a
	ends 69
}

@test "commands of work can only write to the terminal, those of serve cannot open it, and those of once and lead can read it" {
	need script
	one_node
	export ASK='read -r answer </dev/tty && echo "$answer" >>"$RAN"'
	ringfs submit k
	run -1 in_terminal 'work --once --attempts 1 -- bash -c "$ASK"'
	ringfs show k | grep -q '^error the command tried to read the terminal'
	ringfs submit prompt
	run -1 in_terminal 'work --once --attempts 1 -- sh -c "stty -echo </dev/tty; true"'
	ringfs submit greeting
	run -0 in_terminal 'work --once -- sh -c "echo hello >/dev/tty" &>/dev/null'
	[[ $output == *hello* ]]
	in_terminal 'once j -- bash -c "$ASK"' <<<first
	in_terminal 'lead k -- bash -c "$ASK"' <<<second
	[ "$(<"$RAN")" = $'first\nsecond' ]
	in_terminal 'serve k -- bash -c "$ASK; kill \$VERB"' </dev/null >/dev/null &
	wait_for 10 eval 'ringfs call k k </dev/null; (($? != 69))'
	wait $!
	[ "$(<"$RAN")" = $'first\nsecond' ]
}

@test "^C is delivered exactly one time to the commands of once and lead" {
	need script
	one_node
	export COUNT='trap "echo INT >>\"\$RAN\"" INT; echo ready >>"$RAN"
		until [ -e "$GO.end" ]; do read -rt 0.1 _ <>"$GO"; done'
	for verb in once lead; do
		: >"$RAN"
		rm -f "$GO.end"
		{
			wait_for 10 has_said ready
			printf '\3'
			wait_for 10 has_said INT
			sleep 0.3 # a second one would show now
			: >"$GO.end"
		} | in_terminal "$verb"' k -- bash -c "$COUNT"' || true
		[ "$(<"$RAN")" = $'ready\nINT' ]
	done
}

@test "without a terminal, a signal to the group of once or lead reaches the command only through the watchdog" {
	one_node
	for verb in once lead; do
		start_verb "$verb" 'echo $$ >"$RAN.pids"; '"$LISTENER"
		SCRIPT=$LISTENER watchdog=$(child_of "$VERB")
		wait_for 10 has_said listens
		kill -STOP "$VERB" "$watchdog"
		kill -USR1 -- "-$VERB"
		kill -USR2 "$(<"$RAN.pids")"
		wait_for 10 has_said "command USR2"
		run ! has_said "command USR1"
		kill -CONT "$watchdog" "$VERB"
		wait_for 10 has_said "command USR1"
		end_command
	done
}

@test "without a terminal, a job of once that signals its own group is judged by its status" {
	one_node
	run -0 setsid -w "$RINGFS_BIN" once good -- bash -c 'trap : TERM; sleep 600 & kill 0'
	[ -e "$M/done/good" ]
	run -143 setsid -w "$RINGFS_BIN" once bad -- sh -c 'kill 0; exec sleep 600'
	[ ! -e "$M/done/bad" ]
}

@test "a command starts with the default action for SIGPIPE, and other signals stay ignored" {
	one_node
	# The mask has bit 0 for SIGHUP, and bit 12 for SIGPIPE.
	local report=(bash -c 'echo $((0x$(sed -n "s/^SigIgn:\t//p" /proc/$$/status) & 0x1001)) >>"$RAN"')
	ignoring() { (trap '' HUP PIPE && exec "$RINGFS_BIN" "$@"); }
	ringfs submit k
	ignoring work --once -- "${report[@]}"
	ignoring once j -- "${report[@]}"
	ignoring lead l -- "${report[@]}"
	ignoring map -- "${report[@]}" ::: item
	spawn sh -c 'trap "" HUP PIPE; exec "$@"' sh "$RINGFS_BIN" serve s -- "${report[@]}"
	VERB=$!
	wait_for 10 eval 'ringfs call s k </dev/null'
	kill "$VERB"
	ends 0
	[ "$(xargs <"$RAN")" = '1 1 1 1 1' ]
}

@test "once, lead and serve need -- after the name" {
	one_node
	for verb in once lead serve; do
		run -64 ringfs "$verb" -- touch "$RAN.never"
		[[ $output == *"expected -- after 'touch'"* ]]
		run -64 ringfs "$verb" k touch "$RAN.never"
	done
	[ ! -e "$RAN.never" ]
	ringfs once -- -k -- sh -c 'echo "$0" >"$RAN"' --
	[ "$(<"$RAN")" = -- ]
}

@test "once and work run their commands when the user has no inotify instance left" {
	need root unshare
	one_node --allow-other
	deaf() {
		RINGFS_TEST=$BATS_TEST_TMPDIR unshare -Ur sh -c \
			'echo 0 >/proc/sys/user/max_inotify_instances && exec "$@"' \
			sh "$RINGFS_BIN" "$@" 3>&-
	}
	deaf once j -- sh -c 'echo once >>"$RAN"'
	has_said once
	deaf work -- bash -c "$FAMILY" &
	VERB=$!
	ringfs submit k
	wait_for 10 has_said ready
	rm "$M/keys/k"
	wait_for 10 family_is_gone
	stop_node a
	ends 69
}

# bats test_tags=not-persistent
@test "a subcommand exits on a signal even if its daemon hangs" {
	one_node
	start_verb once "$FAMILY"
	kill -STOP "$(pid_of a)"
	kill -TERM "$VERB"
	wait_for 10 family_is_gone
	ends 143
	kill -CONT "$(pid_of a)"
	wait_for 10 eval 'ringfs show k | grep -qx "state offered"'
}

# bats test_tags=not-persistent
@test "daemon shutdown stops the commands of a suspended subcommand while they can still write notes" {
	one_node
	start_verb work 'trap "echo saved >\"\$RINGFS_MOUNT/owned/k\"; exit" TERM; '"$FAMILY"
	stop_worker
	kill -TERM "$(pid_of a)"
	wait_for 10 family_is_gone
	kill -CONT -- "-$VERB"
	ends 69
	wait_for 20 gone "$(pid_of a)" # a second TERM could hit it as it exits
	stop_node a
	start_node a
	[ "$(<"$M/keys/k")" = saved ]
}

@test "each subcommand says that the interpreter of a script is missing, but only then" {
	local hint="No such file or directory (its interpreter does not exist; check its #! line"
	one_node
	cd "$BATS_TEST_TMPDIR"
	printf '#!/bin/sh\r\ntrue\r\n' >crlf
	chmod +x crlf
	for verb in once lead; do
		run -127 ringfs $verb $verb -- ./crlf
		[[ $output == *"'./crlf': $hint"* ]]
		run -127 ringfs $verb $verb -- ./missing
		[[ $output == *"'./missing': No such file or directory" ]]
	done
	ringfs submit -Q q k
	PATH=$PWD:$PATH spawn "$RINGFS_BIN" work -Q q -- crlf 2>work.err
	local worker=$!
	wait_for 10 grep -F "'crlf': $hint" work.err
	kill "$worker"
	wait "$worker" || true

	spawn "$RINGFS_BIN" serve job -- ./crlf 2>serve.err
	local server=$!
	is_explained() { cat "$M/call/job/k"; grep -F "'./crlf': $hint" serve.err; }
	wait_for 10 is_explained
	kill "$server" 2>/dev/null || true
	wait "$server" || true
}
