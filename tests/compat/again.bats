#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Features of level 4, such as --again, while a node still runs release 1.1.0.
# shellcheck disable=SC2016 # the commands' own variables

RELEASE=1.1.0

load ../helper
load ../hosts
load ../cluster
load compat

at() { # ID VERB ARG...
	RINGFS=$(mnt "$1") ringfs "${@:2}"
}

@test "submit --again is refused, and changes nothing, until the last node is upgraded" {
	cluster_of "$OLD" "$NEW"
	insist at n2 submit -Q q --note old k
	wait_for 10 test -e "$(mnt n1)/queues/q/keys/k"
	for id in n1 n2; do
		run -78 at $id submit -Q q --again --note new k
		[[ $output == *upgrade* ]]
		run -78 at $id submit --again --note new top
	done
	run -78 at n2 queue q again=1
	[ "$(cat "$(mnt n2)/queues/q/keys/k")" = old ]
	hides n2 keys top

	upgrade_to n1 "$NEW"
	wait_for 20 has_level n1 "$NEW_LEVEL"
	insist at n1 submit -Q q --again --note new k
	[ "$(cat "$(mnt n1)/queues/q/keys/k")" = new ]
	wait_for 10 agree n1 n2
}

@test "with a daemon of 1.1.0, map detects a changed file, and supports --fresh" {
	alone "$OLD"
	local RINGFS_BIN=$NEW
	echo 1 >file
	[ "$(ringfs map cat <<<file)" = 1 ]
	echo 2 >file
	[ "$(ringfs map cat <<<file)" = 2 ]
	[ "$(ringfs map --fresh cat <<<file 2>&1)" = 2 ]
}

@test "while a node runs 1.1.0, a key's group is refused instead of silently dropped" {
	local id RINGFS_BIN
	cluster_of "$OLD" "$NEW"
	RINGFS_BIN=$NEW
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT ringfs queue -m "$(mnt n2)" q limit=1
	for id in n1 n2; do
		run -78 ringfs submit -m "$(mnt $id)" -Q q --group a k
		[[ $output == *'ringfs 1.2'* || $output == *'feature level'* ]]
		run -78 ringfs submit -m "$(mnt $id)" -Q q --jsonl - <<<'{"key": "k", "group": "a"}'
		run -78 ringfs queue -m "$(mnt $id)" q group_limit=1
		[ -z "$(ls "$(mnt $id)/queues/q/keys")" ]
	done
	upgrade_to n1 "$NEW"
	wait_for 20 has_level n1 "$NEW_LEVEL"
	ringfs submit -m "$(mnt n1)" -Q q --group a k
}

@test "a node of 1.1.0 can read the values and events that a user in the mount's group writes on a newer node" {
	need root setpriv
	chmod a+x "$BATS_RUN_TMPDIR"
	hosts 2
	install_on n1 "$OLD"
	install_on n2 "$NEW"
	as n1 member 1
	as n2 member 2 --group 23456
	all_see 2
	wait_for 20 voters n2 2
	setpriv --reuid 12346 --regid 23456 --clear-groups sh -ec \
		'cd "$1"; echo value >model/v; echo event >events/t; touch leaders/e' \
		_ "$(mnt n2)"
	wait_for 20 grep -qx value "$(mnt n1)/model/v"
	wait_for 20 grep -qx event "$(mnt n1)/events/t"
	wait_for 10 agree n1 n2
}
