#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# States of the feature levels 1 to 3, which lack much of what golden.bats compares. Each
# has a store, and later entries in its log. NAME.contents is the output of contents() with
# the program that wrote the state.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper

local_setup() {
	need fuse getfattr jq
	cd "$BATS_TEST_TMPDIR" || return
}

# Print all that users have stored, but not what a restart changes.
contents() (
	local names='id|item|attempts|error|claimed|ttl'
	shopt -s nullglob
	cd "$M" || exit
	{
		grep -r '' keys/{held,offered} parked 'done' model events queues/*/{keys,done}
		grep -E '^(memory_mib|vnodes|keep_s) ' status/limits
		{
			getfattr -m "ring\.($names)$" -d keys/held {parked,done,leaders}/*
			for queue in queues/*; do
				getfattr -m "ring\.($names|state|priority|at|limit|keep)$" -e text \
					-d "$queue" "$queue"/{keys,done}/*
				getfattr -n user.ring.history -e text "$queue/keys/bad"
			done
		} | awk '/^# file/ { file = $3; next } NF { print file, $0 }'
	} | sort
)

state_opens() { # NAME
	local golden=$ROOT/tests/golden/$1 level
	level=$(sed -n 's/^#define RING_LEVEL\s\+//p' "$ROOT/ring/settings/settings.h")
	mkdir a
	tar -xzf "$golden-state.tgz" --no-same-owner -C a
	one_node --insecure
	contents | diff "$golden.contents" -
	wait_for 20 jq -e ".level >= $level" "$M/status/json"
	crash_node a
	one_node --insecure
	contents | diff "$golden.contents" -
}

@test "a state of 1.0.0 opens with all its contents" {
	state_opens 1.0.0
}

@test "a state of feature level 2 opens with all its contents" {
	state_opens level-2
}

@test "a state of 1.1.0 opens with all its contents, and its queues work" {
	state_opens 1.1.0
	for q in stored logged; do
		[ "$(ringfs output -Q $q good)" = "output of good" ]
		run -1 ringfs wait -Q $q bad
		ringfs retry -Q $q bad
		ringfs work -Q $q --once -- sh -c 'echo "$0:$(cat)" >>"$RINGFS_QUEUE"'
		[ "$(sort $q | xargs)" = "a/path: bad:text blocked:" ]
	done
}
