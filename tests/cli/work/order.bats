#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The order in which `work` and `take` get the keys of the top level.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands
load ../../lib/take
load ../../lib/session

start_ring() {
	one_node
	wait_for 20 test -e "$M/take"
}

# Finish one key after another through `take`, and expect these.
takes_in_order() { # KEY...
	local key job
	for key; do
		{ read -r job && rm "$M/$job"; } <>"$M/take"
		[ "${job##*/}" = "$key" ] || fail "got ${job##*/} instead of $key"
	done
}

@test "a key that comes back follows the waiting keys, and precedes later ones" {
	start_ring
	local ending job
	for ending in 'mv "$0" submit/' 'mv owned/k recover/' : \
		'dir=${0%/*}; echo "return-at ${dir##*-} k" >ctl' \
		'mv "$0" parked/; mv parked/k recover/' \
		'"$1" submit --again k; rm "$0"'; do
		echo "ending: $ending"
		ringfs submit k before
		{
			read -r job
			ringfs submit during
			(cd "$M" && sh -ec "$ending" "$job" "$RINGFS_BIN")
		} <>"$M/take"
		wait_for 10 shows a recover k
		ringfs submit after
		takes_in_order before during k after
	done
}

@test "keys that were given back keep their new order in an upgrade" {
	start_ring
	local a b
	ringfs submit a b c
	{
		read -r a <&7
		read -r b <&8
		mv "$M/$b" "$M/submit/"
		ringfs submit d
		mv "$M/$a" "$M/submit/"
	} 7<>"$M/take" 8<>"$M/take"
	ringfs upgrade
	ringfs submit e
	takes_in_order c b d a e
}

@test "jobs of work that keep postponing themselves do not starve another" {
	start_ring
	ringfs submit a b c
	start_work a -- sh -c 'echo "$0" >>"$RAN"; grep -q c "$RAN" || mv "$RINGFS_NOTE" "$RINGFS/submit/"'
	wait_for 20 has_no_keys "$M"
	[ "$(xargs <"$RAN")" = "a b c a b" ]
	stop_work
}

@test "a key that was only reserved keeps its place" {
	need getfattr
	start_ring
	ringfs submit a b c
	open_session 2
	wait_for 10 shows a owned b
	send_about a return
	exec 8>&-
	wait_for 10 shows a recover a
	wait_for 10 shows a recover b
	takes_in_order a b c
}

@test "a key that is recovered from a node keeps its age" {
	start_ring
	ringfs submit older
	touch "$M/keys/k"
	ringfs submit younger
	crash_node a
	start_node a
	wait_for 20 shows a recover k
	takes_in_order older k younger
}

@test "a waiting key that is submitted again keeps its place" {
	start_ring
	ringfs submit a b
	ringfs submit --again a
	takes_in_order a b
}
