#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Events during an upgrade from 1.6.0, which does not hand over what it has announced.

RELEASE=1.6.0

load ../helper
load ../hosts
load ../cluster
load ../lib/upgrade
load compat

@test "after an upgrade from 1.6.0, the last event of each failed key agrees with the listing" {
	cluster_to_upgrade "$OLD"
	offer_failed ends stays
	watch n1 recover
	during_upgrade ringfs cancel -m "$(mnt n2)" ends
	wait_for 10 heard n1 'recover DELETE ends' 1
	wait_for 10 heard n1 'recover CREATE stays' 1
	heard n1 'recover CREATE ends' 0
	[ "$(grep stays n1.events | tail -n 1)" = 'recover CREATE stays' ]
}

@test "jobs that are submitted or taken during an upgrade from 1.6.0 raise events" {
	cluster_to_upgrade "$OLD"
	check_queue_events
}
