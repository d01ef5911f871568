#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# In a series of very short commands, the worker and the watchdog wake up less often.
# A different command in that series must still get their attention.
# shellcheck disable=SC2016 # the inner shell's

load ../../helper

local_setup() {
	need fuse
	one_node
	export RINGFS=$M
	cd "$BATS_TEST_TMPDIR" || return
	seq 80 >items
}

local_teardown() {
	cd /
}

@test "a command that fills its pipe among quick ones has all its output" {
	local script='echo "$0"; [ "$0" != 50 ] || seq 100000'
	ringfs map -k -j 1 -- sh -c "$script" <items >got
	xargs -n 1 sh -c "$script" <items | cmp - got
}

@test "a command that hangs among quick ones is stopped at its timeout" {
	run -1 --separate-stderr ringfs map -k -j 1 --attempts 1 --timeout 3 -- \
		sh -c '[ "$0" != 50 ] || exec sleep 1000; echo "$0"' <items
	grep -vx 50 items | output_is
}

# Without it, --fresh would silently fall back to reading each file in done/.
@test "a ctl listing includes each key's token" {
	local ctl record token
	ringfs map -Q q true <<<a
	token=$(getfattr --only-values -n user.ring.token "$M/queues/q/done/a")
	exec {ctl}<>"$M/queues/q/ctl"
	printf 'list\nkeys state=4:done details=1:1\n' >&"$ctl"
	read -r record <&"$ctl"
	exec {ctl}>&-
	[[ "$record " == *" token=${#token}:$token "* ]]
}
