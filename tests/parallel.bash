#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/parallel.bash JOBS FOLDER FILE...
# Runs bats files and unit programs, JOBS at a time and in the given order, and
# prints their results as TAP. The output of each job stays in FOLDER.
#
# A bats file is cut into slices, so that no long file is left to run alone at the
# end. A job for each test would cost too much: bats reads the whole file twice
# whenever it starts.
#
# A test that makes a mount namespace gets copies of all mounts, which keep the
# daemons of other tests from seeing an unmount. So with OWN_MOUNTS=1, each job has
# a namespace of its own, if it may.
#
# A bats test that only ran out of patience (`late` in helper.bash) is run once
# more at the end, alone, and its line says "# second try". No other failure is.
set -u
export LC_ALL=C FOLDER=$2
SLICE=10 # tests
MOST_LATE=8 # more cannot be accidents

names_in() { # FILE
	sed -nE 's/^@test "(.*)" \{.*/\1/p' "$1"
}

# Print a line "LOG FILE SLICE SLICES" for each job.
plan() { # FILE...
	local file i n name
	for file; do
		n=1
		[[ $file != *.bats ]] || grep -q '^setup_file' "$file" ||
			n=$((($(names_in "$file" | wc -l) + SLICE - 1) / SLICE))
		name=${file##*tests/}
		((n > 0)) || n=1
		for ((i = 0; i < n; i++)); do
			echo "$FOLDER/${name//\//-}.$i.log $file $i $n"
		done
	done
}

# Run the tests whose names are on standard input. A filter that matches fewer
# must not let them pass.
run_named() { # FILE
	local names out status want
	names=$(sed 's/[][\.*^$(){}?+|]/\\&/g')
	out=$(bats --tap --timing --print-output-on-failure \
		--filter "^(${names//$'\n'/|})\$" "$1" 2>&1 </dev/null)
	status=$?
	printf '%s\n' "$out"
	want=$(wc -l <<<"$names")
	grep -qax "1\.\.$want" <<<"$out" || echo "not ok - $1: bats did not find $want tests"
	return $status
}

run_job() { # LOG FILE SLICE SLICES
	local status TIMEFORMAT="# $2 ($(($3 + 1))/$4): %1R s, %1U s user, %1S s system"
	exec >"$1" 2>&1
	if [[ $2 == *.bats ]]; then
		(($3 > 0 || $(names_in "$2" | wc -l) == $(grep -c '^[[:blank:]]*@test' "$2"))) ||
			echo "not ok - $2: a test does not begin with: @test \"NAME\" {"
		time names_in "$2" | awk -v i="$3" -v n="$4" '(NR - 1) % n == i' |
			run_named "$2"
	else
		time SEED=${SEED:-1} timeout "${UNIT_TIMEOUT:-900}" "$2" </dev/null
	fi
	status=$?
	# A program that crashed, or that a sanitizer ended, has not said so.
	((status == 0)) || grep -aq '^not ok' "$1" || echo "not ok - $2: status $status"
	grep -aqE '^(not )?ok' "$1" || echo "not ok - $2: no test has run"
}
export -f names_in run_named run_job

# Print the number and the name of each test that ended by `late`, and in which
# nothing else went wrong, not in its teardown either.
late_tests() { # LOG
	awk '
		function end() { if (name != "" && ended && said && !wrong) print name }
		/^(not )?ok / {
			end()
			name = ended = said = wrong = ""
			if (sub(/^not ok /, "") && sub(/ in [0-9]+ms$/, "")) name = $0
		}
		/^#   `.* failed with status 75$/ { ended = 1 }
		/^# LATE: / { said = 1 }
		/^# FAIL: |Sanitizer|Assertion|Segmentation fault|Aborted|Bus error/ { wrong = 1 }
		END { end() }' "$1"
}

# In the log, the first try becomes a comment, and the second one follows.
try_again() { # LOG FILE NUMBER NAME
	awk -v n="$3" '/^(not )?ok / { first = $1 == "not" && $3 == n && !/# second try$/ }
		{ print (first ? "# first try: " : "") $0 }' "$1" >"$1.new"
	run_named "$2" <<<"$4" | sed -E 's/^(not )?ok .*/& # second try/' >>"$1.new"
	mv "$1.new" "$1"
}

main() {
	local jobs log file test late=() number name logs apart=()
	local own_netns='mount -t tmpfs --mkdir none /run/netns && exec "$@"'
	[ "${OWN_MOUNTS-}" != 1 ] || ! unshare --mount bash -c "$own_netns" - true 2>/dev/null ||
		apart=(env -u OWN_MOUNTS unshare --mount bash -c "$own_netns" -)
	mkdir -p "$FOLDER" || exit
	jobs=$(plan "${@:3}")
	mapfile -t logs < <(cut -d ' ' -f 1 <<<"$jobs")
	rm -f "${logs[@]}"
	xargs -P "$1" -L 1 "${apart[@]}" bash -c 'run_job "$@"' - <<<"$jobs"
	while read -r log file _; do
		[[ $file == *.bats ]] || continue
		while read -r test; do late+=("$log $file $test"); done < <(late_tests "$log")
	done <<<"$jobs"
	((${#late[@]} > MOST_LATE)) || for test in "${late[@]}"; do
		read -r log file number name <<<"$test"
		try_again "$log" "$file" "$number" "$name"
	done
	cat "${logs[@]}" && ! grep -aq '^not ok' "${logs[@]}"
}

main "$@"
