#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The record of ended keys, written by one release and read by the other.

load ../helper
load ../hosts
load ../cluster
load compat

old() { RINGFS_BIN=$OLD ringfs "$@"; }

# bats test_tags=compat-short
@test "history lists the record of the old release, which in turn reads newer ends" {
	local rows='[.ends[] | "\(.key):\(.state):\(.attempts)"] | join(" ")'
	cluster_of "$OLD" "$OLD"
	export RINGFS=$PWD/n1/mnt
	wait_for 20 has_level n1 "$OLD_LEVEL"
	old once good -- true
	run -3 old once --attempts 1 bad -- sh -c 'exit 3'
	[ "$(ringfs history --json --since 1h | jq -r "$rows")" = 'good:done:1 bad:parked:1' ]
	run -78 ringfs history --all-queues --since 1h

	upgrade_to n1 "$NEW"
	insist ringfs finish --keep bad
	ringfs history --json --all-queues --since 1h | jq -e '.gaps == [] and
		[.ends[] | .closed_by, has("took_ms")] == [null, true, 0, false]'
	restart_with 1 "$OLD"
	[ "$(old history --json --since 1h | jq -r "$rows")" = 'good:done:1 bad:done:1' ]
}
