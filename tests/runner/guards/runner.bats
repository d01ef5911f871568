#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# How tests are selected (select.bash), run (parallel.bash) and counted (run.bash).

load ../../helper
load guards

local_setup() {
	small_tree tests/{helper,run,runner/parallel,runner/select,lib/can_mount}.bash
	mkdir tests/runner/lists
}

# Run a test that executes COMMANDS at its first try, and passes at any other.
fails_once() { # COMMANDS
	rm -f tries
	printf 'load helper\n@test "planted (x)" {\n%s\n%s\n%b\n}\n' "echo >>$PWD/tries" \
		"[ \$(wc -l <$PWD/tries) = 1 ] || return 0" "$1" >tests/a.bats
	without_bats tests/runner/parallel.bash 1 logs tests/a.bats
}

@test "a test that times out, crashes a node or leaves a report fails, and is not run again" {
	need fuse
	for fault in 'is_quick 0 true' \
		'echo "ERROR: AddressSanitizer" >$BATS_TEST_TMPDIR/log/a' \
		'ulimit -c 0\nstart_node a\nkill -SEGV $(pid_of a)'; do
		run -1 fails_once "$fault"
		says 'not ok 1 planted (x)'
		[ "$(wc -l <tries)" = 1 ]
	done
	run -0 fails_once true
}

@test "a job has its own network, mounts and processes" {
	need root ip
	printf '#!/bin/sh\necho ok\ncd /proc/self/ns\nreadlink net mnt pid\n' >tests/spaces
	chmod +x tests/spaces
	run -0 tests/runner/parallel.bash 1 logs tests/spaces
	for kind in net mnt pid; do
		says "$kind:["
		[[ $output != *"$(readlink /proc/self/ns/$kind)"* ]]
	done
}

tagged_tree() { # LINE: it stands above the second test of a.bats
	printf '%s\n' '## Tags' '| `some` | |' '| `some-more` | |' >tests/README.md
	printf '%b@test "%s" {\n\ttrue\n}\n' '' one "$1\n" 'two (x)' '' three >tests/a.bats
	printf '@test "%s" {\n\ttrue\n}\n' four >tests/b.bats
}

@test "a tag and its complement have each test once, whether a test or its file has it" {
	tagged_tree '# bats test_tags=some-more'
	run -0 tests/runner/select.bash +some tests/{a,b}.bats
	[ -z "$output" ]
	tagged_tree '# bats test_tags=some-more,some'
	printf '# comment\n\nb*.bats\n' >tests/runner/lists/some.list
	run -0 tests/runner/select.bash +some tests/{a,b}.bats
	output_is <<<$'tests/a.bats\ttwo (x)\ntests/b.bats\tfour'
	run -0 tests/runner/select.bash -some tests/{a,b}.bats
	output_is <<<$'tests/a.bats\tone\ntests/a.bats\tthree'
	run -1 tests/runner/parallel.bash 1 logs </dev/null
}

@test "a misspelt or misplaced tag, and a stale line in a list, are errors" {
	for line in 'test_tags=some,smoe' 'test_tag=some' 'file_tags=some' 'test_tags=some\n'; do
		tagged_tree "# bats $line"
		run -1 tests/runner/select.bash -some tests/a.bats
		says tests/a.bats:
	done
	tagged_tree ''
	run -1 tests/runner/select.bash -smoe tests/a.bats
	says 'no tag "smoe"'
	for stale in 'a.bats one' c.bats; do
		printf 'a.bats\n%s\n' "$stale" >tests/runner/lists/some.list
		run -1 tests/runner/select.bash -some tests/a.bats
		says 'there is no file'
	done
}

# Without helper.bash, a quick test can outrun its timeout: see await_countdown.
without_timeout() { # JOBS
	without_bats env -u BATS_TEST_TIMEOUT tests/runner/parallel.bash "$1" logs tests/a.bats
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
	run -1 tests/runner/parallel.bash 1 logs tests/dies
	says 'not ok - tests/dies: status 3'
	run -1 tests/runner/parallel.bash 1 logs tests/silent
}

counted() { # STRICT PARTS
	rm -rf build
	mkdir -p build/check/tally
	STRICT=$1 bash -c "source tests/run.bash; $2; summary" tests/x
}

@test "the summary counts failures, skips, and parts that have died" {
	run -0 counted '' 'part a one true; part b tap echo "ok 1 x"'
	[ "${lines[-1]}" = '2 passed, 0 failed' ]
	run -1 counted '' 'part a one false; part b tap echo "not ok 1"; part c tap true'
	[ "${lines[-1]}" = '0 passed, 3 failed' ]
	run -0 counted '' 'part a one true; part b tap echo "ok 1 x # skip"'
	[ "${lines[-1]}" = '1 passed, 0 failed, 1 skipped' ]
	run -1 counted 1 'part a one true; part b tap echo "ok 1 x # skip"'
	[ "${lines[-1]}" = '1 passed, 1 failed' ]
	run -1 counted '' 'part a one true; (p=$BASHPID; part b one kill -KILL $p)'
	[ "${lines[-1]}" = '1 passed, 1 failed' ]
}
