#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A key moves from n2 to n3 after n2 has offered a handler, while the data of a
# request from n1 is still in transit.

load ../helper
load ../hosts
load ../cluster

local_setup() {
	local n
	need fuse nft ss
	cd "$BATS_TEST_TMPDIR" || return
	MEMBER_ARGS=(--preset wan)
	members 3
	wait_for 20 voters n1 3
	can_claim n2 k
	sync n1/mnt/status
	for n in n2 n3; do
		spawn "$RINGFS_BIN" serve -m "$n/mnt" store -- sh -c \
			'cat >"$RINGFS_KEY.$0" && echo "$0 from $RINGFS_FROM"' $n
		wait_for 10 cat "$n/mnt/call/store/.$n"
	done
	head -c 1000000 /dev/urandom >request
	hold_data
}

local_teardown() {
	cd /
}

# Drop the full packets of the connection that carries requests from n1 to n2. After
# a long request, it is the one that has sent the most.
hold_data() {
	local port
	ringfs call -m n1/mnt store .n2 <request
	port=$(on 1 ss -HOtni dst "$(addr 2)" |
		sed -nE 's/.* 10.77.0.1:([0-9]+) .*bytes_acked:([0-9]+).*/\2 \1/p' |
		sort -n | awk 'END { print $2 }')
	on 2 nft "add table ip t
		add chain ip t in { type filter hook input priority 0; }
		add rule ip t in ip saddr 10.77.0.1 tcp sport $port ip length > 1000 counter drop"
}

has_dropped_data() {
	on 2 nft list table ip t | grep 'packets [1-9]'
}

move_key() {
	wait_for 10 has_dropped_data
	insist rm n2/mnt/keys/k
	can_claim n3 k
	sync n{1,2}/mnt/status
}

start_call() {
	spawn bash -c 'exec 3<>n1/mnt/call/store/k && cat request >&3 && cat <&3 >answer'
	CALLER=$!
}

send_one_way() {
	truncate -s 5000 request
	cat request >n1/mnt/call/store/k
}

@test "a long request is sent again in full if its node stops before it arrives" {
	start_call
	move_key
	stop_node n2
	exits_with 0 "$CALLER"
	cmp request k.n3
}

@test "a one-way request is sent again if its node stops before it arrives" {
	send_one_way
	move_key
	stop_node n2
	wait_for 10 cmp request k.n3
}

@test "a request that arrives after its key has left is relayed in its caller's name" {
	start_call
	move_key
	on 2 nft delete table ip t
	exits_with 0 "$CALLER"
	[ "$(<answer)" = "n3 from n1" ]
	cmp request k.n3
	[ ! -e k.n2 ]
	[ "$(cat n2/mnt/call/store/k)" = "n3 from n2" ]
}
