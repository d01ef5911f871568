#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Verdicts on keys that the previous release has ended.

load ../helper
load ../hosts
load ../cluster
load compat

old() { RINGFS_BIN=$OLD ringfs "$@"; }
key_of() { echo "$1@${SLOT#*@}"; }

judges() { # JOB STATUS RESULT CAUSE
	run "-$2" ringfs once --every 366d "$1" -- sh -c 'exit 9'
	run "-$2" ringfs wait "$(key_of "$1")"
	run "-$2" old wait "$(key_of "$1")"
	[ "$(ringfs history --json "$1" | jq -r '.slots[0] | "\(.result) \(.cause)"')" = "$3 $4" ]
}

judges_all() {
	judges good 0 "done" null
	judges slow 1 failed timeout
	judges bad 1 failed failure
	judges idle 1 missed missed
}

# bats test_tags=compat-short
@test "old and new clients agree on how a key has ended under the old daemon" {
	alone "$OLD"
	wait_for 20 has_level n1 "$OLD_LEVEL"
	SLOT=$(old once --every 366d good -- printenv RINGFS_KEY)
	run -124 old once --every 366d --timeout 10ms slow -- sleep 600
	run -3 old once --every 366d --attempts 1 bad -- sh -c 'exit 3'
	echo "once $(key_of idle)" >"$M/ctl"
	old history --retire slow
	old history --retire idle

	upgrade_to n1 "$NEW"
	wait_for 20 has_level n1 "$NEW_LEVEL"
	judges_all
	run -124 ringfs once --every 366d --attempts 1 --timeout 10ms later -- sleep 600
	judges later 1 failed timeout
}
