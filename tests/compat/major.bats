#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The ways from 1.11.0, the last release of 1.x, to this program: a restart, or upgrades
# to 2.0.0 and 2.1.0 first.

load ../helper
load ../hosts
load ../cluster
load compat
load use
load ../lib/ended

RELEASE=1.11.0

# ---- A daemon of 1.11.0 ----

@test "subcommands refuse a daemon of 1.x and change nothing, except status and backup" {
	local command
	alone "$OLD"
	"$OLD" submit -Q q k
	for command in 'submit k' 'submit -Q new k' 'claim k' 'finish -Q q k' 'cancel -Q q k' list \
		'wait -Q q k' 'work -Q q --once -- true' 'once k -- true' 'lead db -- true' \
		'map -- echo ::: a' 'queue new' members top drain leave; do
		run -78 ringfs $command </dev/null
		[[ $output == *"the daemon runs version 1."*"restart the daemon"* ]]
	done
	[ "$(cd "$M" && echo queues/* queues/q/keys/* && ls keys)" = 'queues/q queues/q/keys/k' ]
	ringfs status
	run -2 ringfs status --check
	[[ $output == 'RINGFS CRITICAL: the daemon runs version 1.'*'restart the daemon' ]]
	ringfs backup saved
	stop_node n1
	rm -r n1/state
	alone "$NEW" --restore saved
	[ "$(ringfs list -Q q)" = k ]
}

@test "ringfs upgrade refuses to take over from 1.x, and disturbs nothing" {
	start_tagged_cluster
	begin_use
	install_on n1 "$NEW"
	run -1 ringfs upgrade -m "$M"
	[[ $output == *"continues as before"*"restart the daemon instead"* ]]
	runs n1 "$OLD"
	still_used refused
	end_use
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
	stop_node n1
	alone "$NEW"
	with_slow_daemon lead e -- touch ran
	[ -e ran ]
}

# ---- A restart ----

@test "a cluster of 1.11.0 serves again once a majority is restarted, and keeps its keys" {
	local id
	cluster_of "$OLD" "$OLD" "$OLD"
	claim_noted n1 before
	stop_node n1
	install_on n1 "$NEW"
	as n1 launch_again 1
	wait_for 30 grep 'has feature level 11.*majority of the voters' log/n1
	claim_noted n2 beside
	restart_with 2 "$NEW"
	started n1
	wait_for 20 is n1 ready
	has_level n1 12
	can_claim n1 after
	restart_with 3 "$NEW"
	for id in n1 n2 n3; do wait_for 20 has_level $id "$NEW_LEVEL"; done
	wait_for 20 agree n1 n2 n3
	[ "$(cat n3/mnt/keys/{before,beside})" = $'note of before\nnote of beside' ]
}

@test "a restart records the ends that are still in the log of 1.11.0" {
	alone "$OLD"
	RINGFS_BIN=$OLD succeed good bad
	RINGFS_BIN=$OLD discard bad
	stop_node n1
	alone "$NEW"
	ringfs wait good
	run -1 ringfs wait bad
	[ "$(ends bad)" = 'finished:succeeded discarded:failed' ]
}

@test "a time on 1.11.0 that the log no longer covers is a gap" {
	alone "$OLD"
	RINGFS_BIN=$OLD succeed k
	RINGFS_BIN=$OLD discard k
	RINGFS_BIN=$OLD pass_snapshot n1
	stop_node n1
	alone "$NEW"
	is_unknown k
}

# ---- Through 2.0.0 and 2.1.0 ----

@test "a cluster that 2.0.0 has taken over is upgraded once it has left level 11" {
	local id
	start_tagged_cluster
	begin_use
	for id in n1 n2; do upgrade_to $id "$(program_of 2.0.0)"; done
	install_on n1 "$NEW"
	run -1 ringfs upgrade -m "$M"
	[[ $output == *"the cluster has feature level 11"* ]]
	upgrade_to n3 "$(program_of 2.0.0)"
	for id in n1 n2 n3; do wait_for 20 has_level $id 12; done
	upgrade_through_2_1_0 n1 n2 n3
	wait_for 20 has_level n1 "$NEW_LEVEL"
	still_used upgraded
	end_use
}

upgrade_in_steps() {
	upgrade_to n1 "$(program_of 2.0.0)"
	wait_for 20 has_level n1 12
	upgrade_through_2_1_0 n1
}

@test "upgrades keep times without a unit, and warn that the file prevents a restart" {
	echo 'calm = 300' >conf
	alone "$OLD" --config conf --op-timeout 900
	upgrade_in_steps
	run -0 upgrade_to n1 "$NEW"
	[[ $output == *'would also prevent a restart'* ]]
	grep -x 'calm_ms 300' "$M/status/limits"
	stop_node n1
	echo 'calm = 300ms' >conf
	as n1 start_node n1 --config conf
	run -0 upgrade_to n1 "$NEW"
	[[ $output != *restart* ]]
}
