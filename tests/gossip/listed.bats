#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Members with new and join watch the listed addresses (I15).

load ../helper
load members
load bootstrap

# Of a cluster with the listed nodes 1 to 3, only the hub and node 4 remain.
destroy_listed() {
	local i
	start_node hub --new --key-file key
	for i in 1 2 3; do client $i; done
	boot 4 --client
	one_cluster 1 2 3 4
	for i in 1 2 3; do
		unmount_node n$i
		rm -r n$i/state*
		retry_on EBUSY,EROFS,ETIMEDOUT ringfs forget -m n4/mnt n$i
	done
}

# Packets that were meant for the forgotten nodes end before the warning begins.
rebuild_listed() {
	local i
	wait_for 20 warns 4
	for i in 1 2 3; do boot $i --no-wait; done
	for i in 1 2 3; do
		reason_has $i 'was contacted by an existing cluster'
		is_empty $i
	done
}

warns() { # N
	jq -e .bootstrap_reason "n$1/mnt/status/json"
}

is_calm() { # N
	jq -e '.bootstrap_reason == null' "n$1/mnt/status/json"
}

client() { # N: it joins through the node hub, and has no list
	BIND=$NET.$1:7411 start_node "n$1" --client --key-file key --join "$(address hub)"
}

watcher() { # N LIST: a client that has restarted with new and this list
	client "$1"
	stop_node "n$1"
	boot "$1" --client --expect 1 --join "$2"
	started "n$1"
}

@test "I15: rebuilt listed nodes create no second cluster" {
	configure 1 2 3
	destroy_listed
	rebuild_listed
	stop_node n1
	boot 1 --join "$(address hub)"
	one_cluster 1 2 3 4
}

@test "I15: rebuilt nodes that are listed by name create no second cluster while the first has no quorum" {
	configure 1 2 3
	# Only the resolver understands an address with a hexadecimal part.
	sed -i 's/^join = 127/join = 0x7f/' conf
	destroy_listed
	kill_node hub
	wait_for 20 grep -x 0 n4/mnt/status/writable
	# A lookup also causes some pings, at intervals that double.
	for _ in 1 2 3; do
		rebuild_listed
		for i in 1 2 3; do stop_node n$i; done
		rm -r n[123]/state
	done
}

@test "status warns while no live member answers at a listed address" {
	configure 1
	start_node hub --new --key-file key
	watcher 2 "$NET.1:7411"
	wait_for 20 warns 2
	run -1 ringfs status --check -m n2/mnt
	says 'no live member answers'
	says join_outdated
	grep -x 'ringfs_warning{kind="bootstrap"} 1' n2/mnt/status/metrics.prom
	client 1
	wait_for 20 is_calm 2
	grep -x 'ringfs_warning{kind="bootstrap"} 0' n2/mnt/status/metrics.prom
	kill_node n1
	wait_for 20 warns 2
}

@test "a second address, one absent node and an unresolved name cause no warning" {
	configure 1
	start_node hub --new --key-file key
	BIND=0.0.0.0:0 start_node wide --client --key-file key --join "$(address hub)"
	watcher 2 "$NET.9:$(address wide | cut -d : -f 2)"
	watcher 3 "$NET.1:7411,$(address hub)"
	# A label of 64 characters is too long to be sent to a name server.
	watcher 4 "$NET.1:7411,$(printf 'x%.0s' {1..64}):7411"
	# The others have pinged for longer than this node needs to warn.
	watcher 5 "$NET.1:7411"
	wait_for 20 warns 5
	for i in 2 3 4; do is_calm $i; done
}
