# SPDX-License-Identifier: MIT
# How the benchmarks print figures: one line each, with its goal, and the same
# line to $ROWS, separated by tabs, for page.bash and quick.bash. The call that
# prints a figure is the only place that defines its name and its goal. A missed
# goal is printed, but is not a failure.
#
# Points of curves go to $POINTS, and single measurements to $SAMPLE_LOG, one per line.
# shellcheck shell=bash
POINTS=${POINTS:-/dev/null}
ROWS=${ROWS:-/dev/null}

header() { # WHAT
	printf '%-46s %10s %10s %-6s %7s\n' "$1" ringfs other "" ratio
}

# GOAL is "<=N", ">=N" or nothing, and is about RATIO, or about OURS if there is
# no ratio. If the two sides do not do the same thing, $UNLIKE says how they
# differ.
print_row() { # WHAT OURS THEIRS UNIT RATIO GOAL PHRASE
	awk -v what="$1" -v ours="$2" -v theirs="$3" -v unit="$4" -v ratio="$5" \
		-v goal="$6" -v phrase="$7" -v rows="$ROWS" -v unlike="${UNLIKE-}" 'BEGIN {
		value = ratio != "" ? ratio : ours
		bound = substr(goal, 3) + 0
		is_most = goal ~ /^<=/
		is_met = value ~ /^[0-9.]+$/ &&
			(is_most ? value + 0 <= bound : value + 0 >= bound)
		verdict = goal == "" ? "" : is_met ? "met" : "MISSED"
		if (goal != "")
			phrase = (is_most ? "at most " : "at least ") bound phrase
		sub(/^at least 1 times/, "at least", phrase)
		if (ratio ~ /^[0-9.]+$/)
			ratio = sprintf("%.2f", ratio)
		printf "%-46s %10s %10s %-6s %7s  %-6s  %s\n", what, ours, theirs,
			unit, ratio, verdict, phrase
		if (unlike != "")
			print "  not alike: " unlike
		OFS = "\t"
		print what, ours, theirs, unit, ratio, phrase, verdict, unlike >>rows }'
}

# The results of ringfs and of OTHER, measured in the same run in alternation.
# GOAL is how many times as long as OTHER it may take ("<=2.5"), or how many
# times as fast it has to be (">=0.8"). Without a goal, the ratio is OURS / THEIRS.
# THEIRS is 0 if OTHER is not installed.
row() { # WHAT OURS THEIRS UNIT OTHER [GOAL]
	local ratio phrase=" times as fast as $5"
	if [ "$3" = 0 ]; then
		print_row "$1" "$2" "" "$4" "" "" "$5 is missing"
		return
	fi
	case $4:${6-} in
	*:"<="*)
		ratio=$(quotient "$2" "$3")
		phrase=" times as long as $5"
		;;
	*/s:* | *:) ratio=$(quotient "$2" "$3") ;;
	*) ratio=$(quotient "$3" "$2") ;;
	esac
	[ -n "${6-}" ] || phrase="beside $5"
	print_row "$1" "$2" "$3" "$4" "$ratio" "${6-}" "$phrase"
}

limit() { # WHAT VALUE UNIT [GOAL]
	print_row "$1" "$2" "" "$3" "" "${4-}" "${4:+${3:+ $3}}"
}

point() { # CURVE X Y
	printf '%-46s %10s %10s\n' "$@"
	(IFS=$'\t' && printf '%s\n' "$*" >>"$POINTS")
}

# A measurement that has failed gives "-", which meets no goal.
quotient() {
	awk -v a="$1" -v b="$2" 'BEGIN {
		if (a ~ /^[0-9.]+$/ && b ~ /^[0-9.]+$/ && b > 0)
			printf "%.3f", a / b
		else
			printf "-" }'
}

# Measurements that are taken in turns are collected by name.
declare -A SAMPLES

sample() { # NAME VALUE: a program that fails prints no value
	[ -n "$2" ] || { echo "bench: $1 has failed" >&2 && exit 1; }
	SAMPLES[$1]+=$2$'\n'
	printf '%s\t%s\n' "$1" "$2" >>"${SAMPLE_LOG:-/dev/null}"
}

samples() { printf %s "${SAMPLES[$1]-}"; }
median() { samples "$1" | quantile 50; }
forget_samples() { SAMPLES=(); }

versus() { # WHAT OURS THEIRS UNIT OTHER [GOAL]: a row of the medians of two samples
	row "$1" "$(median "$2")" "$(median "$3")" "${@:4}"
}

BESIDE=$(. tests/compat/releases.bash && latest_release)

optimized_release() { # prints the path of $BESIDE, built as this program is
	RINGFS_RELEASE_OPT=-O2 tests/compat/release.bash "$BESIDE"
}

# Compare the samples "new NAME" and "old NAME" turn by turn; see change.awk.
versus_release() { # reads lines of NAME UNIT WHAT; top-file is the NAME of "top file"
	local name unit what ratio noise verdict fields
	while read -r name unit what; do
		name=${name/-/ }
		read -r ratio noise verdict < <(paste <(samples "new $name") <(samples "old $name") |
			awk -v unit="$unit" -f tests/bench/change.awk)
		fields=("since $BESIDE: $what" "$(median "new $name")" "$(median "old $name")"
			"$unit" "$ratio")
		printf '%-46s %10s %10s %-6s %7s  %-6s  noise: %s %%\n' \
			"${fields[@]}" "$verdict" "$noise"
		printf '%s\t' "${fields[@]}" "$noise" "$verdict" >>"$ROWS"
		echo >>"$ROWS"
	done
}

quantile() { # PERCENT: of the numbers on standard input
	sort -n | awk -v p="$1" '{ v[NR] = $1 }
		END { i = int((NR * p + 99) / 100); print v[i < 1 ? 1 : i] }'
}
