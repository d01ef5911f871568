#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The policy `max_age` and the condition keys_overdue. When the age of a key begins is
# tested in virtual time, in tests/unit/machine/policy_test.c.
load ../helper

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

reports() { # TEXT: the details of the condition, without the ages
	jq -r '.conditions[] | select(.name == "keys_overdue").details' "$M/status/json" |
		sed 's/ has been unfinished for [^;]*//g' | tee details
	[ "$(<details)" = "$1" ]
}

@test "the oldest overdue key of each queue is named, until it is finished" {
	one_node
	touch "$M/keys/first" "$M/keys/second"
	ringfs queue q max_age=1s backoff=1h
	touch "$M/queues/q/keys/failed"
	mv "$M/queues/q/owned/failed" "$M/queues/q/recover/"
	wait_for 20 reports "'failed' in q"
	ringfs queue / max_age=1s
	wait_for 20 reports "'first' at the top level; 'failed' in q"
	run -1 ringfs status --check
	[[ $output == *keys_overdue* ]]
	stop_node a
	one_node
	rm "$M/keys/first"
	wait_for 20 reports "'second' at the top level; 'failed' in q"
	rm "$M/keys/second"
	ringfs queue q max_age=none
	wait_for 20 ringfs status --check
}

@test "an overdue key that has an item is shown by its item" {
	one_node
	ringfs queue q max_age=1s
	ringfs submit -Q q '/scans/March 1.tif'
	wait_for 20 reports "'/scans/March 1.tif' in q"
}

@test "a key that the check names can be pasted into a command" {
	one_node
	ringfs queue / max_age=1s
	named() { grep -oP '\]; \K[^|]*(?= at the top level)' <(ringfs status --check) >named; }
	for key in 'a|b' $'it\'s\t1\\n%7C\xff'; do
		touch "$M/keys/$key"
		wait_for 20 named
		eval "ringfs finish --force $(<named)"
		wait_for 20 ringfs status --check
	done
}

@test "top and the queue's row on the page show that a key is overdue" {
	one_node
	mkdir "$M/queues/q"
	touch "$M/keys/k" "$M/queues/q/keys/k"
	run -0 ringfs top
	[[ $output != *warnings* ]]
	ringfs queue / max_age=1s
	wait_for 20 grep 'top level.*<b class=bad>working, overdue<' "$M/status/index.html"
	grep '<b class=good>working<' "$M/status/index.html"
	run -0 ringfs top
	[[ $output == *'the cluster is ok'*'but it has warnings'* ]]
}

@test "young, parked, paused, delayed and blocked keys and shards are not overdue" {
	one_node
	ringfs queue young max_age=1h
	ringfs queue paused max_age=1s paused=1
	ringfs queue shards max_age=1s spread=even
	ringfs queue q max_age=1s
	for queue in young paused shards q; do ringfs submit -Q "$queue" k; done
	mv "$M/queues/q/recover/k" "$M/queues/q/parked/"
	ringfs submit -Q q --at +1d tomorrow
	ringfs submit -Q q --after tomorrow blocked
	ringfs submit -Q q newest
	wait_for 20 reports "'newest' in q"
}

@test "one overdue key is found among many others, behind a removed queue" {
	one_node
	mkdir "$M/queues/removed"
	seq 3000 | xargs "$RINGFS_BIN" submit -Q q --at +1d
	ringfs submit -Q q needle
	seq 3001 6000 | xargs "$RINGFS_BIN" submit -Q q --at +1d
	rmdir "$M/queues/removed"
	ringfs queue / max_age=1s
	ringfs queue q max_age=1s
	wait_for 20 reports "'needle' in q"
}

@test "a shared mount does not name the key of a private queue" {
	need root
	one_node --allow-other
	ringfs queue q private=1 max_age=1s
	ringfs submit -Q q secret
	wait_for 20 reports 'a key in q'
}
