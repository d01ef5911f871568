#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/quick.bash [keep]
# Measures the ten goals that tests/bench/quick.tsv names, in two minutes, and
# shows the results beside those in that file: ratios where there is something to
# compare with, else the values themselves. A result that is worse by more than a
# fifth is marked; less is mostly noise. With "keep", the new ones are saved
# there; commit them with the change that explains them.
set -u
cd "$(dirname "$0")/../.." || exit
KEPT=tests/bench/quick.tsv
ROWS=$(mktemp) || exit
export LC_ALL=C ROWS ROUNDS=10 PAIRS=1 N_ISOLATED=60 READ_KEYS=1000
trap 'rm -f "$ROWS"' EXIT

tests/bench/run.bash durable read herald >/dev/null &&
	tests/bench/cluster.bash serial isolated batch kill >/dev/null || exit

results=$(awk -F '\t' -v OFS='\t' ' # WHAT NOW KEPT GOAL
	NR == FNR { now[$1] = $5 != "" ? $5 : $2; goal[$1] = $6; next }
	{ print $1, $1 in now ? now[$1] : "-", $2, goal[$1] }' "$ROWS" "$KEPT")
printf '%-44s %6s %6s %-5s  %s\n' "" now kept "" goal
awk -F '\t' '{
	is_worse = $4 ~ /^at most/ ? $2 > $3 * 1.2 : $2 * 1.2 < $3
	printf "%-44s %6s %6s %-5s  %s\n", $1, $2, $3, is_worse ? "WORSE" : "", $4
}' <<<"$results"
echo "kept: $(git log -1 --format='%h, %as: %s' -- "$KEPT")"
[ "${1-}" != keep ] || cut -f 1,2 <<<"$results" >"$KEPT"
