#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The file `take` and top-level sessions beside 1.5.0, which has neither.

load ../helper
load ../hosts
load ../cluster
load compat
load ../lib/take
load ../lib/session

@test "take appears at level 8, and until then a node can go back to 1.5.0" {
	OLD=$("$ROOT/tests/compat/release.bash" 1.5.0)
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	mkdir "$M/queues/q"
	upgrade_to n1 "$NEW"
	for root in "$M" "$M/queues/q"; do
		[ ! -e "$root/take" ]
		run -1 grep -x take <(ls "$root")
		run ! bash -c ": <>$root/take"
	done
	exec 7<"$M" 8<"$M/queues/q"
	upgrade_to n1 "$OLD"
	exec 7<&- 8<&-

	upgrade_to n1 "$NEW"
	upgrade_to n2 "$NEW"
	for root in "$M" "$M/queues/q"; do
		wait_for 20 test -e "$root/take"
		submit "$root" k
		start_reader "$root" worker
		wait_for 20 has_read worker k
		rm "$root/$(<worker)" worker
		end_process "$READER"
	done
}

@test "work lists recover/ below level 8, and its commands survive the change to a session" {
	OLD=$("$ROOT/tests/compat/release.bash" 1.5.0)
	export RAN=$BATS_TEST_TMPDIR/ran
	MEMBER_ARGS=(--restart-grace 5m)
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	start_work n1 -- sh -c "$HOLD"
	submit "$M" a
	wait_for 20 is_held_by a recover/a
	upgrade_to n1 "$NEW"
	run ! bash -c 'echo worker 1<>"$0"' "$M/ctl"
	start_work n1 -j 2 -- sh -c "$HOLD"
	submit "$M" b
	wait_for 20 is_held_by b recover/b
	upgrade_to n1 "$OLD"

	upgrade_to n1 "$NEW"
	upgrade_to n2 "$NEW"
	wait_for 20 test -e "$M/take"
	crash_node n1
	as n1 back 1 --restart-grace 5m
	wait_for 20 shows n1 owned a
	wait_for 20 shows n1 owned b
	submit "$M" c
	wait_for 20 is_held_by c ctl
	end_commands a b c
	wait_for 20 has_no_keys "$M"
	[ "$(wc -l <"$RAN")" = 3 ]
	stop_work
}
