#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The feature level, with real nodes of release 1.0.0.

RELEASE=1.0.0

load ../helper
load ../hosts
load ../cluster
load compat

fails_to_start() { # ID
	local pid
	pid=$(pid_of "$1")
	wait_for 20 gone "$pid"
	rm "$1.pid"
	if wait "$pid"; then fail "$1 has ended with status 0"; fi
}

@test "a rolling restart keeps all keys, and raises the feature level" {
	cluster_of "$OLD" "$OLD" "$NEW"
	claim_some n1 2
	claim_some n3 2
	wait_for 10 waits_for n3 '\(n1, n2\|n2, n1\)'
	run -0 ringfs members -m "$(mnt n3)"
	[ "$(awk '{ print $1, $NF }' <<<"$output" | sort | xargs)" = \
		"NAME LEVEL n1 1 n2 1 n3 $NEW_LEVEL" ]
	run ringfs status -m "$(mnt n3)"
	[[ $output == *$'\nlevel 1\n'*"upgrade ringfs on n"[12]", n"[12]* ]]

	restart_with 1 "$NEW"
	wait_for 10 waits_for n3 n2
	restart_with 3 "$OLD" # the way back
	wait_for 10 waits_for n1 '\(n2, n3\|n3, n2\)'
	wait_for 10 agree n1 n2 n3

	restart_with 2 "$NEW"
	restart_with 3 "$NEW"
	for id in n1 n2 n3; do wait_for 20 has_level $id "$NEW_LEVEL"; done
	wait_for 10 agree n1 n2 n3
	[ "$(cat "$(mnt n2)"/keys/n{1,3}-2)" = $'note of n1-2\nnote of n3-2' ]
}

@test "a new cluster has the highest feature level, and does not let 1.0.0 join" {
	hosts 2
	cluster_of "$NEW"
	has_level n1 "$NEW_LEVEL"
	install_on n2 "$OLD"
	as n2 launch_member 2
	fails_to_start n2
	grep -q "feature level $NEW_LEVEL, .* only level 1; install ringfs" "$(log_of n2)"
	[ "$(names n1 peers | xargs)" = "n1 self" ]
}

@test "a dead old member keeps the feature level from rising, and cannot return once it is forgotten" {
	hosts 4
	cluster_of "$OLD" "$NEW" "$NEW"
	install_on n4 "$NEW"
	as n4 member 4
	claim_some n2 1
	stop_node n1
	wait_for 20 waits_for n2 'n1 (or forget it)'
	sleep 4 # longer than the leader waits
	has_level n2 1
	ringfs forget -m "$(mnt n2)" n1
	wait_for 20 has_level n2 "$NEW_LEVEL"

	as n1 launch_again 1
	wait_for 20 grep -q 'a newer ringfs may have written it' "$(log_of n1)"
	fails_to_start n1
	claim_some n3 2
	wait_for 10 agree n2 n3 n4

	install_on n1 "$NEW"
	as n1 back 1
	[ "$(<"$(mnt n1)/keys/n3-2")" = "note of n3-2" ]
}

@test "1.0.0 refuses a state of the highest feature level, and leaves it intact" {
	local stop
	cluster_of "$NEW"
	claim_some n1 1
	for stop in crash_node stop_node; do
		$stop n1
		install_on n1 "$OLD"
		as n1 launch_again 1
		fails_to_start n1
		tail -n 3 "$(log_of n1)" | grep -E 'newer ringfs|another version'
		install_on n1 "$NEW"
		as n1 back 1
		[ "$(<"$(mnt n1)/keys/n1-1")" = "note of n1-1" ]
	done
}

@test "while a node runs 1.0.0, a path is refused as an item, and history shows a run's result as unknown" {
	local id
	cluster_of "$OLD" "$NEW"
	for id in n1 n2; do
		run -78 ringfs submit -m "$(mnt $id)" a/b
		run -78 ringfs submit -m "$(mnt $id)" --note text ../../outside
	done
	[ -z "$(ls "$(mnt n1)/keys")" ]
	[ ! -e n1/outside ]
	ringfs once -m "$(mnt n2)" --every 1d job -- true
	run -0 ringfs history -m "$(mnt n2)" --json job
	[ "$(jq -r '.slots[0].result' <<<"$output")" = unknown ]
}

@test "while a node runs 1.0.0, once refuses an item instead of waiting" {
	cluster_of "$OLD" "$NEW"
	run -78 ringfs once -m "$(mnt n1)" a/b -- touch ran
	run -78 ringfs once -m "$(mnt n2)" a/b -- touch ran
	[[ $output == *"upgrade ringfs on n1" ]]
	[ ! -e ran ]
}
