#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/bench/page.bash [PART...]
# Runs all benchmarks, and writes tests/bench/README.md, with a picture for each
# curve. This takes about 20 minutes on two idle processors. The results of each
# part stay in build/page/COMMIT. If a part fails, takes more than $LIMIT seconds
# (400), or is interrupted, the page says so; run that part again by its name,
# such as "cluster-kill", and the page has all of them.
#
# Larger variants: READ_KEYS="1000 1000000", N_MANY=1000000, ROUNDS=100,
# SLOW_ROUNDS=10 and MOST=10000 (see run.bash, cluster.bash and swim.bash).
set -u
cd "$(dirname "$0")/../.." || exit
export LC_ALL=C
PAGE=tests/bench/README.md
COMMIT=$(git rev-parse --short HEAD)
OUT=build/page/$COMMIT
LIMIT=${LIMIT:-400}
export SEED=${SEED:-1} # the simulations can be repeated exactly
ASKED="$* " # which parts are still to be measured; "all " means each one
(($# > 0)) || ASKED="all "
RUNNING='' INTERRUPTED='' FAILED=0

# Call FUNCTION for each group of figures, with: TITLE SCRIPT PART...
each_group() { # FUNCTION
	"$1" "One node" run durable batch read herald beside memory keys snapshot
	"$1" "Three nodes" cluster serial batch isolated grow behind
	"$1" "Loss of a node, until others offer its keys" cluster kill busy freeze siege many
	"$1" "Locks" cluster elect waiters
	"$1" "Events and values" cluster events
	"$1" "Requests" cluster requests
	"$1" "Workers" cluster work
	"$1" "A large cluster" cluster fleet
	"$1" "Membership" net 10
}

each_simulation() { # FUNCTION
	"$1" "SWIM" swim probe spread detect guard bytes values oneway stopped heal
}

# ---- Measuring ----

interrupt() {
	INTERRUPTED=1
	[ -z "$RUNNING" ] || kill "$RUNNING" 2>/dev/null
}

# Each part is a process of its own, so that no other part is lost with it. The
# file *.missing says why a part has no results, or not all; it is empty if the
# part is complete.
run_part() { # SCRIPT PART
	local at=$OUT/$1-$2 status=0 begin=$SECONDS
	rm -f "$at".*
	echo interrupted >"$at.missing"
	[ -z "$INTERRUPTED" ] || return
	ROWS=$at.rows POINTS=$at.points timeout -k 30 "$LIMIT" \
		"tests/bench/$1.bash" "$2" >"$at.log" 2>&1 &
	RUNNING=$!
	while kill -0 $RUNNING 2>/dev/null; do # a signal interrupts `wait`
		wait $RUNNING
		status=$?
	done
	RUNNING=
	cat "$at.log"
	echo "-- $1-$2: $((SECONDS - begin)) s, status $status"
	[ -z "$INTERRUPTED" ] || return
	case $status in
	0) : >"$at.missing" ;;
	124 | 137) echo "it took more than $LIMIT s" >"$at.missing" ;;
	*) tail -n 1 "$at.log" >"$at.missing" ;;
	esac
}

run_group() { # TITLE SCRIPT PART...
	local part
	for part in "${@:3}"; do
		[[ $ASKED == "all " || " $ASKED" == *" $2-$part "* ]] || continue
		ASKED=${ASKED/"$2-$part "/}
		run_part "$2" "$part"
	done
}

# ---- The page ----

print_rows() { # FILE: as lines of a table
	awk -F '\t' '
		function number(v, tail) { # 1234567.8 is 1,234,567
			if (v !~ /^[0-9.]+$/ || v < 100)
				return v
			v = sprintf("%.0f", v)
			for (; length(v) > 3; v = substr(v, 1, length(v) - 3))
				tail = "," substr(v, length(v) - 2) tail
			return v tail
		}
		function numbers(text, n, i, word, all) {
			n = split(text, word, " ")
			for (i = 1; i <= n; i++)
				all = all (i > 1 ? " " : "") number(word[i])
			return all
		}
		function value(v, unit) { # with a space that does not break
			return number(v) (v != "" && unit != "" ? "\302\240" unit : "")
		}
		{ printf "| %s | %s | %s | %s | %s |\n", numbers($1),
			value($2, $4), value($3, $4), numbers($6),
			($7 == "MISSED" ? "**missed**" : $7) \
			($7 != "" && $5 != "" ? ": " : "") number($5) }' "$1"
}

print_group() { # TITLE SCRIPT PART...
	local part at
	echo "| **$1** | | | | |"
	for part in "${@:3}"; do
		at=$OUT/$2-$part
		[ ! -e "$at.rows" ] || print_rows "$at.rows"
		[ -e "$at.missing" ] || echo "not measured yet" >"$at.missing"
		[ ! -s "$at.missing" ] || {
			echo "| $2-$part | | | | **missing:** $(<"$at.missing") |"
			FAILED=1
		}
	done
}

print_table() { # EACH
	printf '\n| | ringfs | other | goal | result |\n|---|--:|--:|---|---|\n'
	"$1" print_group
}

# Curves are named in grow.bash and swim.bash, where they are measured.
plot() { # NAME X-LABEL Y-LABEL CURVE...
	local name=$1 x=$2 y=$3 curve lines=()
	shift 3
	for curve; do
		awk -F '\t' -v c="$curve" '$1 == c { print $2, $3 }' \
			"$OUT"/*.points >"$OUT/$name-${#lines[@]}" 2>/dev/null
		[ -s "$OUT/$name-${#lines[@]}" ] || return 0 # it is missing
		lines+=("'$OUT/$name-${#lines[@]}'
			using 1:2:xtic(1) with linespoints title '$curve'")
	done
	gnuplot <<-EOT || { FAILED=1 && return; }
		set terminal svg size 420,280 background '#0d1117' font 'sans-serif,12'
		set output 'tests/bench/$name.svg'
		set linetype 1 lc rgb '#7ee787' lw 2 pt 7 ps 0.5
		set linetype 2 lc rgb '#79c0ff' lw 2 pt 7 ps 0.5
		set linetype 3 lc rgb '#ffa657' lw 2 pt 7 ps 0.5
		set border 3 lc rgb '#b1bac4'
		set grid ytics lc rgb '#30363d' lt 1 lw 1
		set tics nomirror textcolor rgb '#b1bac4'
		set xlabel '$x' textcolor rgb '#b1bac4'
		set ylabel '$y' textcolor rgb '#b1bac4'
		set key top left reverse Left textcolor rgb '#b1bac4'
		set logscale x
		unset mxtics
		set rmargin 4
		$( ((${#lines[@]} > 1)) || echo unset key)
		set yrange [0:]
		set offsets graph 0, 0, graph 0.3, 0
		plot $(IFS=, && echo "${lines[*]}" | tr '\n' ' ')
	EOT
	echo "![$y by $x]($name.svg)"
}

print_curves() {
	printf '\n## How cost grows\n\n'
	plot nodes nodes microseconds "claim and finish" "the same by the floor" \
		"processor time of all nodes"
	plot keys "keys of one node" microseconds "a claim" "a write and a flush"
	plot snapshot "keys of one node" "milliseconds of a snapshot" \
		"the store is written" "callers wait"
	plot callers callers "claims per second" "in one directory" \
		"in six, on three nodes"
	plot members "simulated members" "milliseconds after a death" \
		"all members know" "the first member knows"
}

count() { # VERDICT
	cat "$OUT"/*.rows 2>/dev/null |
		awk -F '\t' -v v="$1" '$7 == v { n++ } END { print n + 0 }'
}

machine() {
	echo "$(nproc) processors" \
		"($(sed -n 's/^model name.*: //p' /proc/cpuinfo | head -n 1))," \
		"$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)" \
		"GiB of memory, $(df --output=fstype build | tail -n 1), Linux $(uname -r)"
}

print_page() {
	cat <<-EOT
		# Figures

		Goals met: $(count met). Goals missed: $(count MISSED). All was measured on one
		machine on $(date -I), at $COMMIT. "Other" is what ringfs is compared with, in the same
		run and in turn; the goal names it. "The floor" is the least program that can do
		the same (floor.c): a bare FUSE file system whose changes are on the disks of two out
		of three servers. A missed goal is work to do.
	EOT
	print_table each_group
	print_curves
	cat <<-EOT

		## SWIM in virtual time

		Statistics of many simulated clusters, compared with theory and with published results
		of other implementations. n is the number of members.

		<details><summary>All figures</summary>
	EOT
	print_table each_simulation
	cat <<-EOT

		</details>

		## Repeat it

		    make bench                              # writes this page, in 20 minutes
		    tests/bench/page.bash cluster-kill      # measures one part of it again
		    make bench-quick                        # ten ratios that matter, in 2 minutes

		This page is from $(machine). At the start, the load was
		$LOAD. Times depend on the machine, and most of all on its disk; ratios hardly do.
	EOT
}

command -v gnuplot >/dev/null && command -v etcd >/dev/null &&
	command -v serf >/dev/null || .ci/deps bench || exit
read -r LOAD _ </proc/loadavg
trap interrupt INT TERM HUP
[ "$ASKED" != "all " ] || rm -rf build/page
mkdir -p "$OUT"
each_group run_group >&2
each_simulation run_group >&2
case $ASKED in
"all " | "") ;;
*)
	echo "bench: no part is named $ASKED" >&2
	exit 64
	;;
esac
print_page >"$OUT/page" && mv "$OUT/page" "$PAGE"
echo "$PAGE: $(count met) goals met, $(count MISSED) missed, in $((SECONDS / 60)) minutes"
((FAILED == 0)) || {
	echo "bench: parts are missing; the page says which" >&2
	exit 1
}
