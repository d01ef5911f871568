#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Runs the transcripts of README.md.
load ../helper
load ../hosts
load ../lib/transcript
load ../lib/readme

local_teardown() {
	cd /
}

@test "the transcripts of the README run as printed" {
	play_readme
}

@test "the README's loop on take finishes keys, and retries one whose command fails" {
	need fuse
	cd "$BATS_TEST_TMPDIR"
	one_node
	ln -s "$M" n1
	mkdir bin
	# shellcheck disable=SC2016
	printf '#!/bin/sh\ncat "$1" >>"%s" && grep -q again "$1" || ! echo again >"$1"\n' \
		"$PWD/notes" | install /dev/stdin bin/ship
	sed -n '/^    while :/,/^    done/p' "$ROOT/README.md" >loop
	echo first >n1/submit/-k
	PATH=$PWD/bin:$PATH spawn setsid sh loop
	wait_for 20 test ! -e n1/keys/-k
	kill -- "-$!"
	printf '%s\n' first again | diff - notes
}
