#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# How suite.bash runs and judges the tests of a release. The small tree has one release, whose
# only test file is $OLD_TESTS.

load ../../helper
load guards

local_setup() {
	need patch python3
	T=$BATS_TEST_TMPDIR
	small_tree tests/compat/{{suite,release,releases}.bash,verdict.py} \
		tests/runner/{parallel,select}.bash
	printf '1.0.0\tcommit\t1\n' >tests/compat/releases.tsv
	local old=build/releases/1.0.0-commit
	mkdir -p $old/{tests/fs,build/tests/{tools,shim}} build/tests/{chaos,sim,tools} \
		tests/compat/patches
	echo '%: ;' >$old/Makefile
	touch build/{ringfs,tests/tools/history_check}
	cp "$ROOT/tests/README.md" $old/tests/
	OLD_TESTS=$old/tests/fs/a.bats
}

add_test() { # TITLE LINE...
	printf '%s\n' "@""test \"$1\" {" "${@:2}" '}' >>"$OLD_TESTS"
}

expect() { # TITLE ASSERTION
	printf 'fs/a.bats\t%s\t%s\tcorrected: a reason\n' "$@" >tests/compat/suite-1.0.0.tsv
}

# If a test ends at once, bats can fail to cancel its timeout, and then waits for it. The
# timeout of the outer test is enough.
suite() {
	without_bats env BATS_TEST_TIMEOUT= tests/compat/suite.bash
}

@test "an old test that would pass at its second run fails" {
	add_test flaky "echo >>$T/runs" "[ \$(wc -l <$T/runs) = 2 ]"
	run -1 suite
	says 'flaky: it fails'
	run -0 suite
	says '1 passed'
}

@test "an expected failure is accepted only at the listed assertion" {
	printf '%s\n' 'check() {' "[ ! -e $T/early ]" "[ ! -e $T/late ]" '}' >"$OLD_TESTS"
	add_test listed true check
	expect listed "+2 check > [ ! -e $T/late ]"
	run -1 suite
	says 'it is listed, but passes'
	touch "$T/late"
	run -0 suite
	says '1 failed as listed'
	touch "$T/early"
	run -1 suite
	says $'row: fs/a.bats\tlisted\t'"+2 check > [ ! -e $T/early ]"
}

@test "an expected failure without a test, and a test without a result, are errors" {
	add_test broken 'if'
	run -1 suite
	says 'broken: it has no result'
	expect missing '+1 false'
	run -1 suite
	says 'does not exist'
}

@test "an old test that measures time runs once, after the others" {
	echo '#'' bats test_tags=timed' >"$OLD_TESTS"
	add_test clock "echo clock >>$T/ran"
	add_test plain "echo plain >>$T/ran"
	suite
	[ "$(xargs <"$T/ran")" = 'plain clock' ]
}

@test "a patch changes a copy of the release, and must apply" {
	add_test racy false
	printf '%s\n' 'A race.' {'--- a','+++ b'}/tests/fs/a.bats '@@ -2 +2 @@' -false +true \
		>tests/compat/patches/race.patch
	run -0 suite
	grep -qx false "$OLD_TESTS"
	sed -i 's/false/exit 1/' "$OLD_TESTS"
	run -1 suite
	says 'race.patch does not apply'
}
