#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Periodic jobs in a cluster with nodes of 1.5.0, the last release without --patience.

load ../helper
load ../hosts
load ../cluster
load compat

RELEASE=1.5.0

days_ago() { # DAYS COMMAND...
	TZ=UTC RINGFS_CLOCK_S=$((-$1 * 86400)) LD_PRELOAD=$TOOLS/../shim/clock.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "${@:2}"
}

has_state() { # ID JOB STATE
	[ "$(jq -r --arg job "$2" '.cron[] | select(.name == $job).state' \
		"$(mnt "$1")/status/json")" = "$3" ]
}

@test "older nodes store the patience of a job, and both releases can retire a job" {
	cluster_of "$OLD" "$OLD" "$NEW"
	wait_for 20 has_level n1 "$OLD_LEVEL"
	days_ago 3 ringfs once -m "$(mnt n1)" --every 1d --patience 3d pauses -- true
	wait_for 10 has_state n3 pauses ok
	has_state n1 pauses missed

	for job in by_old by_new; do
		days_ago -365 ringfs once -m "$(mnt n3)" --every 1s $job -- true
		ringfs once -m "$(mnt n3)" --every 1s $job -- true
		wait_for 10 has_state n3 $job missed
	done
	RINGFS_BIN=$OLD ringfs history -m "$(mnt n1)" --retire by_old
	ringfs history -m "$(mnt n3)" --retire by_new
	wait_for 10 has_state n3 by_old retired
	wait_for 10 has_state n1 by_new retired

	upgrade_to n1 "$NEW"
	wait_for 10 has_state n1 pauses ok
}
