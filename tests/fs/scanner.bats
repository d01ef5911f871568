#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The mount under an on-access virus scanner.
load ../helper

@test "a virus scanner opens the files in submit/, and the jobs keep their notes" {
	need fuse root python3
	one_node
	mkdir "$M"/queues/{q,again}
	ringfs queue -m "$M" again again=1
	python3 "$BATS_TEST_DIRNAME/scanner.py" "$M" .
	python3 "$BATS_TEST_DIRNAME/scanner.py" "$M" queues/q
	python3 "$BATS_TEST_DIRNAME/scanner.py" "$M" queues/again
}
