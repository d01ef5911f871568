#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The offers of 2.0.0, which does not pass on which of them were seen.

load ../helper
load ../hosts
load ../cluster
load ../lib/unwatched
load compat

RELEASE=2.0.0

check_no_second_event() { # COMMAND...: it replaces the program of n1
	need_prune
	cluster_of "$OLD"
	# A listing leaves no name in the kernel, which would count as a watch.
	echo offer running >n1/mnt/ctl
	[ "$(ls n1/mnt/recover)" = running ]
	"$@"
	wait_for 20 is_unwatched n1
	touch n1/mnt/submit/unseen
	watch n1 recover
	wait_for 30 heard n1 'recover CREATE unseen$' 1
	wait_for 20 has_announced n1/mnt
	heard n1 'recover CREATE running$' 0
	kill "$WATCHER"
}

@test "after an upgrade, a new watcher gets the unseen keys, but no running job" {
	check_no_second_event upgrade_to n1 "$NEW"
}

@test "after a restart, a new watcher gets the unseen keys, but no running job" {
	check_no_second_event restart_with 1 "$NEW"
}

@test "names that were used before the upgrade do not count as a watch" {
	need_prune
	cluster_of "$OLD"
	printf 'offer %s\n' finished running >n1/mnt/ctl
	[ ! -e n1/mnt/recover/missing ]
	flock n1/mnt/recover/finished rm n1/mnt/owned/finished
	exec 8<n1/mnt/recover/running
	flock 8
	upgrade_to n1 "$NEW"
	watch n1 recover 8<&-
	touch n1/mnt/submit/first
	wait_for 30 heard n1 'recover CREATE first$' 1
	wait_for 20 has_announced n1/mnt
	rm n1/mnt/owned/running
	exec 8<&-
	kill "$WATCHER"
	wait_for 20 is_unwatched n1
}
