#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/parallel.bash JOBS FOLDER [FILE...]
# Runs bats files and unit programs, JOBS at a time and in the given order, and
# prints their results as TAP. The output of each job stays in FOLDER. Without a
# FILE, standard input has the tests, as runner/select.bash prints them. With
# TIMES=N, each test runs N times, and must pass every time.
#
# With FAILURES=PATH, the tests that have not passed are appended to that file. With
# ONLY_TESTS=PATH, only the tests in such a file run.
#
# A bats file is cut into slices, so that no long file is left to run alone at the
# end. A job for each test would cost too much: bats reads the whole file twice
# whenever it starts.
#
# As root, each job has its own network, mount and PID namespaces. So it cannot
# meet the ports or processes of another test, or keep a copy of its mounts.
set -u
export LC_ALL=C FOLDER=$2
export -n FAILURES ONLY_TESTS # a test may run this script, too
SLICE=10 # tests

# Read lines "FILE<tab>NAME". For each job, print "LOG FILE", and write the names of
# its tests to LOG.names.
plan() {
	awk -F '\t' -v folder="$FOLDER" -v size=$SLICE -v times="${TIMES:-1}" '
		!($1 in count) { files[n_files++] = $1 }
		{ names[$1, count[$1]++] = $2 }
		function cut(file,    base, n, job, out, i) {
			base = file
			sub(/.*tests\//, "", base)
			gsub(/\//, "-", base)
			n = int((count[file] + size - 1) / size)
			for (job = 0; job < n * times; job++) {
				out = folder "/" base "." job ".log"
				print out, file
				out = out ".names"
				for (i = job % n; i < count[file]; i += n)
					print names[file, i] >out
				close(out)
			}
		}
		END { for (f = 0; f < n_files; f++) cut(files[f]) }'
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

run_job() { # LOG FILE
	local status TIMEFORMAT="# $2: %1R s, %1U s user, %1S s system"
	exec >"$1" 2>&1
	if [[ $2 == *.bats ]]; then
		time run_named "$2" <"$1.names"
	else
		time SEED=${SEED:-1} timeout "${UNIT_TIMEOUT:-900}" "$2" </dev/null
	fi
	status=$?
	# A program that crashed, or that a sanitizer ended, has not said so.
	((status == 0)) || grep -aq '^not ok' "$1" || echo "not ok - $2: status $status"
	grep -aqE '^(not )?ok' "$1" || echo "not ok - $2: no test has run"
}
export -f run_named run_job

# Read the lines of plan(), and print the tests that have not passed. If a job has failed
# outside its tests, or is a unit program, it counts as a whole.
failures() {
	awk -v strict="${STRICT-}" '{
		split("", passed)
		bad = shown = 0
		while ((getline line <$1) > 0)
			if (line ~ /^not ok/ || strict == 1 && line ~ /^ok .*# skip/)
				bad = 1
			else if (line ~ /^ok [0-9]/ && split(line, words, " "))
				passed[words[2]]
		close($1)
		if ($2 !~ /[.]bats$/) {
			if (bad)
				print $2
			next
		}
		for (n = 0; (getline names[n + 1] <($1 ".names")) > 0; n++);
		close($1 ".names")
		for (i = 1; i <= n; i++)
			if (!(i in passed) && ++shown)
				print $2 "\t" names[i]
		for (i = 1; bad && !shown && i <= n; i++)
			print $2 "\t" names[i]
	}'
}

main() {
	local tests jobs logs status
	local isolated=(unshare --net --pid --mount-proc --kill-child bash -c
		'ip link set lo up && mount -t tmpfs --mkdir none /run/netns && exec "$@"' -)
	"${isolated[@]}" true 2>/dev/null </dev/null || isolated=()
	if (($# > 2)); then
		tests=$("${0%/*}/select.bash" "${@:3}") || exit
	else
		tests=$(cat)
	fi
	if [ -s "${ONLY_TESTS-}" ]; then
		grep -vxF -f <(echo "$tests") "$ONLY_TESTS" | sed 's/^/not ok - no longer exists: /'
		tests=$(grep -xF -f "$ONLY_TESTS" <<<"$tests")
	fi
	[ -n "$tests" ] || { echo "not ok - no test was selected" && exit 1; }
	mkdir -p "$FOLDER" || exit
	jobs=$(plan <<<"$tests")
	mapfile -t logs < <(cut -d ' ' -f 1 <<<"$jobs")
	rm -f "${logs[@]}"
	xargs -P "$1" -L 1 "${isolated[@]}" bash -c 'run_job "$@"' - <<<"$jobs"
	status=$?
	[ -z "${FAILURES-}" ] || ((status != 0)) || failures <<<"$jobs" >>"$FAILURES"
	cat "${logs[@]}" && ((status == 0)) && ! grep -aq '^not ok' "${logs[@]}"
}

main "$@"
