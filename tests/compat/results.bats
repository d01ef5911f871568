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

# shellcheck disable=SC2016 # the command's own variables
# bats test_tags=compat-short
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

	upgrade_to n1 "$NEW"
	wait_for 20 has_level n1 "$NEW_LEVEL"
	echo >go
	wait "$worker"
	ringfs wait -Q q running
	rm "$M/keys/failed"
	ringfs wait failed
}
