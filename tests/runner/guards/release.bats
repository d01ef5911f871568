#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What release.bash runs and reports.
# shellcheck disable=SC2016 # the stand-ins' own variables

load ../../helper
load guards

RELEASE_CHECKS=tests/runner/release.bash

local_setup() {
	runner_tree
}

@test "a failed stage does not stop the others, and a later run keeps its log" {
	when_called '*check-deb*' 'echo the reason; exit 1'
	run -1 $RELEASE_CHECKS
	says 'the reason'
	[[ ${lines[-1]} == *' passed, 1 failed' ]]
	grep check-systemd "$T/ran"
	truncate -s 0 "$T"/{hook,ran}
	run -0 $RELEASE_CHECKS deb
	[ "$(grep -c ' check-' "$T/ran")" = 1 ]
	grep 'the reason' build/release/*/deb.log
}

@test "the previous release's suite begins when all other stages have ended" {
	when_called '*check-ssh' "sleep 2; echo ended >>$T/ran"
	run -0 $RELEASE_CHECKS
	[[ $(tail -n 1 "$T/ran") == *PARTS=changed ]]
}

@test "the release and the other systems together run each target and each kernel" {
	run -0 $RELEASE_CHECKS all systems
	diff <(grep -oE '^check-[a-z]+' "$ROOT/tests/runner/tests.mk" | sort -u |
		grep -vxE 'check-(all|kubernetes|release|systems)') \
		<(grep ^make "$T/ran" | grep -oE 'check-[a-z]+' | sort -u)
	. "$ROOT/tests/system/kernels/packages.bash"
	[ "$(sed -n 's/.*KERNELS=//p' "$T/ran" | xargs -n 1 | sort -V | xargs)" = "$(x86_kernel_names)" ]
}

@test "no stage runs with an unknown name, uncommitted changes or a failed build" {
	run -1 $RELEASE_CHECKS deb nothing
	says 'no stage named nothing'
	touch new
	run -1 $RELEASE_CHECKS
	says 'commit or remove'
	rm new
	when_called 'make*all tools' 'exit 1'
	run -1 $RELEASE_CHECKS
	[ "$(wc -l <"$T/ran")" = 1 ]
}

@test "the caller's variables cannot shorten a stage" {
	when_called '*' '[ "$LIST$MAKEFLAGS $STRICT $MIRROR" = " 1 kept" ] || exit'
	LIST=short MAKEFLAGS=n STRICT=0 MIRROR=kept run -0 $RELEASE_CHECKS kernels
}

@test "an interrupted run begins no further stage, and ends when its stages have cleaned up" {
	when_called '*check-deb*' "trap 'sleep 2; touch $T/clean' TERM; sleep 600 & echo \$! >$T/pid; wait"
	spawn $RELEASE_CHECKS deb ssh
	pid=$!
	wait_for 10 test -s "$T/pid"
	wait_for 10 grep -x sleep "/proc/$(<"$T/pid")/comm"
	kill "$pid"
	exits_with 143 "$pid"
	[ -e "$T/clean" ]
	gone "$(<"$T/pid")"
	run -1 grep check-ssh "$T/ran"
}
