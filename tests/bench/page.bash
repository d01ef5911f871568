#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/page.bash [page|failover|idioms|growth|other]
# Reports the output that measure.bash has saved for a suite, and measures nothing.
# For `page`, it writes tests/bench/README.md and the figures in README.md. For `failover`
# and `idioms`, it replaces that section and its rows, and names their run. For
# `growth`, it writes growth.md and its plots. The texts are in the files *.in. If a
# part or a figure is missing, the page says so, and the exit status is 1.
set -u -o pipefail
shopt -s nullglob
cd "$(dirname "$0")/../.." || exit
export LC_ALL=C
SUITE=${1:-page}
OUT=build/$SUITE
FAILED=0

fill() { # TEMPLATE
	awk -F '\t' -f tests/bench/fill.awk "$OUT/facts" "$OUT"/*.{rows,repeated,missing} "$1" ||
		FAILED=1
}

# Curves are named in the scripts, where they are measured.
# With $LINEAR, the x axis is not logarithmic, and has marks of its own.
plot() { # NAME X-LABEL Y-LABEL CURVE...
	local name=$1 x=$2 y=$3 curve lines=() marks=':xtic(1)' scale='set logscale x'
	[ -z "${LINEAR-}" ] || marks='' scale=''
	shift 3
	rm -f "tests/bench/plots/$name.svg" # no picture of an earlier run may stay
	for curve; do
		awk -F '\t' -v c="$curve" '$1 == c { print $2, $3 }' \
			"$OUT"/*.points </dev/null >"$OUT/$name-${#lines[@]}" 2>/dev/null
		[ -s "$OUT/$name-${#lines[@]}" ] || return 0 # it is missing
		lines+=("'$OUT/$name-${#lines[@]}'
			using 1:2$marks with linespoints title '$curve'")
	done
	gnuplot <<-EOT || { FAILED=1 && return; }
		set terminal svg size 420,280 background '#0d1117' font 'sans-serif,12'
		set output 'tests/bench/plots/$name.svg'
		set linetype 1 lc rgb '#7ee787' lw 2 pt 7 ps 0.5
		set linetype 2 lc rgb '#79c0ff' lw 2 pt 7 ps 0.5
		set linetype 3 lc rgb '#ffa657' lw 2 pt 7 ps 0.5
		set border 3 lc rgb '#b1bac4'
		set grid ytics lc rgb '#30363d' lt 1 lw 1
		set tics nomirror textcolor rgb '#b1bac4'
		set xlabel '$x' textcolor rgb '#b1bac4'
		set ylabel '$y' textcolor rgb '#b1bac4'
		set key top left reverse Left textcolor rgb '#b1bac4'
		$scale
		unset mxtics
		set rmargin 4
		$( ((${#lines[@]} > 1)) || echo unset key)
		set yrange [0:]
		set offsets graph 0, 0, graph 0.3, 0
		plot $(IFS=, && echo "${lines[*]}" | tr '\n' ' ')
	EOT
	echo "![$y by $x](plots/$name.svg)"
}

print_growth() {
	fill tests/bench/growth.in
	echo
	plot nodes nodes microseconds "claim and finish" "the same by the floor" \
		"processor time of all nodes"
	plot keys "keys of one node" microseconds "a claim" "a write and a flush"
	plot snapshot "keys of one node" "milliseconds of a snapshot" \
		"the store is written" "callers wait"
	plot callers callers "claims per second" "in one directory" \
		"in six, on three nodes"
	plot crowd callers "jobs per second" "producers on ctl" workers \
		"producers in submit/"
	plot queues queues "jobs per second" "files in submit/" "next, and rm in owned/"
	plot backlog "waiting keys" microseconds "take and finish" "a flush"
	LINEAR=1 plot endure "thousands of jobs" MiB "resident memory" "state on disk"
}

print_readme() {
	sed '/^<!-- figures/q' README.md
	echo
	fill tests/bench/headlines.in
	echo
	sed -n '/^<!-- end of figures/,$p' README.md
}

# Print FILE with the lines of NEW in the place of the first run of lines from FIRST up to,
# but without, the next line that matches NEXT.
splice() { # FILE NEW FIRST NEXT
	awk -v new="$2" -v first="$3" -v next_="$4" '
		state == 1 && $0 ~ next_ { state = 2 }
		!state && $0 ~ first { state = 1; while ((getline line <new) > 0) print line }
		state != 1
		END { exit state != 2 }' "$1"
}

# The headlines of a section are the lines of README.md's table that begin with HEADLINE.
replace_section() { # TITLE HEADLINE SUBJECT
	local note="$3 from a later run"
	fill <(
		sed "/^## $1\$/,/^## /!d" tests/bench/page.in | sed '$d'
		sed "s/{suite}/$SUITE/" tests/bench/later.in
	) >"$OUT/section"
	fill <(grep "^| $2" tests/bench/headlines.in) >"$OUT/headlines"
	fill <(echo "$note, at {commit}.") >"$OUT/note"
	splice tests/bench/README.md "$OUT/section" "^## $1\$" '^## ' >"$OUT/page" &&
		splice README.md "$OUT/headlines" "^[|] $2" "^[|] [^${2:0:1}]" |
		sed "/^$note/d" | sed "/^From one run of/{n;r $OUT/note
		}" >"$OUT/readme" &&
		cp "$OUT/page" tests/bench/README.md && cp "$OUT/readme" README.md
}

[ -s "$OUT/facts" ] || {
	echo "bench: $OUT has no results; run 'make bench SUITE=$SUITE'" >&2
	exit 66
}
case $SUITE in
page)
	fill tests/bench/page.in >tests/bench/README.md
	print_readme >"$OUT/readme" && cp "$OUT/readme" README.md
	;;
failover) replace_section Failover failover "Failover is" || FAILED=1 ;;
idioms) replace_section "The safe idioms" "64 callers" "The row of 64 callers is" || FAILED=1 ;;
growth) print_growth >tests/bench/growth.md ;;
*) fill /dev/null ;; # It reports the incomplete parts.
esac
awk -F '\t' '$7 ~ /MISSED|WORSE|FAILED/ { print $7 ":", $1 ":", $2, $4, ($5 == "" ? "" : "ratio " $5) }' \
	"$OUT"/*.rows </dev/null | sort
exit $FAILED
