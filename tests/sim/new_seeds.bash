#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/sim/new_seeds.bash SECONDS
# Runs the simulator's scenarios in turn, with seeds that no release has run. Each release
# has its own million of seeds, by its position in the table of releases.
set -u
cd "$(dirname "$0")/../.." || exit
n_releases=$(grep -vc '^#' tests/compat/releases.tsv) || exit
status=0
for ((seed = n_releases * 1000000; SECONDS < $1; seed++)); do
	for scenario in batch nodes 'nodes --'{queues,'queues --grace',reuse,live,elastic,locks,leases}; do
		# shellcheck disable=SC2086 # a list of words
		output=$(build/tests/sim/sim $scenario $seed 2>&1) || { echo "$output" && status=1; }
	done
done
echo "ran the seeds from $((n_releases * 1000000)) to $((seed - 1))"
exit $status
