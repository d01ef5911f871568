#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Groups as users meet them, on one node. The simulator and
# tests/unit/machine/groups_test.c have the rules.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

groups_node() { # POLICY...
	need getfattr setfattr jq
	batch_node
	retry_on EPROTONOSUPPORT,EROFS ringfs queue q group_limit=1 "$@"
	Q=$M/queues/q
}

waits_for() { # KEY
	ringfs show -Q q "$1" | sed -n 's/^waits_for //p'
}

@test "a key that only its group holds back does not count as startable" {
	groups_node
	ringfs submit -Q q --group g first second
	wait_for 10 jq -e '.queues[0].startable_s > 0' "$M/status/json"
	mv "$Q/recover/first" "$Q/owned/"
	wait_for 10 jq -e '.queues[0] | .oldest_s > 0 and .startable_s == 0' "$M/status/json"
	ringfs submit -Q q free
	wait_for 10 grep '^ringfs_queue_startable_seconds{queue="q"} [1-9]' "$M/status/metrics.prom"
}

@test "--group, a JSON member or an attribute sets a key's group, and groups take turns" {
	groups_node
	ringfs submit -Q q --group 'big one' a1 a2 a3
	ringfs submit -Q q --group x --jsonl - <<-'EOT'
		{"key": "b1", "group": 7}
		{"key": "x1"}
		{"key": "none", "group": ""}
	EOT
	{
		setfattr -n user.ring.group -v 7 /dev/fd/5
		echo note >&5
	} 5>"$Q/submit/b2"
	wait_for 10 grep -qx 7 "$Q/status/waiting"
	[ "$(ringfs list -Q q --group 7 | xargs)" = "b1 b2" ]
	[ "$(ringfs list -Q q --group '')" = none ]
	[ "$(ringfs list -Q q --json --match a1 | jq -r .group)" = 'big one' ]
	[ "$(ringfs show -Q q --json b1 | jq .group)" = '"7"' ]
	[ "$(cd "$Q/recover" && echo *)" = "a1 b1 none x1" ]
	run -0 ringfs top -n 1
	grep -A2 'LARGEST GROUPS' <<<"$output" | xargs -d '\n' |
		grep -E 'GROUPS +3 +0 +q +.?big one.? +2 +0 +q +7$'
	run -1 grep 'big one' "$M/status/metrics.prom"

	setfattr -x user.ring.group "$Q/keys/x1"
	RINGFS_GROUP=stale run -0 ringfs work -Q q -j1 --once -- sh -c 'echo "$0:$RINGFS_GROUP"'
	printf '%s\n' 'a1:big one' b1:7 x1: 'a2:big one' b2:7 none: 'a3:big one' | output_is
	[ "$(ringfs list -Q q --state 'done' --group 7 | sort | xargs)" = "b1 b2" ]
}

@test "show reports why a group delays a key, and a take by name cannot bypass the group" {
	groups_node backoff=1h
	ringfs submit -Q q --group a a1 a2 a3
	exec 5<>"$Q/next"
	[ "$(waits_for a2)" = "its group, which is at the group_limit of 1" ]
	[ "$(waits_for a3)" = "its turn in its group, whose next key is 'a2'" ]
	run ! flock -n "$Q/recover/a2" true
	run ! setfattr -n user.ring.group -v b "$Q/keys/a1"
	[ -z "$(ls "$Q/recover")" ]
	ringfs cancel -Q q a2
	mv "$Q/owned/a1" "$Q/done/"
	exec 5>&-

	ringfs queue q group_rate=1/h
	ringfs submit -Q q --group a a4
	spawn "$RINGFS_BIN" work -Q q -- sh -c '[ $0 != a3 ]'
	local worker=$!
	wait_for 20 grep -qx 1 "$Q/status/delayed"
	[ "$(waits_for a4)" = "its turn in its group, whose next key is 'a3'" ]
	[ "$(ringfs list -Q q --match 'a[34]' | xargs)" = "a3 a4" ]
	ringfs cancel -Q q a3
	[ "$(waits_for a4)" = "its group, which is at the group_rate of 1/h" ]
	ringfs queue q group_rate=none
	ringfs wait -Q q a4
	kill $worker
	wait $worker || true
}

@test "a bad group gets a clear error, and nothing is submitted" {
	local long
	groups_node
	printf -v long '%0255d' 0
	run -64 ringfs submit -Q q --group "${long}0" k
	[[ $output == *'must be at most 255 bytes'* ]]
	run -64 ringfs submit -Q q --group $'a\n' k
	[[ $output == *'must have no newline'* ]]
	run -64 ringfs submit -Q q --group '' k
	[[ $output == *'must not be empty'* ]]
	run -64 ringfs submit --group a k
	[[ $output == *'--group needs a queue'* ]]
	run -64 ringfs submit -Q q --jsonl - <<<$'{"key": 1}\n{"key": 2, "group": "a\\nb"}'
	[[ $output == *'line 2: "group": must have no newline'* ]]
	run ! bash -c 'exec 5>"$0/submit/k"
		setfattr -n user.ring.group -v "$1" /dev/fd/5; echo note >&5' "$Q" "${long}0"
	[ -z "$(ls "$Q/keys")" ]
	ringfs submit -Q q --group "$long" k
	[ "$(getfattr --only-values -n user.ring.group "$Q/keys/k")" = "$long" ]
	run -1 ringfs queue q spread=even
	[[ $output == *'spread=even cannot have a group_limit'* ]]
}

@test "groups and their rates last through an upgrade, a restart and a backup" {
	groups_node group_rate=1/h
	ringfs submit -Q q --group a a1 a2
	{ mv "$Q/owned/a1" "$Q/done/"; } 5<>"$Q/next"
	{
		setfattr -n user.ring.group -v a /dev/fd/5
		ringfs upgrade 5>&-
		echo note >&5
	} 5>"$Q/submit/a3"
	wait_for 10 grep -qx 2 "$Q/status/waiting"
	ringfs submit -Q q --group b b1
	ringfs backup "$BATS_TEST_TMPDIR/saved"
	is_as_before() {
		[ "$(ls "$Q/recover")" = b1 ] &&
			[ "$(ringfs list -Q q --group a | xargs)" = "a2 a3" ]
	}
	is_as_before
	stop_node a
	start_node a
	wait_for 20 is_as_before
	stop_node a
	rm -r "$BATS_TEST_TMPDIR/a/state"
	start_node a --restore "$BATS_TEST_TMPDIR/saved"
	wait_for 20 is_as_before
}

@test "a key that is submitted again while it runs is not overtaken in its group" {
	groups_node again=1
	ringfs submit -Q q --group ann --note 1 update
	mv "$Q/recover/update" "$Q/owned/"
	ringfs submit -Q q --group ann --note 2 update
	ringfs submit -Q q --group ann --note 3 delete
	rm "$Q/owned/update"
	run -0 ringfs work -Q q --once -- sh -c 'echo "$0:$(cat)"'
	printf '%s\n' update:2 delete:3 | output_is
}
