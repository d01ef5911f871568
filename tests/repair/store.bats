# SPDX-License-Identifier: MIT
# A damaged store. Nothing that ringfs does or advises may lose the only good copy.
load ../helper
load ../hosts
load ../cluster
load advice

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	MEMBER_ARGS=(--op-timeout 30s) # A busy machine replicates large notes slowly.
}

submit_large() { # PREFIX N: N times 900 kB; a snapshot is due after 2 MiB
	local i
	head -c 60000 /dev/zero >large
	for ((i = 1; i <= $2; i++)); do
		insist ringfs submit -Q "$1" --ignore-existing --note-file large "$1$i-"{1..15}
	done
}

submit_round() { # ID ROUND
	RINGFS=$(mnt "$1") submit_large "k$2" 1
}

submit_precious() {
	echo MARKER >note
	insist ringfs submit -Q q --note-file note precious
}

damage_precious() { # ID: its record in the store
	local file at
	wait_for 20 grep -rq MARKER "$1/state/store"
	grep -raboH MARKER "$1/state/store" >places
	while IFS=: read -r file at _; do flip "$file" "$at"; done <places
}

has_precious() { # ID
	[ "$(<"$1/mnt/queues/q/keys/precious")" = MARKER ]
}

@test "an upgrade over a damaged record is refused, and repair rebuilds it from the log" {
	local command
	one_node
	submit_precious
	submit_large k 4
	wait_for 20 grep -rq MARKER a/state/store
	ringfs upgrade
	damage_precious a
	run -1 ringfs upgrade
	[[ $output == *'damaged: record'*'ringfs backup --stale FILE'* ]]
	command=$(advice)
	run ringfs status
	[[ $output == degraded*'its store is damaged'* ]]
	ringfs backup --stale backup
	stop_node a
	run -0 eval "ringfs $command"
	[[ $output == *'safe: yes: the log is sound'* ]]
	one_node
	has_precious a
	wait_for 20 is_ok a
}

@test "status reports a damaged or missing log that an upgrade has found, until it is sound" {
	one_node
	submit_precious
	flip "$(segment a)" 4200
	run -1 ringfs upgrade
	wait_for 20 has_condition a member_stalled
	run ringfs status
	[[ $output == degraded*'its log or its store is damaged'*'backup --stale'* ]]
	flip "$(segment a)" 4200
	chmod o+w a/state # the upgrade is refused, so the same daemon goes on
	run -1 ringfs upgrade
	wait_for 20 is_ok a
	chmod o-w a/state
	rm -r a/state/wal
	run -1 ringfs upgrade
	wait_for 20 has_condition a member_stalled
	crash_node a
	run -78 ringfs recover-quorum --state a/state
	[ "$(advice)" = 'repair --state a/state' ]
}

@test "an upgrade is refused if a start would refuse the directory" {
	one_node
	chmod o+w a/state
	run -1 ringfs upgrade
	[[ $output == *'chmod o-w'* ]]
	chmod o-w a/state
	ringfs upgrade
}

@test "a single node that cannot write its damaged store advises a backup, which has its keys" {
	one_node
	submit_precious
	submit_large old 7
	wait_for 20 grep -rq old5-1 a/state/store
	stop_node a
	one_node
	dd if=/dev/zero of=a/state/store/keys.db bs=16k seek=5 count=200 conv=notrunc status=none
	ringfs queue --remove --force old
	for i in {1..8}; do ringfs submit -Q new --note-file large "$i-"{1..15} || break; done
	wait_for 20 has_condition a not_writable
	run ringfs status
	[[ $output == *'it is damaged'*'ringfs backup --stale FILE'* ]]
	ringfs backup --stale backup
	crash_node a
	ringfs repair --state a/state --force
	one_node --restore backup
	has_precious a
}

@test "a leader that cannot read its store lets another voter send it, and is named" {
	local id
	cluster 3
	RINGFS=$(mnt n1) submit_precious
	stop_node n3
	id=$(leader n1)
	trim_log "$id" submit_round
	damage_precious "$id"
	back 3
	has_precious n3
	wait_for 20 grep '^stalled ' "n3/mnt/peers/$id"
	can_claim "$id" later
	stop_node "$id"
	can_claim n3 latest
	follow 0 "${id#n}" "repair --state $(state_dir "$id")"
	back "${id#n}"
	wait_for 20 is_ok n3
}

@test "a member that has lost its log sets its store aside, unless that is empty" {
	cluster 3
	stop_node n3
	rm -r n3/state/wal n3/state/flushed-*
	back 3
	[ ! -e n3/state/damaged-1 ]
	RINGFS=$(mnt n1) submit_precious
	RINGFS=$(mnt n1) submit_large k 4
	wait_for 20 grep -rq MARKER n3/state/store
	stop_node n3
	rm -r n3/state/wal n3/state/flushed-*
	back 3
	grep -rq MARKER n3/state/damaged-1/store
	has_precious n3
}

@test "repair does not give up the only sound store" {
	local id
	cluster 3
	for id in n2 n3; do
		: >$id/state/store/keys.db
		run -1 ringfs upgrade -m $id/mnt
	done
	wait_for 20 grep '^stalled ' n2/mnt/peers/n3
	wait_for 20 grep '^stalled ' n3/mnt/peers/n2
	stop_node n1
	follow 1 1 "repair --state n1/state"
	[[ $output == *'safe: no'*'(0 of 3 voters)'* ]]
}
