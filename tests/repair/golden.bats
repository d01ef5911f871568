#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A state and a backup that release 1.2.0 wrote at feature level 4.
#
# The queues "stored" and "logged" have the same keys. The first is in the store, and
# the second only in the log. 1.2.0.contents is the output of contents() with 1.2.0.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper

GOLDEN=$ROOT/tests/golden/1.2.0

local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
}

# Print one line for each note, and for each attribute that a restart does not change.
contents() (
	local keys='id|item|state|attempts|error|priority|at|after|group|submitter|stderr'
	local queues='limit|keep|backoff|again|private|patience|group_.*'
	cd "$M" || exit
	{
		grep -r '' queues/*/{keys,done} keys model events
		getfattr -m "ring\.($keys|$queues|ttl)$" -e text -d queues/* \
			queues/*/{keys,done}/* keys/* leaders/* |
			awk '/^# file/ { file = $3; next } NF { print file, $0 }'
	} | sort
)

queues_work() {
	local q
	for q in stored logged; do
		[ "$(ringfs output -Q $q good)" = "output of good" ]
		ringfs wait -Q $q good
		run -1 ringfs wait -Q $q bad
		run -1 ringfs wait -Q $q cancelled
		ringfs retry -Q $q bad
		ringfs work -Q $q --once -- sh -c 'echo "$0:$(cat)" >>"$RINGFS_QUEUE"'
		[ "$(sort $q | xargs)" = "a/path: bad:text blocked: first:new second:old" ]
		[ "$(grep -E '^(first|second)' $q | xargs)" = "first:new second:old" ]
	done
}

@test "a state of 1.2.0 opens with all its contents, and its queues work" {
	mkdir a
	tar -xzf "$GOLDEN-state.tgz" --no-same-owner -C a
	one_node --insecure
	contents | diff "$GOLDEN.contents" -
	crash_node a
	one_node --insecure
	contents | diff "$GOLDEN.contents" -
	queues_work
}

@test "a backup of 1.2.0 is restored with all its contents, and its queues work" {
	one_node --restore "$GOLDEN.backup"
	contents | diff "$GOLDEN.contents" -
	queues_work
}
