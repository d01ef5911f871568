#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# States and backups that releases 1.2.0 and 1.3.0 wrote at feature levels 4 and 5.
#
# The queues "stored" and "logged" have the same keys. The first is in the store, and
# the second only in the log. RELEASE.contents is that release's output of contents().
# shellcheck disable=SC2016 # the commands' own variables

load ../helper

GOLDEN=$ROOT/tests/golden

local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
}

# Print one line for each note, and for each attribute that a restart does not change.
contents() ( # RELEASE
	local keys='id|item|state|attempts|error|priority|at|after|group|submitter|stderr'
	local queues='limit|keep|backoff|again|private|patience|group_.*'
	[ "$1" = 1.2.0 ] || keys+='|result|cause'
	shopt -s nullglob
	cd "$M" || exit
	{
		grep -r '' queues/*/{keys,done} keys model events
		getfattr -m "ring\.($keys|$queues|ttl)$" -e text -d queues/* \
			queues/*/{keys,done}/* keys/* leaders/* |
			awk '/^# file/ { file = $3; next } NF { print file, $0 }'
		[ "$1" = 1.2.0 ] || {
			getfattr --only-values -n user.ring queues/cp-*/done/*
			getfattr --only-values -n user.ring.activity queues/cp-*
		} | grep '^fingerprint '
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

state_opens() { # RELEASE
	mkdir a
	tar -xzf "$GOLDEN/$1-state.tgz" --no-same-owner -C a
	one_node --insecure
	contents "$1" | diff "$GOLDEN/$1.contents" -
	crash_node a
	one_node --insecure
	contents "$1" | diff "$GOLDEN/$1.contents" -
	queues_work
}

backup_opens() { # RELEASE
	one_node --restore "$GOLDEN/$1.backup"
	contents "$1" | diff "$GOLDEN/$1.contents" -
	queues_work
}

@test "a state of 1.2.0 opens with all its contents, and its queues work" {
	state_opens 1.2.0
}

@test "a backup of 1.2.0 is restored with all its contents, and its queues work" {
	backup_opens 1.2.0
}

@test "a state of 1.3.0 opens with all its contents, and its queues work" {
	state_opens 1.3.0
	ringfs output -Q stored-map large | cmp - <(yes | head -c 4000000)
}

@test "a backup of 1.3.0 is restored with all its contents, and its queues work" {
	backup_opens 1.3.0
}
