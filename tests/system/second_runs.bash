#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/second_runs.bash [PATTERN]
# Runs the whole table of tests/batch/hosts/second_run.bash, or the rows whose names
# match PATTERN. Needs root.
set -eu -o pipefail
cd "$(dirname "$0")/../.."
FOLDER=build/second-runs
# shellcheck source=tests/batch/hosts/second_run.bash
. tests/batch/hosts/second_run.bash

write_rows() { # PLACE ENDING
	local change
	printf 'load ../../tests/%s\n' helper hosts lib/logins batch/hosts/second_run
	for change in "${CHANGES[@]}"; do
		printf '@test "%s" {\n\tcheck_second_run %s\n}\n' "$* $change" "$* $change"
	done
}

# bats parses a whole file for each test, so write many small ones.
rm -rf $FOLDER
mkdir -p $FOLDER
for place in "${PLACES[@]}"; do
	for ending in "${ENDINGS[@]}"; do
		write_rows "$place" "$ending" >"$FOLDER/$place-$ending.bats"
	done
done
tests/runner/select.bash $FOLDER/*.bats | grep -E -- "${1-}" |
	STRICT=1 BATS_TEST_TIMEOUT=300 tests/runner/parallel.bash 4 $FOLDER
