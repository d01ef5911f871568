#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Verbs that were given a time end while their own daemon is stopped.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../batch

# Like start, but the verb writes both its streams to a pipe. So ${PID[NAME]} ends
# only when no process has that open.
start_piped() { # NAME ARG...
	declare -gA PID
	spawn bash -c 'set -o pipefail; "$RINGFS_BIN" "$@" 2>&1 | cat' verb "${@:2}" \
		</dev/null >"$1.err"
	PID[$1]=$!
}

is_late() { # NAME...
	local name
	for name; do
		ends "$name" 124
		grep -q 'the daemon does not answer' "$name.err"
	done
}

@test "verbs with a time end if the daemon was stopped before they began" {
	batch_node
	ringfs submit -Q q k
	kill -STOP "$(pid_of a)"
	start_piped wait wait -Q q --timeout 100ms
	start_piped cancel cancel -Q q --timeout 100ms k
	start_piped call call -Q q --all --timeout 100ms hang
	start lead lead --timeout 100ms e -- true
	start once once -Q q --deadline 100ms j -- true
	start_piped drain drain --wait --timeout 100ms
	is_late wait cancel call lead
	ends once 69
	ends drain 69
	kill -CONT "$(pid_of a)"
}

has_worker() { # NAME: below its watchdog
	local child
	child=$(pgrep -P "${PID[$1]}") && pgrep -P "$child"
}

@test "verbs with a time end if the daemon stops while they wait" {
	batch_node
	ringfs submit -Q q k
	ringfs claim held
	start serve serve hang -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 10 test -e "$M/serve/hang"
	start once once --deadline 1ms held -- true
	wait_for 10 has_worker once
	start_piped wait wait -Q q --timeout 3
	start_piped call call --all --timeout 3 hang
	wait_for 10 eval 'ran 1 || gone "${PID[call]}"'
	kill -STOP "$(pid_of a)"
	is_late once
	ends wait 124
	ends call 124
	kill -CONT "$(pid_of a)"
	kill -QUIT "${PID[serve]}"
	ends serve 0
}
