#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Watchers get one event for each change during `ringfs upgrade`, and none for other names.

load ../helper
load ../hosts
load ../cluster
load ../lib/upgrade

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	cluster_to_upgrade "$RINGFS_BIN"
}

local_teardown() {
	cd /
}

@test "a failed key that ends during an upgrade raises DELETE, and one that stays raises nothing" {
	offer_failed ends stays last
	watch n1 recover
	during_upgrade ringfs cancel -m "$(mnt n2)" ends
	ringfs cancel -m "$(mnt n2)" last
	wait_for 10 heard n1 'recover DELETE last' 1
	run -0 name_events
	output_is <<<'DELETE ends DELETE last'
}

@test "jobs that are submitted or taken during an upgrade raise events in their queue" {
	check_queue_events
}

join_through_n2() {
	launch_again 4 --client --join "$(addr 2)"
	started n4
	wait_for 20 sees n3 n4 alive
}

@test "a member that joins during an upgrade raises CREATE, and the others do not" {
	watch n1 peers
	during_upgrade join_through_n2
	wait_for 10 heard n1 'peers CREATE n4' 1
	run -0 name_events
	output_is <<<'CREATE n4'
}

# Without a quorum, the new program waits before it restores the open files. Meanwhile it
# learns of the removals from n4.
remove_without_quorum() { # NAME...
	local name
	for name; do rm "$(mnt n4)/model/$name" || return; done
	for name; do wait_for 10 test ! -e "$(mnt n2)/model/$name" || return; done
	split "1 4" "2 3"
}

# This needs its own process. The test's children would inherit the files, and block in
# close(2) while the upgrade is paused.
use_values_later() { # DIR
	exec <"$1/read" >>"$1/written"
	: >opened
	read -r <resume
	cat && echo new
}

@test "open values stay usable if another node removes them during an upgrade" {
	local name user
	member 4 --client
	all_see 4
	for name in read written closed stays; do
		echo "$name" >"$(mnt n1)/model/$name"
		wait_for 10 shows n2 model "$name"
		wait_for 10 shows n4 model "$name"
	done
	watch n1 model
	mkfifo resume
	spawn bash -ec "$(declare -f use_values_later); use_values_later $(mnt n1)/model"
	user=$!
	wait_for 10 test -e opened
	during_upgrade remove_without_quorum read written closed
	heal
	for name in read written closed; do wait_for 10 heard n1 "model DELETE $name" 1; done
	run -0 name_events
	output_is <<<'DELETE closed DELETE read DELETE written'
	[ "$(ls "$(mnt n1)/model")" = stays ]
	echo >resume
	wait "$user"
	wait_for 10 grep -qx new "$(mnt n2)/model/written"
	[ "$(xargs <"$(mnt n2)/model/written")" = 'written read new' ]
}
