#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The file status/health beside 1.6.0, which lacks it.

RELEASE=1.6.0

load ../helper
load ../hosts
load ../cluster
load compat

@test "status/health appears at level 9, and until then a node can go back to 1.6.0" {
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	ls "$M/status" >before
	upgrade_to n1 "$NEW"
	[ ! -e "$M/status/health" ]
	ls "$M/status" | diff before -
	exec 7<"$M/status"
	upgrade_to n1 "$OLD"
	ls /dev/fd/7/ | diff before -

	upgrade_to n1 "$NEW"
	upgrade_to n2 "$NEW"
	wait_for 20 test -e "$M/status/health"
	grep -x health <(ls /dev/fd/7/)

	# An open file keeps its text through a refused downgrade and an upgrade.
	ringfs drain -m "$M"
	wait_for 20 grep '^draining ' "$M/status/health"
	exec 7<"$M/status/health"
	ringfs resume -m "$M"
	run ! upgrade_to n1 "$OLD"
	[[ $output == *level* ]]
	upgrade_to n1 "$NEW"
	wait_for 20 cmp /dev/null "$M/status/health"
	grep '^draining ' <&7
	exec 7<&-
}
