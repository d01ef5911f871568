#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# This program beside an earlier release: its queues, states, commands and nodes.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../hosts
load ../cluster
load compat

# Leave keys in every state, by COMMAND, in queues whose names begin with PREFIX.
use_queues() { # COMMAND PREFIX
	local RINGFS_BIN=$1 q=$2-jobs
	ringfs queue "$q" limit=9 keep=3d backoff=1ms attempts=2
	ringfs submit -Q "$q" --note text --priority 3 good bad a/path
	ringfs submit -Q "$q" --after good second
	ringfs submit -Q "$q" --after bad blocked
	ringfs submit -Q "$q" --at +1d later
	run -1 ringfs work -Q "$q" --once --output -- sh -c 'echo "out $0"; [ $0 != bad ]'
	ringfs wait -Q "$q" good second
	run -1 ringfs wait -Q "$q" bad
	ringfs retry -Q "$q" good
	ringfs cancel -Q "$q" good
	[ "$(ringfs output -Q "$q" second)" = "out second" ]
	run -0 --separate-stderr ringfs map -k -- echo "$2" <<<$'a\nb'
	output_is <<<"$2 a"$'\n'"$2 b"
	use_groups "$2-groups"
}

# Groups, and a key that is submitted again while it runs.
use_groups() { # QUEUE
	ringfs queue "$1" group_limit=1
	ringfs submit -Q "$1" --group g --note 1 update
	ringfs work -Q "$1" --once -- sh -ec 'if [ "$(cat)" = 1 ]; then
		"$RINGFS_BIN" submit --group g --again --note 2 update
		"$RINGFS_BIN" submit --group g delete
	fi'
	ringfs wait -Q "$1" update delete
	[ "$(<"$RINGFS/queues/$1/done/update")" = 2 ]
	ringfs submit -Q "$1" --group g --again --note 3 update
}

contents() {
	(
		cd "$M" || exit
		grep -r '' queues/*/{keys,done} 'done' | sort
		getfattr -m 'ring\.(id|item|state|attempts|error|priority|at|limit|keep)$' \
			-e text -d queues/* queues/*/{keys,done}/* done/* 2>/dev/null || true
		getfattr -n user.ring.history -e text queues/*/{keys,done}/* 2>/dev/null || true
	)
}

# bats test_tags=compat-short
@test "a state and a backup of the old release open with all their contents" {
	need getfattr
	alone "$OLD"
	use_queues "$OLD" stored
	"$OLD" once --every 366d stored -- true
	fill_store n1
	use_queues "$OLD" logged
	contents >before
	grep -q 'history.*failed' before
	"$OLD" backup saved
	stop_node n1

	alone "$NEW"
	wait_for 20 has_level n1 "$NEW_LEVEL"
	contents | diff before -
	crash_node n1
	alone "$NEW"
	contents | diff before -
	ringfs once --every 366d stored -- false
	stop_node n1

	rm -r n1/state
	alone "$NEW" --restore saved
	diff <(grep -v history before) <(contents | grep -v history)
}

# bats test_tags=compat-short
@test "the old client works with the current daemon" {
	alone "$NEW"
	use_queues "$OLD" old
}

# bats test_tags=compat-short
@test "a rolling upgrade keeps a batch running, and the replicas equal" {
	local id batch
	cluster_of "$OLD" "$OLD" "$OLD"
	mkfifo gate
	spawn "$OLD" map -m "$(mnt n1)" -Q q -j1 -k -a <(seq 3) -- \
		sh -c 'echo $0 >>ran; [ $0 != 2 ] || read -r _ <>gate; echo $0' >result
	batch=$!
	wait_for 20 grep -qx 2 ran

	upgrade_to n1 "$NEW"
	upgrade_to n2 "$NEW"
	! level_rises || wait_for 10 waits_for n1 n3
	RINGFS=$(mnt n2) use_queues "$NEW" new
	RINGFS=$(mnt n3) use_queues "$OLD" old
	wait_for 10 agree n1 n2 n3
	upgrade_to n3 "$NEW"
	for id in n1 n2 n3; do wait_for 20 has_level $id "$NEW_LEVEL"; done
	wait_for 10 agree n1 n2 n3

	echo >gate
	wait_for 30 gone $batch
	wait $batch
	[ "$(xargs <result), $(xargs <ran)" = "1 2 3, 1 2 3" ]
}

# bats test_tags=compat-short
@test "in a mixed cluster, edits, resubmissions and discards leave the replicas equal" {
	local q
	cluster_of "$OLD" "$NEW"
	export RINGFS=$BATS_TEST_TMPDIR/n2/mnt
	q=$RINGFS/queues/q
	insist ringfs submit -Q q --note old parked discarded
	ringfs cancel -Q q parked
	cp <(echo new) "$q/parked/parked"
	[ "$(<"$q/parked/parked")" = new ]
	rm "$q/keys/discarded"
	{ echo one && echo two; } >"$q/submit/discarded"
	ringfs retry -Q q parked
	run -1 ringfs work -Q q --once --attempts 1 --timeout 1ms -- sleep 300
	"$OLD" claim -m "$(mnt n1)" held
	wait_for 10 test -e "$RINGFS/keys/held"
	ringfs finish --force held
	wait_for 10 agree n1 n2
	has_level n2 "$OLD_LEVEL"
}
