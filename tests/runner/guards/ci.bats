#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# When .ci/run and `make check` stop early, when they go on, and what they run last.
# shellcheck disable=SC2016 # the stand-ins' own variables

load ../../helper
load guards

local_setup() {
	runner_tree
	when_called 'make check*' 'exec tests/run.bash ${2#RUN_FLAGS=} check'
}

@test "CI stops with its closing line if either linter fails" {
	for linter in 'lint.bash*' 'make*tidy'; do
		: >"$T/hook"
		when_called "$linter" 'echo the reason; exit 1'
		run -1 .ci/run
		says 'the reason'
		[ "${lines[-1]}" = '1 passed, 1 failed' ]
		run -1 grep 'make check' "$T/ran"
	done
}

@test "CI goes on after a failed test, and its closing line counts all parts" {
	when_called 'layers.bash*' 'exit 1'
	run -1 .ci/run
	grep -x 'run.bash short' "$T/ran"
	passed=$(grep ' ok$' <<<"$output" | cut -c -28 | sort -u | wc -l)
	[ "${lines[-1]}" = "$passed passed, $(grep -c ' FAILED$' <<<"$output") failed" ]
}

@test "each timed test of CI runs once with its settings, when nothing else runs" {
	cp "$ROOT/tests/runner/select.bash" tests/runner/
	cp "$ROOT/tests/README.md" tests/
	printf '# bats test_tags=%s\n@test "%s" {\n}\n' check,timed first timed,separate,plain second \
		separate,plain untimed >tests/fs/a.bats
	install -D /dev/null tests/unit/a/a_test.c
	when_called 'parallel.bash*' 'sed -n "s|.*\t|$1 $SHARED_COMMITS ${RINGFS_BIN#$PWD/} |p" >>'"$T/ran"
	when_called 'layers.bash*' "sleep 2; echo layers ended >>$T/ran"
	when_called 'run.bash short' "sleep 2; echo compat ended >>$T/ran"
	SHARED_COMMITS='' run -1 .ci/run # the stand-in for make installs nothing
	run -0 grep -E ' (first|second|ended)$' "$T/ran"
	output_is <<-EOF
		layers ended
		1  build/ringfs first
		compat ended
		1  build/ringfs second
		1  build/plain/ringfs second
		1 no build/ringfs second
	EOF
	[ "$(grep -c ' untimed$' "$T/ran")" = 3 ]
}

@test "without SYS_ADMIN, make check explains that before it builds" {
	run -1 setpriv --bounding-set -sys_admin tests/run.bash
	says 'start this container with --cap-add SYS_ADMIN'
	[ "${lines[-1]}" = '0 passed, 1 failed' ]
	[ ! -s "$T/ran" ]
}

@test "no test runs after a failed mount" {
	when_called 'ringfs mount*' 'echo the reason; exit 1'
	run -1 .ci/run
	says 'the reason'
	[ "${lines[-1]}" = '4 passed, 1 failed' ]
	run -1 grep parallel.bash "$T/ran"
}
