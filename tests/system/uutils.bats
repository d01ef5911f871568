#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The plain files with the tools of uutils. Debian 12 and 13 have only old versions, so
# `make check-bare` runs this file on Debian unstable.
load ../helper
load ../hosts
load ../lib/transcript
load ../lib/readme
load ../lib/toolsets

@test "uutils claims, writes notes, finishes, submits and reads" {
	use_tools coreutils
	test_plain_files
}

@test "recover.sh resumes a job with uutils" {
	use_tools coreutils
	test_recover_script
}

@test "the transcripts of the README run with uutils" {
	use_tools coreutils
	test_readme
}
