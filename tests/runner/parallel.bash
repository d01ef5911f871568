#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/parallel.bash JOBS FOLDER [FILE...]
# Runs bats files and unit programs, JOBS at a time and in the given order, and
# prints their results as TAP. The output of each job stays in FOLDER. Without a
# FILE, standard input has the tests, as runner/select.bash prints them. With
# TIMES=N, each test runs N times, and must pass every time.
#
# A bats file is cut into slices, so that no long file is left to run alone at the
# end. A job for each test would cost too much: bats reads the whole file twice
# whenever it starts.
#
# As root, each job has its own network, mount and PID namespaces. So it cannot
# meet the ports or processes of another test, or keep a copy of its mounts.
set -u
export LC_ALL=C FOLDER=$2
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
	[ -n "$tests" ] || { echo "not ok - no test was selected" && exit 1; }
	mkdir -p "$FOLDER" || exit
	jobs=$(plan <<<"$tests")
	mapfile -t logs < <(cut -d ' ' -f 1 <<<"$jobs")
	rm -f "${logs[@]}"
	xargs -P "$1" -L 1 "${isolated[@]}" bash -c 'run_job "$@"' - <<<"$jobs"
	status=$?
	cat "${logs[@]}" && ((status == 0)) && ! grep -aq '^not ok' "${logs[@]}"
}

main "$@"
