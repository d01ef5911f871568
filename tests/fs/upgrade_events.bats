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

@test "a watch in ctl reports a removal once, whether it happens before or during an upgrade" {
	local queue fd readers=()
	for queue in before during; do
		ringfs queue -m "$(mnt n1)" $queue attempts=1
		exec {fd}<>"$(mnt n1)/queues/$queue/ctl"
		echo watch >&$fd
		cat <&$fd >$queue 3>&- &
		readers+=($!)
		exec {fd}<&-
		wait_for 10 grep -q ^counts $queue
	done
	ringfs queue -m "$(mnt n1)" --remove before
	wait_for 10 grep -qx removed before
	wait_for 10 test -d "$(mnt n2)/queues/during"
	during_upgrade ringfs queue -m "$(mnt n2)" --remove during
	wait_for 10 grep -qx removed during
	stop_node n1
	wait "${readers[@]}" || true
	[ "$(grep -cx removed before during | xargs)" = 'before:1 during:1' ]
}

@test "jobs that are submitted or taken during an upgrade raise events in their queue" {
	check_queue_events
}

@test "values that change during an upgrade raise events" {
	check_value_events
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
remove_without_quorum() { # PATH...
	split "1 4" "2 3"
	(cd "$(mnt n4)" && rm "$@")
}

# This needs its own process. The test's children would inherit the files, and block in
# close(2) while the upgrade is paused.
use_values_later() { # DIR
	exec <"$1/read" >"$1/written"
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
		wait_for 10 shows n4 model "$name"
	done
	watch n1 model
	mkfifo resume
	spawn bash -ec "$(declare -f use_values_later); use_values_later $(mnt n1)/model"
	user=$!
	wait_for 10 test -e opened
	during_upgrade remove_without_quorum model/{read,written,closed}
	heal
	for name in read written closed; do wait_for 10 heard n1 "model DELETE $name" 1; done
	run -0 name_events
	output_is <<<'DELETE closed DELETE read DELETE written'
	[ "$(ls "$(mnt n1)/model")" = stays ]
	echo >resume
	wait "$user"
	wait_for 10 grep -qx new "$(mnt n2)/model/written"
	[ "$(xargs <"$(mnt n2)/model/written")" = 'read new' ]
}

@test "topics that are removed during an upgrade raise DELETE, and open logs stay readable" {
	local name reader writer
	member 4 --client
	all_see 4
	for name in before during closed stays; do
		echo "$name" >"$(mnt n1)/events/$name"
		wait_for 10 grep -qx "$name" "$(mnt n4)/events/$name"
	done
	mkfifo resume
	spawn sh -ec 'exec 4<"$0/before" 5<"$0/during" 6<"$0/during" 7<"$0/stays"
		: >opened; read -r _ <resume; cat <&4; cat <&5; cat <&6; cat <&7' "$(mnt n1)/events" >lines
	reader=$!
	wait_for 10 test -e opened
	watch n1 events
	rm "$(mnt n4)/events/before"
	wait_for 10 heard n1 'events DELETE before$' 1
	# A later event makes the new program fetch the removals at once.
	spawn sh -c 'until [ -e upgraded ]; do echo >"$0"; sleep 0.1; done' "$(mnt n4)/events/busy"
	writer=$!
	during_upgrade remove_without_quorum events/{during,closed}
	: >upgraded
	wait "$writer"
	heal
	for name in during closed; do wait_for 10 heard n1 "events DELETE $name\$" 1; done
	echo more >"$(mnt n1)/events/stays"
	echo >resume
	wait "$reader"
	[ "$(xargs <lines)" = 'before during during stays more' ]
	[ ! -e "$(mnt n1)/events/during" ]
	heard n1 'events DELETE stays' 0
}
