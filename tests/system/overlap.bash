#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/overlap.bash [PATTERN]
# Runs the whole table of tests/cli/run/overlap.bash, or the rows whose names match
# PATTERN. The rows mostly wait, so they run side by side. Needs root.
set -eu -o pipefail
cd "$(dirname "$0")/../.."
FOLDER=build/overlap

# Each way to end a daemon or its mount, as steps of apply_fault().
WAYS=(term 'term interrupt' leave kill hang 'hang kill-herald kill'
	'hang kill-holders kill' detach force abort cover
	'detach term' 'detach kill' 'cover kill' 'cover replace-herald kill'
	'upgrade force' 'stop start detach' 'kill start kill'
	'hang kill-herald kill start term' 'detach stop start kill'
	'cover pause uncover pause detach')
# For runners with their own /dev. They have a copy of the mount, which a mere detach leaves.
OWN_DEV_WAYS=(term 'term interrupt' leave kill force 'detach kill' 'upgrade force'
	'stop start detach' 'kill start kill')
GRACES=(0 2s 15s) # none, and shorter and longer than the lease

write_table() {
	local way grace persistent options
	printf 'load ../../tests/%s\n' helper lib/batch cli/run/overlap
	for way in "${WAYS[@]}"; do
		for grace in "${GRACES[@]}"; do
			for persistent in '' ' -o persistent=no'; do
				[[ $way != *holders* || -z $persistent ]] || continue
				options="--restart-grace $grace$persistent"
				printf '@test "%s" {\n\tcheck_no_overlap "%s" %s\n}\n' \
					"$way: $options" "$way" "$options"
			done
		done
	done
	for way in "${OWN_DEV_WAYS[@]}"; do
		for persistent in '' ' -o persistent=no'; do
			printf '@test "%s" {\n\tOWN_DEV=1 check_no_overlap "%s"%s\n}\n' \
				"$way: own /dev$persistent" "$way" "$persistent"
		done
	done
}

mkdir -p $FOLDER
write_table >$FOLDER/table.bats
tests/runner/select.bash $FOLDER/table.bats | grep -E -- "${1-}" |
	STRICT=1 BATS_TEST_TIMEOUT=180 tests/runner/parallel.bash 12 $FOLDER
