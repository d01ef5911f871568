#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/select.bash [+TAG | -TAG]... [FILE...]
# Prints the tests of the FILEs, by default of all, that have each +TAG and no -TAG.
# A bats test is printed as "FILE<tab>NAME", and a unit test as "FILE".
#
# A test has the tags in its line "# bats test_tags=A,B". It also has TAG if its file is
# in lists/TAG.list, where each line is a path below tests/ that may contain wildcards.
# A line that names no file is an error, and so is a tag that tests/README.md lacks.
set -u -o pipefail
export LC_ALL=C

die() {
	echo "select: $*" >&2
	exit 1
}

known_tags() {
	# shellcheck disable=SC2016 # Markdown
	sed -n '/^## Tags$/,/^## /s/^| `\([a-z-]*\)` |.*/\1/p' tests/README.md | xargs
}

# Print the tests that have TAG in their own line, or all tests if TAG is empty.
tests_in() { # TAG FILE...
	local file bats=()
	for file in "${@:2}"; do
		[ -e "$file" ] || die "there is no file $file"
		if [[ $file == *.bats ]]; then bats+=("$file"); elif [ -z "$1" ]; then echo "$file"; fi
	done
	((${#bats[@]} == 0)) || awk -v tag="$1" -v known=" $KNOWN " '
		function fail(why) {
			print FILENAME ":" FNR ": " why >"/dev/stderr"
			exit 1
		}
		tag && /^[ \t]*#[ \t]*bats[ \t]+[^ ]*[ \t]*=/ {
			if (!sub(/^# bats test_tags=/, ""))
				fail("expected: # bats test_tags=A,B")
			for (i = split($0, names, ","); i > 0; i--)
				if (!index(known, " " names[i] " "))
					fail("tests/README.md has no tag \"" names[i] "\"")
			tags = "," $0 ","
			if ((getline) <= 0 || !/^@test/)
				fail("expected: @test after its tags")
		}
		!/^[ \t]*@test/ { next }
		!sub(/^@test "/, "") || !sub(/" [{]( #.*)?$/, "") { fail("expected: @test \"NAME\" {") }
		!tag || index(tags, "," tag ",") { print FILENAME "\t" $0 }
		{ tags = "" }' "${bats[@]}"
}

tagged() { # TAG FILE...
	local list=tests/runner/lists/$1.list
	[[ " $KNOWN " == *" $1 "* ]] || die "tests/README.md has no tag \"$1\""
	tests_in "$@" || exit
	# shellcheck disable=SC2046 # wildcards
	[ ! -e "$list" ] || tests_in '' $(sed '/^#/d; /^$/d; s|^|tests/|' "$list")
}

tags=() KNOWN=
while [[ ${1-} == [+-]* ]]; do
	tags+=("$1")
	shift
done
((${#tags[@]} == 0)) || KNOWN=$(known_tags) || exit
(($#)) || set -- tests/*/*.bats tests/*/*/*.bats tests/unit/*/*_test.c
tests=$(tests_in '' "$@") || exit
[ -n "$tests" ] || die "these files have no tests"
for tag in "${tags[@]}"; do
	members=$(tagged "${tag#?}" "$@") || exit
	options=-xF
	[[ $tag == +* ]] || options=-vxF
	tests=$(grep $options -f <(echo "$members") <<<"$tests")
done
echo "$tests"
