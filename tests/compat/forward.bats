#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Offers after upgrades from 1.11.0 through 2.0.0 and 2.1.0. The first does not pass on which
# directories were looked up.

# shellcheck disable=SC2016 # evaluated later
load ../helper
load ../hosts
load ../cluster
load compat

RELEASE=1.11.0

@test "an upgraded node keeps the offers of its watcher, and gets no others without one" {
	local between
	between=$(program_of 2.0.0)
	cluster_of "$OLD" "$OLD" "$OLD" "$between" "$between"
	watch n2 recover
	insist sh -c 'echo offer kept >n2/mnt/ctl'
	for id in n1 n2 n3; do upgrade_to $id "$between"; done
	for id in n{1..5}; do wait_for 20 has_level $id 12; done
	upgrade_through_2_1_0 n{1..5}
	wait_for 20 has_level n4 "$NEW_LEVEL"
	ls n3/mnt/recover
	for key in a b c; do insist sh -c "echo offer $key >n4/mnt/ctl"; done
	wait_for 60 eval '[ "$(names n3 recover | xargs)" = "a b c" ]'
	[ "$(xattr n1 kept holder)" = n2 ]
	wait_for 10 agree n1 n2 n3 n4
	kill "$WATCHER"
}
