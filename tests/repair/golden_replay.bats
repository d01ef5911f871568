#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# States of 1.2.0, at feature level 4, whose changes are only in their logs. Each archive has
# a file `contents`, which that release has shown.

load ../helper
load ../hosts

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

unpack() { # NAME
	tar -xzf "$ROOT/tests/golden/1.2.0-$1.tgz" --no-same-owner
}

# By later rules `submit --again` uses one more token. The job's result would then not match
# its token, and the finished job would be unfinished again.
@test "a log of 1.2.0 is replayed by the rules of its feature level" {
	unpack log
	one_node --insecure
	(cd "$M" && grep -r '' keys queues/q/{keys,done} && ls keys queues/q/{keys,done}) |
		diff contents -
}

# The members find each other at their stored ports, so they need a network of their own.
start_member() { # NAME PORT
	ON="nsenter --net=/run/netns/$(host_ns 1)" BIND=127.0.0.1:$2 \
		launch_node "$1" --key-file a/state/key --preset wan
}

is_whole() { # NAME
	(cd "$1/mnt" && grep -r '' keys queues/q/{keys,done,parked} model | sort) | diff contents -
}

has_hash_of_a() { # NAME
	diff a/mnt/status/hash "$1/mnt/status/hash"
}

# c has lost power much earlier than the others.
@test "two of three crashed nodes of 1.2.0 raise the feature level and serve, and the third follows" {
	unpack three
	hosts 1
	start_member c 28312
	start_member a 28310
	for node in a c; do
		wait_for 60 is_whole $node
	done
	jq -e '.level >= 11' a/mnt/status/json
	start_member b 28311
	wait_for 60 is_whole b
	wait_for 20 has_hash_of_a b
	wait_for 20 has_hash_of_a c
}
