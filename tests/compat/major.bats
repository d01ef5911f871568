#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What is special about an upgrade from 1.11.0, the last release of 1.x.

load ../helper
load ../hosts
load ../cluster
load compat
load use

RELEASE=1.11.0

@test "subcommands refuse a daemon of 1.x and change nothing, except those that an upgrade needs" {
	local command
	alone "$OLD"
	"$OLD" submit -Q q k
	for command in 'submit k' 'submit -Q new k' 'claim k' 'finish -Q q k' 'cancel -Q q k' list \
		'wait -Q q k' 'work -Q q --once -- true' 'once k -- true' 'lead db -- true' \
		'map -- echo ::: a' 'queue new' members top drain leave; do
		run -78 ringfs $command </dev/null
		[[ $output == *"the daemon runs version 1."*"'ringfs upgrade'"* ]]
	done
	[ "$(cd "$M" && echo queues/* queues/q/keys/* && ls keys)" = 'queues/q queues/q/keys/k' ]
	ringfs status
	ringfs status --check
	ringfs backup saved
	upgrade_to n1 "$NEW"
	[ "$(ringfs list -Q q)" = k ]
}

@test "ringfs upgrade refuses to go back to 1.x, and disturbs nothing" {
	start_tagged_cluster
	begin_use
	upgrade_to n1 "$NEW"
	install_on n1 "$OLD"
	run -1 ringfs upgrade -m "$M"
	[[ $output == *"continues as before"*restart* ]]
	runs n1 "$NEW"
	still_used refused
	end_use
}

watch_is_denied() { # DIR
	[[ $(setpriv --reuid 12345 --regid 12345 --clear-groups \
		inotifywait -t 1 "$M/$1" 2>&1) == *"Permission denied"* ]]
}

@test "after an upgrade, users outside the group cannot watch what the kernel has cached" {
	need root setpriv inotifywait
	chmod a+x "$BATS_RUN_TMPDIR"
	alone "$OLD" --group 1234
	insist mkdir "$M/queues/q"
	local dir dirs=(keys submit model call queues/q/{keys,submit})
	for dir in "${dirs[@]}"; do ls "$M/$dir"; done
	run ! watch_is_denied keys
	upgrade_to n1 "$NEW"
	for dir in "${dirs[@]}"; do wait_for 10 watch_is_denied "$dir"; done
}

has_grandchild() { # PID
	local child
	child=$(pgrep -P "$1") && pgrep -P "$child"
}

# Run the subcommand with a daemon that answers only when the worker process exists.
with_slow_daemon() { # ARG...
	kill -STOP "$(pid_of n1)"
	spawn "$NEW" "$@" </dev/null
	local verb=$!
	wait_for 20 has_grandchild $verb
	kill -CONT "$(pid_of n1)"
	wait $verb
}

@test "a subcommand that runs a command checks the version of a slow daemon" {
	alone "$OLD"
	run -78 with_slow_daemon lead e -- touch ran
	[[ $output == *'too old'* ]]
	[ ! -e ran ]
	upgrade_to n1 "$NEW"
	with_slow_daemon lead e -- touch ran
	[ -e ran ]
}

@test "a dot file that 1.x has kept in memory refuses new contents, which would be lost" {
	alone "$OLD"
	echo local >"$M/model/.env"
	upgrade_to n1 "$NEW"
	run -1 cp /dev/null "$M/model/.env"
	[[ $output == *"not permitted"* ]]
	[ "$(<"$M/model/.env")" = local ]
	rm "$M/model/.env"
	echo secret >"$M/model/.env"
	[ "$(<"$M/model/.env")" = secret ]
}
