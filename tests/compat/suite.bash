#!/bin/bash
# SPDX-License-Identifier: MIT
# Run the shell tests of a release, as they were, against this program.
#
#   tests/compat/suite.bash [--changed] RELEASE [FILE...]
#
# A FILE is written as fs/keys.bats; by default all are run. --changed leaves out
# the tests that a later release or today's suite has in the same words; see distinct.py.
#
# A test may fail only if suite-RELEASE.tsv says why. If a test that is listed
# there passes, that is an error, too, unless its kind is "timing". A test that
# fails beside others is run again alone, because many of them measure time; the
# summary counts these. The output is kept in build/compat.
set -u
export LC_ALL=C
top=$(cd "$(dirname "$0")/../.." && pwd)
only_changed=
[ "${1-}" != --changed ] || { only_changed=1 && shift; }
release=${1:?name a release}
shift
. "$top/tests/compat/releases.bash"
listed=$top/tests/compat/suite-$release.tsv
[ -e "$listed" ] || listed=/dev/null
out=$top/build/compat/$release

old=$("$top/tests/compat/release.bash" "$release" --sources) || exit
mapfile -t tools < <(cd "$old" && printf 'build/%s\n' tests/{tools,shim}/*.c |
	sed '/shim/s/c$/so/; s/\.c$//')
"$top/tests/compat/release.bash" "$release" "${tools[@]}" >/dev/null || exit

# The tests look for their tools beside the program: those of the release, but for
# those that are made of the program's own parts.
rm -rf "$out"
mkdir -p "$out/tests"
cp "$top/build/ringfs" "$out/"
cp -r "$old"/build/tests/{tools,shim} "$top"/build/tests/{chaos,sim} "$out/tests/" ||
	exit
ln -s "$top/build/gossip" "$out/" # a test inspects these objects
export RINGFS_BIN=$out/ringfs BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-600} out
# The release's own scripts look for libraft, which the system may not have.
[ ! -e "$top/build/raft/raft.pc" ] ||
	export PKG_CONFIG_PATH=$top/build/raft LIBRARY_PATH=$top/build/raft CPATH=$top/build/raft
cd "$old/tests" || exit
# The others test the release's own checks, or need its history, a browser or whole systems.
# shellcheck disable=SC2046 # names without blanks
(($# > 0)) || set -- $({ compgen -G '*/*.bats'; compgen -G '*/*/*.bats'; } | sort |
	grep -vE '^(compat/|guards/|runner/|system/|status/page|ssh/slow/)')

later_trees() { # prints the folders of the later releases, and today's
	local later
	for later in $(release_versions | sed "0,/^$release\$/d"); do
		"$top/tests/compat/release.bash" "$later" --sources
	done
	echo "$top"
}

filter_for() { # prints a pattern for the names of tests on stdin
	sed 's/[^A-Za-z0-9 ]\{1,\}/.+/g; s/.*/^&$/' | paste -sd '|'
}

run_file() { # FILE SUFFIX [OPTION...]
	bats --tap "${@:3}" "$1" >"$out/${1//\//-}.$2" 2>&1 </dev/null
}

run_first() { # FILE
	run_file "$1" tap --filter "$(<"$out/${1//\//-}.filter")" || :
}
export -f run_file run_first

if [ -n "$only_changed" ]; then
	mapfile -t trees < <(later_trees)
	"$top/tests/compat/distinct.py" "$old" "$listed" "${trees[@]}" <<<"$*" >"$out/chosen" ||
		exit
fi
files=()
for file; do
	filter=.
	[ -z "$only_changed" ] ||
		filter=$(awk -F '\t' -v file="$file" '$1 == file { print $2 }' "$out/chosen" |
			filter_for)
	[ -z "$filter" ] || files+=("$file")
	echo "$filter" >"$out/${file//\//-}.filter"
done
set -- "${files[@]}"
(($# > 0)) || { echo "$release's tests: all are among later ones" && exit; }

results() { # FILE SUFFIX WORD: prints "FILE<tab>NAME" of the tests with WORD
	sed -n "/# skip/d; s|^$3 [0-9]* |$1\t|p" "$out/${1//\//-}.$2" |
		sed 's/ # timeout after .*//'
}

is_complete() { # FILE: each test that was planned has a result
	awk '/^1\.\./ { planned = substr($0, 4) } /^(not )?ok / { n++ }
		END { exit planned == "" || n != planned + 0 }' "$out/${1//\//-}.tap"
}

passes_alone() { # FILE NAME NUMBER
	run_file "$1" "again-$3" --filter "$(filter_for <<<"$2")" &&
		[ -n "$(results "$1" "again-$3" ok)" ]
}

# shellcheck disable=SC2016 # the inner shell's
printf '%s\n' "$@" |
	xargs -P "${JOBS:-$((2 * $(nproc)))}" -I {} bash -c 'run_first "$1"' - {}

n_passed=0 n_again=0 n_listed=0 n_wrong=0
is_listed() { # FILE NAME [KIND]
	grep -qF "$1"$'\t'"$2"$'\t'"${3-}" "$listed"
}
wrong() { # SENTENCE
	echo "not ok: $*"
	n_wrong=$((n_wrong + 1))
}

for file; do
	is_complete "$file" || wrong "$file did not run to its end"
	while IFS=$'\t' read -r _ name; do
		n_passed=$((n_passed + 1))
		! is_listed "$file" "$name" || is_listed "$file" "$name" timing: ||
			wrong "it is listed, but passes: $file"$'\t'"$name"
	done < <(results "$file" tap ok)
	while IFS=$'\t' read -r _ name; do
		if is_listed "$file" "$name"; then
			n_listed=$((n_listed + 1))
		elif passes_alone "$file" "$name" $((n_again + n_wrong)); then
			echo "# it passes only alone: $file"$'\t'"$name"
			n_again=$((n_again + 1))
		else
			wrong "$file"$'\t'"$name"
		fi
	done < <(results "$file" tap 'not ok')
done
echo "$release's tests: $n_passed passed, $n_again passed alone," \
	"$(cat "$out"/*.tap | grep -c '# skip') skipped, $n_listed failed as listed," \
	"$n_wrong wrong"
((n_wrong == 0))
