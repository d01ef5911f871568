#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/select.bash [+LIST | -LIST]... [FILE...]
# Prints the tests of the FILEs, by default of all, that are in each +LIST and in no
# -LIST. A bats test is printed as "FILE<tab>NAME", and a unit test as "FILE".
#
# A list is a file NAME.list in lists/. Each line has a path below tests/, which
# may contain wildcards. If text follows the path, it selects the tests whose names
# begin with that text. A line that selects nothing is an error.
set -u -o pipefail
export LC_ALL=C

tests_in() { # PREFIX FILE...
	local file bats=()
	for file in "${@:2}"; do
		[ -e "$file" ] || return
		if [[ $file == *.bats ]]; then bats+=("$file"); else echo "$file"; fi
	done
	((${#bats[@]} == 0)) || PREFIX=$1 awk '
		BEGIN { prefix = ENVIRON["PREFIX"] }
		!/^[ \t]*@test/ { next }
		!sub(/^@test "/, "") || !sub(/" [{]( #.*)?$/, "") {
			print FILENAME ":" FNR ": expected: @test \"NAME\" {" >"/dev/stderr"
			exit n = 0
		}
		substr($0, 1, length(prefix)) == prefix { print FILENAME "\t" $0; n++ }
		END { exit !n }' "${bats[@]}"
}

die() {
	echo "select: $*" >&2
	exit 1
}

listed() { # LIST
	local path prefix
	while read -r path prefix; do
		[[ -n $path && $path != '#'* ]] || continue
		# shellcheck disable=SC2086 # wildcards
		tests_in "$prefix" tests/$path || die "$1.list: no test matches: $path $prefix"
	done <"tests/runner/lists/$1.list"
}

lists=()
while [[ ${1-} == [+-]* ]]; do
	lists+=("$1")
	shift
done
(($#)) || set -- tests/*/*.bats tests/*/*/*.bats tests/unit/*/*_test.c
tests=$(tests_in '' "$@") || die "a test file is missing or malformed"
for list in "${lists[@]}"; do
	members=$(listed "${list#?}") || exit
	options=-xF
	[[ $list == +* ]] || options=-vxF
	tests=$(grep $options -f <(echo "$members") <<<"$tests")
done
echo "$tests"
