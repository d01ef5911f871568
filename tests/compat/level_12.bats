#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What 2.0.0 has recorded or begun, under the rules of feature level 12.

load ../helper
load ../hosts
load ../cluster
load compat

RELEASE=2.0.0

old() { RINGFS_BIN=$OLD ringfs "$@"; }

@test "history lists the record of the old release, which in turn reads newer ends" {
	local rows='[.ends[] | "\(.key):\(.state):\(.attempts)"] | join(" ")'
	cluster_of "$OLD" "$OLD"
	export RINGFS=$PWD/n1/mnt
	wait_for 20 has_level n1 "$OLD_LEVEL"
	old once good -- true
	run -3 old once --attempts 1 bad -- sh -c 'exit 3'
	[ "$(ringfs history --json --since 1h | jq -r "$rows")" = 'good:done:1 bad:parked:1' ]
	run -78 ringfs history --all-queues --since 1h

	restart_with 1 "$NEW"
	insist ringfs finish --keep bad
	ringfs history --json --all-queues --since 1h | jq -e '.gaps == [] and
		[.ends[] | .closed_by, has("took_ms")] == [null, true, 0, false]'
	restart_with 1 "$OLD"
	[ "$(old history --json --since 1h | jq -r "$rows")" = 'good:done:1 bad:done:1' ]
}

# shellcheck disable=SC2016 # the command's own variables
@test "keys and workers of the old release keep its rules for removals" {
	alone "$OLD"
	wait_for 20 has_level n1 "$OLD_LEVEL"
	old submit failed
	run -1 old work --once -- false
	old submit -Q q running
	mkfifo go
	spawn setsid "$OLD" work -Q q --once -- sh -c 'touch began; read -r _ <go; rm "$RINGFS/queues/q/keys/$0"'
	local worker=$!
	wait_for 10 test -e began

	upgrade_through_2_1_0 n1
	wait_for 20 has_level n1 "$NEW_LEVEL"
	echo >go
	wait "$worker"
	ringfs wait -Q q running
	rm "$M/keys/failed"
	ringfs wait failed
}

@test "ringfs upgrade refuses 2.0.0, whose open submission then survives the way through 2.1.0" {
	alone "$OLD"
	wait_for 20 has_level n1 "$OLD_LEVEL"
	exec 7>"$M/submit/k"
	printf half >&7
	install_on n1 "$NEW"
	run -1 ringfs upgrade
	[[ $output == *"continues as before"*"upgrade every node to 2.1.0 first"* ]]
	runs n1 "$OLD"
	upgrade_through_2_1_0 n1
	printf ' and rest' >&7
	exec 7>&-
	wait_for 10 grep -qx 'half and rest' "$M/recover/k"
}

@test "a number without a unit on the command line of 2.0.0 is reported after the upgrade" {
	alone "$OLD" --calm 500
	upgrade_through_2_1_0 n1
	wait_for 30 has_condition n1 cannot_restart
	wait_for 10 grep 'could not start again: .*--calm 500' log/n1
}

@test "this program can be upgraded beside a member of 2.0.0" {
	cluster_of "$OLD" "$NEW"
	upgrade_to n2 "$NEW"
	has_level n2 "$OLD_LEVEL"
	can_claim n2 k
}
