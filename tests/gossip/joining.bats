#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Several nodes: which nodes may join a cluster, and what the others are told.

load ../helper
load members

@test "a joiner takes over the cluster's settings, and keeps them" {
	start_node a --vnodes 64 --claims owner --max-attempts 7
	join_node b a
	for fact in vnodes max_attempts; do
		[ "$(grep "^$fact " a/mnt/status/limits)" = \
			"$(grep "^$fact " b/mnt/status/limits)" ]
	done
	[ "$(jq -r .limits.claims b/mnt/status/json)" = owner ]
	stop_node b
	start_node b
	grep -qx 'vnodes 64' b/mnt/status/limits
	join_node c a --vnodes 64 --claims owner
}

@test "a member that does not know the settings yet refuses nobody because of them" {
	start_node a --vnodes 64
	join_node b a
	wait_for 10 grep -qx 'voters 2' a/mnt/status/quorum
	at=$(address a)
	stop_node b
	kill -KILL "$(herald_of a)" # else it sends its obituary to b for ten seconds
	kill_node a
	detach "$PWD/a/mnt"
	# Without b there is no majority, and a learns nothing from its log.
	launch_node a --bind "$at"
	mkdir -p c/state
	cp a/state/key c/state/
	launch_node c --join "$at" --vnodes 64
	sleep 1 # time enough to refuse c
	start_node b
	started a
	started c
}

@test "other settings than the cluster's are refused, both values named" {
	start_node a --vnodes 64 --handover-timeout 7
	mkdir -p b/state
	cp a/state/key b/state/
	refuses 78 b --join "$(address a)" --vnodes 128
	says "--vnodes 128 was given"
	says "--vnodes 64"
	refuses 78 b --join "$(address a)" --claims owner
	says "--claims any"
	says "--claims owner"
	refuses 78 b --join "$(address a)" --handover-timeout never
	says "--handover-timeout 7"
	peers_are a "a self"
	join_node b a # the same state: the refusals have left nothing in it
}

@test "the name of a living member is refused" {
	start_node a
	mkdir -p b/state
	cp a/state/key b/state/
	refuses 78 b --name a --join "$(address a)"
	says "the name a is taken by the member at $(address a)"
	says "--name"
	join_node b a
}

# bats test_tags=timed
@test "if nobody answers, the mount keeps trying for a while, then fails and names the address" {
	mkdir -p b/state b/mnt
	ringfs keygen b/state/key
	before=$SECONDS
	refuses 75 b --join 127.0.0.1:1 --join 127.0.0.1:2
	((SECONDS - before >= 9))
	says "'127.0.0.1:1' or '127.0.0.1:2'"
	# When the daemon runs in the background, the command waits.
	run -75 ringfs mount --state b/state --bind 127.0.0.1:0 \
		--join 127.0.0.1:1 b/mnt
	says "no member of a cluster answered"
	# It has no cluster so far, and must not begin one by accident.
	refuses 78 b
	says "has joined no cluster yet"
	start_node b --new
}

@test "a joining node can be stopped while nobody answers" {
	mkdir -p b/state
	ringfs keygen b/state/key
	launch_node b --join 127.0.0.1:1
	wait_for 10 grep -q 'does not answer' "$(log_of b)"
	stop_node b
}

@test "a node that has begun its own cluster by mistake is told so when it joins" {
	start_node a
	start_node b # --join was forgotten
	stop_node b
	start_node b --join 127.0.0.1:1 # nobody answers there
	stop_node b
	refuses 78 b --join "$(address a)" --key-file a/state/key
	says "belongs to another cluster than this node's state"
	refuses 75 b --join "$(address a)" # nor with its own key
	says "have different secret keys"
	says "to join this one, start with an empty --state"
	rm -r b/state
	join_node b a
	wait_for 10 peers_are a "a b self"
	stop_node b
	start_node b --join "$(address a)"
}

@test "so it is if it has the name of a member" {
	start_node a
	start_node b --name a # --join was forgotten
	stop_node b
	refuses 78 b --name a --join "$(address a)" --key-file a/state/key
	says "belongs to another cluster than this node's state"
}

@test "a first start that never served forbids nothing to the next" {
	start_node a
	refuses 75 b --bind "$(address a)"
	says "in use by another program"
	join_node b a
	wait_for 10 peers_are a "a b self"
	refuses 75 c --bind "$(address a)"
	start_node c # it may also begin its own
	peers_are c "c self"
	stop_node c
	refuses 78 c --join "$(address a)" --key-file a/state/key
}

@test "nor does one that could not mount" {
	need root setpriv
	cannot_mount() { # ID
		mkdir -p "$1/mnt"
		run -77 setpriv --bounding-set=-sys_admin "$RINGFS_BIN" mount \
			--state "$1/state" --bind 127.0.0.1:0 --claims owner \
			"$1/mnt"
	}
	start_node a
	cannot_mount b
	join_node b a
	wait_for 10 peers_are a "a b self"
	cannot_mount c
	start_node c --claims any
}

@test "a node of another cluster stays out, and both go on" {
	start_node a
	start_node x
	run -75 ringfs join --timeout 2 -m x/mnt "$(address a)"
	says "no member of this cluster has answered"
	peers_are a "a self"
	peers_are x "self x"
}
