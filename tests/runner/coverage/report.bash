#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/coverage/report.bash FOLDER
# Reports what the programs in FOLDER, built with --coverage, have not run: prints
# the share of lines that were reached in each folder of the source, and writes
# the functions that were never called and the lines that never ran to files.
#
# A process that ends by kill -9 or _exit(), or is another user's, does not write
# its counters, so some of these lines have run all the same.
set -eu -o pipefail
cd "$(dirname "$0")/../../.."
find "$1"/{fs,ring,gossip} -name '*.gcno' -print0 |
	xargs -0 gcov --stdout --branch-probabilities --relative-only 2>/dev/null |
	awk -F : -v functions="$1/functions.txt" -v lines="$1/lines.txt" '
		BEGIN { printf "" >functions; printf "" >lines }
		$3 == "Source" && $2 == 0 {
			file = $4
			sub(/^\.\//, "", file)
			folder = file
			sub(/\/[^\/]*$/, "", folder)
		}
		/^function .* called 0 / { split($0, word, " "); print file ": " word[2] >functions }
		$1 ~ /^ *([0-9]+\*?|#####)$/ && !seen[file, $2 + 0]++ {
			all[folder]++
			all["total"]++
			if ($1 ~ /#/) {
				sub(/^[^:]*: */, "")
				print file ":" $0 >lines
			} else {
				ran[folder]++
				ran["total"]++
			}
		}
		END {
			for (f in all)
				printf "%-16s %5.1f %% of %5d lines\n", f, 100 * ran[f] / all[f], all[f]
			exit !ran["total"]
		}' | sort
echo "never called: $1/functions.txt; never run: $1/lines.txt"
