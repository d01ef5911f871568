#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The stages `changed` and `failed` of run.bash, with the real select.bash, related.bash
# and parallel.bash.
# shellcheck disable=SC2016 # the planted tests' own variables

load ../../helper
load guards

local_setup() {
	runner_tree
	cp "$ROOT"/tests/runner/{select,related,parallel}.bash tests/runner/
	# Without helper.bash, a quick test can outrun its timeout: see await_countdown.
	sed -i '/^set -u$/a unset BATS_TEST_TIMEOUT' tests/runner/parallel.bash
	cp "$ROOT/tests/README.md" tests/
	mkdir -p tests/unit/a tests/system
	git checkout -qB main
}

# Each planted test adds a line to $T/tests, and fails while $T/NAME exists.
add_test() { # FILE NAME [TAGS]
	[ -z "${3-}" ] || echo "# bats test_tags=$3"
	printf '%s\n' "@""test \"$2 \\\$x\" {" \
		"echo $2 \${RINGFS_BIN#$PWD/} \$SHARED_COMMITS \$SEED >>$T/tests" \
		'[ -d "$TMPDIR" ]' "[ ! -e $T/$2 ]" '}'
} >>"tests/$1"

add_unit() { # NAME
	touch "tests/unit/a/$1_test.c"
	install -D /dev/stdin "build/tests/unit/a/$1_test" <<-EOF
		#!/bin/sh
		echo $1 >>$T/tests
		echo ok - first
		[ ! -e $T/$1 ]
	EOF
}

stages() { # [VARIABLE=VALUE] STAGE...
	local variables=()
	[[ $1 != *=* ]] || { variables=("$1") && shift; }
	truncate -s 0 "$T"/{tests,ran}
	without_bats env "${variables[@]}" tests/run.bash "$@"
}

have_run() { # LINE...
	diff <(printf '%s\n' "$@") <(sort "$T/tests")
}

@test "changed builds and runs the committed, edited and new test files, and no others" {
	for name in same committed edited removed; do add_test fs/$name.bats $name; done
	add_unit old
	commit
	run -0 stages changed
	says 'no changed test file'
	git checkout -qb topic
	echo >>tests/fs/committed.bats
	commit
	echo >>tests/fs/edited.bats
	rm tests/fs/removed.bats
	add_test fs/new.bats new timed
	add_test system/whole.bats whole
	add_unit unit
	run -0 stages changed
	have_run {committed,edited,new}' build/ringfs' unit
	says 'left out: tests/system/whole.bats'
	grep 'make .* all tools build/tests/unit/a/unit_test$' "$T/ran"
	run -0 stages BASE=HEAD changed
	have_run {edited,new}' build/ringfs' unit
	run -1 stages BASE=nothing changed
}

add_source() { # FILE
	mkdir -p "$(dirname "$1")"
	seq -f "/* $1 %g */" 10 >>"$1"
}

@test "changed runs the tests that were committed with a C file, wherever both have moved" {
	add_source fs/a/old.c
	add_source fs/a/old.h
	add_test fs/before.bats story
	add_unit part
	commit
	add_source fs/a/other.c
	add_test fs/unrelated.bats unrelated
	add_unit unrelated
	commit
	mv fs/a/old.c fs/a/new.c
	mv fs/a/old.h fs/a/new.h
	mv tests/fs/{before,after}.bats
	commit
	for file in fs/a/new.{c,h}; do
		add_source $file
		run -0 stages changed
		have_run part 'story build/ringfs'
		says "for $file: tests/fs/after.bats"
		git checkout $file
	done
}

@test "changed prefers the tests of a C file's small commits, and takes three of a kind" {
	add_source fs/a/x.c
	for name in a b c d; do add_unit $name; done
	commit
	add_source fs/a/x.c
	add_unit z
	commit
	add_source fs/a/x.c
	run -0 stages changed
	have_run a b z
}

@test "changed finds the tests of a new C file by its header, name or folder, or says that it has none" {
	add_source fs/a/old.c
	add_test fs/folder.bats folder
	commit
	for name in includes big_new renew; do add_unit $name; done
	echo '#include "fs/a/b/new.h"' >tests/unit/a/includes_test.c
	commit
	add_source ring/alone.c
	run -0 stages changed
	says 'found no test for ring/alone.c'
	[ ! -s "$T/tests" ]
	add_source fs/a/b/new.c
	run -0 stages changed
	have_run big_new 'folder build/ringfs' includes
}

@test "failed builds and runs only the failed tests, each with its program and variables" {
	run -1 stages failed
	says 'there is no last run'
	add_test fs/a.bats good plain,separate,not-persistent
	add_test fs/a.bats bad plain
	add_test fs/a.bats late timed,separate
	touch "$T"/{bad,late}
	run -1 stages SEED=7 other_bats
	run -1 stages SEED=8 failed
	have_run 'bad build/'{plain/,}'ringfs 7' 'late build/ringfs '{7,'no 7'}
	grep 'make .* plain$' "$T/ran"
}

@test "failed keeps its tests through a failed build, and ends when all have passed" {
	add_test fs/a.bats good
	add_test fs/a.bats bad
	add_unit sound
	add_unit broken
	commit
	touch "$T"/{bad,broken}
	run -1 stages BASE=HEAD~ changed
	when_called 'make*' 'exit 1'
	run -1 stages failed
	[ ! -s "$T/tests" ]
	: >"$T/hook"
	rm "$T/broken"
	run -1 stages failed
	have_run 'bad build/ringfs' broken
	rm "$T/bad"
	run -0 stages failed
	have_run 'bad build/ringfs'
	run -0 stages failed
	output_is <<<'check: nothing has failed in the last run'
}

@test "failed does not pass by losing a renamed test, or a failure outside the tests" {
	add_test fs/a.bats one
	add_test fs/a.bats two
	echo "teardown_file() { [ ! -e $T/teardown ]; }" >>tests/fs/a.bats
	touch "$T/teardown"
	run -1 stages changed
	run -1 stages failed
	have_run {one,two}' build/ringfs'
	rm "$T/teardown"
	sed -i 's/"two/"second/' tests/fs/a.bats
	run -1 stages failed
	says 'no longer exists'
}
