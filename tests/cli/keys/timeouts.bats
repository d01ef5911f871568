#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What verbs do while their own daemon is stopped: they say so, and they end when
# their time is over or a signal comes, and free their caller's pipe.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

# Like start, but the verb writes both its streams to a pipe. So ${PID[NAME]} ends
# only when no process has that open.
start_piped() { # NAME ARG...
	declare -gA PID
	spawn env --default-signal bash -c 'set -o pipefail
		{ echo $BASHPID >"$0.verb"; exec "$RINGFS_BIN" "$@"; } 2>&1 | cat' "$@" \
		</dev/null >"$1.err"
	PID[$1]=$!
}

# A handler's script begins with this, so that is_served can try it.
PROBED='[ "$RINGFS_KEY" != probe ] || exit 0;'

is_served() { # COMMAND
	ringfs call "$1" probe </dev/null
}

is_late() { # NAME...
	local name
	for name; do
		ends "$name" 124
		grep -q 'the daemon does not answer' "$name.err"
	done
}

@test "subcommands with a timeout exit if the daemon was stopped before they started" {
	batch_node
	ringfs submit -Q q k
	kill -STOP "$(pid_of a)"
	start_piped wait wait -Q q --timeout 100ms
	start_piped cancel cancel -Q q --timeout 100ms k
	start_piped call call -Q q --all --timeout 100ms hang
	start_piped lead lead --timeout 100ms e -- true
	start_piped once once -Q q --deadline 100ms j -- true
	start_piped drain drain --wait --timeout 100ms
	is_late wait cancel call lead
	ends once 69
	ends drain 69
	kill -CONT "$(pid_of a)"
}

@test "list, show and history exit if the daemon hangs, wherever their output goes" {
	batch_node
	ringfs submit k
	kill -STOP "$(pid_of a)"
	start show show k
	start list list
	start_piped history history --since 1h
	local name
	for name in show list history; do
		ends "$name" 69
		grep -q 'the daemon does not answer' "$name.err"
	done
	kill -CONT "$(pid_of a)"
}

has_worker() { # NAME: below its watchdog
	local child
	child=$(pgrep -P "$(<"$1.verb")") && pgrep -P "$child"
}

@test "subcommands with a timeout exit if the daemon freezes while they wait" {
	batch_node
	ringfs submit -Q q k
	ringfs claim held
	start serve serve hang -- sh -c "$PROBED"'echo >>ran; read -r _ <>never'
	wait_for 10 is_served hang
	start leader lead e -- sh -c 'read -r _ <>never'
	wait_for 10 test -e "$M/leading/e"
	start_piped lead lead --timeout 3 e -- true
	wait_for 10 eval 'grep -q ^waiting "$M/leaders/e" || gone "${PID[lead]}"'
	start_piped once once --deadline 1ms held -- true
	wait_for 10 has_worker once
	start_piped wait wait -Q q --timeout 3
	start_piped call call --all --timeout 3 hang
	wait_for 10 eval 'ran 1 || gone "${PID[call]}"'
	kill -STOP "$(pid_of a)"
	is_late once
	ends wait 124
	ends call 124
	ends lead 124
	kill -CONT "$(pid_of a)"
	kill -QUIT "${PID[serve]}"
	ends serve 0
	kill "${PID[leader]}" 2>/dev/null || true # it may have lost its election
	wait_for 10 gone "${PID[leader]}"
}

# The daemon has read a request of each of these verbs, so SIGKILL cannot end them.
@test "subcommands without a timeout report a hung daemon, and exit on a signal" {
	local name names=(wait call map work lead serve)
	batch_node
	ringfs submit -Q q k
	ringfs queue idle attempts=1
	start handler serve hang -- sh -c "$PROBED"'echo >>ran; read -r _ <>never'
	start leader lead --ttl 1h e -- sh -c 'read -r _ <>never'
	wait_for 10 test -e "$M/leading/e"
	wait_for 10 is_served hang
	start_piped wait wait -Q q
	start_piped call call hang k
	start_piped map map -Q m -- true
	start_piped work work -Q idle -- true
	start_piped lead lead e -- true
	start_piped serve serve other -- true
	wait_for 10 ran 1
	wait_for 10 grep -q ^waiting "$M/leaders/e"
	wait_for 10 is_served other
	ends map 0
	kill -STOP "$(pid_of a)"
	start_piped map map -Q m -- true
	start submit submit late
	for name in "${names[@]}" submit; do
		wait_for 20 grep -q 'the daemon does not answer; waiting for it' "$name.err"
	done
	grep 'perhaps even after a signal' submit.err
	run ! grep 'after a signal' wait.err
	for name in "${names[@]}"; do kill -INT "$(<"$name.verb")"; done
	for name in "${names[@]}"; do ends "$name" 130; done
	kill -CONT "$(pid_of a)"
	ends submit 0
	kill -QUIT "${PID[handler]}"
	kill "${PID[leader]}"
	ends handler 0
	ends leader 143
}

@test "a slow reader gets all of a subcommand's output, and the subcommand exits if its reader does" {
	batch_node
	seq 100000 >numbers
	start echo serve echo -- cat
	wait_for 10 is_served echo
	ringfs call echo k <numbers | { sleep 0.3; cat; } | cmp - numbers
	start serve serve yes -- sh -c "$PROBED yes"
	wait_for 10 is_served yes
	run -141 env --default-signal bash -c \
		'set -o pipefail; "$RINGFS_BIN" call yes k </dev/null | head -n 1'
	kill "${PID[serve]}" "${PID[echo]}"
	ends serve 0
	ends echo 0
}
