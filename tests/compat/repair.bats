#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Repairs beside members of 1.8.0, which cannot prove their quorum.

load ../helper
load ../hosts
load ../cluster
load ../repair/advice
load ../repair/automatic
load compat

RELEASE=1.8.0

@test "an automatic repair needs one upgraded member, and the command needs none" {
	cluster_of "$OLD" "$OLD" "$OLD"
	cp -p "$(key_of n1)" key
	claim_noted n1 precious
	stop_node n3
	damage_log n3
	follow 0 3 'repair --state n3/state --dry-run'
	launch_listed 3
	waits_because n3 'the other nodes run a release that cannot prove a quorum'
	upgrade_to n2 "$NEW"
	is_whole precious
}

@test "the older repair command works with upgraded members" {
	cluster_of "$OLD" "$NEW" "$NEW"
	claim_noted n1 precious
	stop_node n1
	damage_log n1
	as n1 follow 0 1 'repair --state n1/state'
	as n1 back 1
	is_whole precious
}
