#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Which worker gets an offer: retries, keys of different kinds, keys of `once`.
# shellcheck disable=SC2016 # commands are for other shells
load ../helper
load ../hosts
load ../cluster
load commands

at() { # ID VERB ARG...
	ringfs "$2" -m "$(mnt "$1")" "${@:3}"
}

@test "an offer that was finished on another node can be claimed at once" {
	cluster 3
	first=$(leader n1)
	second=$(others 3 "$first" | head -n 1)
	for kind in open own; do
		echo "offer $kind" >"$(mnt "$second")/ctl"
		wait_for 10 shows "$first" keys $kind
	done
	wire delay 100000 0 # the follower hears of each commit late
	for kind in open own; do
		open="open-at $(xattr "$second" $kind token) $kind"
		[ $kind = own ] || echo "$open" >"$(mnt "$second")/ctl"
		printf '%s\n' "$open" "finish $kind" >"$BATS_TEST_TMPDIR/batch"
		{ cat "$BATS_TEST_TMPDIR/batch" >&4; run -0 cat <&4; } 4<>"$(mnt "$first")/ctl"
		[ "${lines[1]}" = "ok $kind" ]
		touch "$(mnt "$second")/keys/$kind"
		shows "$second" owned $kind
	done
}

@test "once runs again at once when another node has forgotten that it was done" {
	cluster 3
	first=$(leader n1)
	second=$(others 3 "$first" | head -n 1)
	at "$second" once job -- true
	wait_for 10 shows "$first" "done" job
	wire delay 100000 0
	rm "$(mnt "$first")/done/job"
	at "$second" once job -- sh -c 'echo >>"$RAN"'
	ran 1
}
