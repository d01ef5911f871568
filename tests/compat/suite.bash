#!/bin/bash
# SPDX-License-Identifier: MIT
# Run the shell tests of a release, as they were, against this program.
#
#   tests/compat/suite.bash [--changed] RELEASE [FILE...]
#
# A FILE is written as fs/keys.bats; by default all are run. --changed leaves out
# the tests that `make check-all` still runs in the same words, which are nine in ten.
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
listed=$top/tests/compat/suite-$release.tsv
out=$top/build/compat/$release

old=$("$top/tests/compat/release.bash" "$release" tools) || exit
old=${old%/build/ringfs}

# The tests look for their tools beside the program: those of the release, but for
# those that are made of the program's own parts.
rm -rf "$out"
mkdir -p "$out/tests"
cp "$top/build/ringfs" "$out/"
cp -r "$old"/build/tests/{tools,shim} "$top"/build/tests/{chaos,sim} "$out/tests/" ||
	exit
ln -s "$top/build/gossip" "$out/" # a test inspects these objects
export RINGFS_BIN=$out/ringfs BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-300} out
# The release's own scripts look for libraft, which the system may not have.
[ ! -e "$top/build/raft/raft.pc" ] ||
	export PKG_CONFIG_PATH=$top/build/raft LIBRARY_PATH=$top/build/raft CPATH=$top/build/raft
cd "$old/tests" || exit
# The others test the release's own checks, or need its history or a browser.
# shellcheck disable=SC2046 # names without blanks
(($# > 0)) || set -- $({ compgen -G '*/*.bats'; compgen -G 'batch/*/*.bats'; } | sort |
	grep -vE '^(compat/|guards/|status/page)')

today() { # FILE: prints where the release's FILE is now
	awk -F '\t' -v file="$(realpath -m --relative-to=. "$1")" -v tests="$top/tests" '
		$1 == file { file = $2; exit }
		END { print tests "/" file }' "$top/tests/compat/moved.tsv"
}

# Print the tests of the release's FILE that are listed, that read the release's
# other files, or that today's FILE does not have word for word. These are all, if
# it has lost a line that the tests share, or such a line names a script beside it.
changed_tests() { # FILE
	local helper is_whole=0
	while read -r helper; do
		helper=${1%/*}/$helper.bash
		! grep -qvxFf "$(today "$helper")" "$helper" || is_whole=1
	done < <(sed -n '/helper$/d; s/^load //p' "$1")
	awk -F '\t' -v file="$1" -v is_whole=$is_whole '
		FNR == 1 { part++ }
		part == 1 { if ($1 == file) is_listed[$2]; next }
		/^load / { sub(/ .*\//, " ") }
		/^@test "/ { name = $0; gsub(/^@test "|" {$/, "", name) }
		name != "" { text[part, name] = text[part, name] "\n" $0 }
		name != "" && part == 3 { names[name] }
		name == "" && part == 2 { shared[$0] }
		name == "" && part == 3 && !/^[ \t]*#/ && (!($0 in shared) || /DIRNAME/) {
			is_whole = 1
		}
		/^}$/ { name = "" }
		END {
			for (name in names)
				if (is_whole || name in is_listed || text[3, name] ~ /ROOT|DIRNAME/ ||
				    text[2, name] != text[3, name])
					print name
		}' "$listed" <(echo; cat "$(today "$1")" 2>/dev/null) "$1"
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

files=()
for file; do
	filter=.
	[ -z "$only_changed" ] || filter=$(changed_tests "$file" | filter_for)
	[ -z "$filter" ] || files+=("$file")
	echo "$filter" >"$out/${file//\//-}.filter"
done
set -- "${files[@]}"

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
