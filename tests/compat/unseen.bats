#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The offers of 2.0.0, which does not pass on which of them were seen.

load ../helper
load ../hosts
load ../cluster
load ../lib/unwatched
load compat

RELEASE=2.0.0

@test "after a restart, a new watcher gets the unseen keys, but no running job" {
	need_prune
	cluster_of "$OLD"
	# A listing leaves no name in the kernel, which would count as a watch.
	echo offer running >n1/mnt/ctl
	[ "$(ls n1/mnt/recover)" = running ]
	restart_with 1 "$NEW"
	wait_for 20 is_unwatched n1
	touch n1/mnt/submit/unseen
	watch n1 recover
	wait_for 30 heard n1 'recover CREATE unseen$' 1
	wait_for 20 has_announced n1/mnt
	heard n1 'recover CREATE running$' 0
	kill "$WATCHER"
}
