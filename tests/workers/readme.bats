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
