#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What the macros of the unit tests print.

load ../../helper

@test "a failed check names its own expression, and a check that holds is silent" {
	need cc
	cd "$BATS_TEST_TMPDIR"
	cc -I"$ROOT" -o program -x c - <<-'EOF'
		#include "tests/unit/check.h"
		#define LIMIT 1
		int main(int argc, char **argv)
		{
			check(argc <= 2 * LIMIT, "%s", argv[2]);
			check_int(argc % 7, LIMIT);
			return 0;
		}
	EOF
	run -0 ./program
	[ -z "$output" ]
	run -1 ./program a
	[[ $output == *': argc % 7 == LIMIT: got 2, want 1' ]]
	run -1 ./program a b
	[[ $output == *': argc <= 2 * LIMIT: b' ]]
}
