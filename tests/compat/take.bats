#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The file `take` beside 1.5.0, which does not know it.

load ../helper
load ../hosts
load ../cluster
load compat
load ../lib/take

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
