#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Which failures get a second try (parallel.bash), and how results are counted
# (run.bash).

load ../helper
load guards

local_setup() {
	small_tree tests/{helper,parallel,run}.bash
}

# Run a test that executes COMMANDS at its first try, and passes at any other.
fails_once() { # COMMANDS
	rm -f tries
	printf 'load helper\n@test "planted (x)" {\n%s\n%s\n%b\n}\n' "echo >>$PWD/tries" \
		"[ \$(wc -l <$PWD/tries) = 1 ] || return 0" "$1" >tests/a.bats
	without_bats tests/parallel.bash 1 logs tests/a.bats
}

not_repeated() { # COMMANDS
	run -1 fails_once "$1"
	[ "$(wc -l <tries)" = 1 ]
}

@test "a test that ran out of patience is tried once more, and named" {
	run -0 fails_once 'late slow'
	says '# first try: not ok 1 planted (x)'
	grep -qx 'ok 1 planted (x) in .* # second try' <<<"$output"
	run -1 fails_once "rm $PWD/tries; echo >>$PWD/all; late slow"
	[ "$(wc -l <all)" = 2 ]
}

@test "a wrong result gets no second try, not even after some wait was in vain" {
	not_repeated '[ 1 = 2 ]'
	not_repeated 'fail wrong'
	not_repeated '(exit 75)'
	not_repeated 'late slow || true\nfalse'
}

@test "a report or a crash gets no second try, even if it makes the test wait in vain" {
	need fuse
	not_repeated 'echo "ERROR: AddressSanitizer" >$BATS_TEST_TMPDIR/log/a\nlate slow'
	not_repeated 'ulimit -c 0\nstart_node a\nkill -SEGV $(pid_of a)\nwait_for 5 gone $(pid_of a)\nlate slow'
}

# Without helper.bash, a quick test can outrun its timeout: see await_countdown.
without_timeout() { # JOBS
	without_bats env -u BATS_TEST_TIMEOUT tests/parallel.bash "$1" logs tests/a.bats
}

@test "each test of a long file runs once, whatever is in its name" {
	for i in {1..12}; do
		printf '@test "[a|b] (%d)+ \\$x? \\"*\\"" {\n\techo %d >>%s/ran\n}\n' "$i" "$i" "$PWD"
	done >tests/a.bats
	run -0 without_timeout 2
	diff <(seq 12) <(sort -n ran)
}

@test "a test that the slices miss, and a program that dies or is silent, fail" {
	printf "@test 'a' {\n\ttrue\n}\n" >tests/a.bats
	run -1 without_timeout 1
	printf '@test "b" {\n\ttrue\n}\n' >>tests/a.bats
	run -1 without_timeout 1
	printf '#!/bin/sh\necho ok - a\nexit 3\n' >tests/dies
	printf '#!/bin/sh\n' >tests/silent
	chmod +x tests/dies tests/silent
	run -1 tests/parallel.bash 1 logs tests/dies
	says 'not ok - tests/dies: status 3'
	run -1 tests/parallel.bash 1 logs tests/silent
}

counted() { # STRICT PARTS
	rm -rf build
	mkdir -p build/check/tally
	STRICT=$1 bash -c "source tests/run.bash; $2; summary" tests/x
}

@test "the summary counts failures, second tries, skips, and parts that have died" {
	run -0 counted '' 'part a one true; part b tap echo "ok 1 x # second try"'
	says $'1 passed only at the second try\n2 passed, 0 failed'
	run -1 counted '' 'part a one false; part b tap echo "not ok 1"; part c tap true'
	[ "${lines[-1]}" = '0 passed, 3 failed' ]
	run -0 counted '' 'part a one true; part b tap echo "ok 1 x # skip"'
	[ "${lines[-1]}" = '1 passed, 0 failed, 1 skipped' ]
	run -1 counted 1 'part a one true; part b tap echo "ok 1 x # skip"'
	[ "${lines[-1]}" = '1 passed, 1 failed' ]
	run -1 counted '' 'part a one true; (p=$BASHPID; part b one kill -KILL $p)'
	[ "${lines[-1]}" = '1 passed, 1 failed' ]
}
