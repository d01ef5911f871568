#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Connections that a firewall has forgotten are replaced, and slow ones are not.
# A port that a firewall has closed is reported.

load ../helper
load ../hosts
load ../cluster

REPLACED='replaced, because only new connections get through'

# On host 1, drop the packets of all TCP connections that are open now.
forget_connections() { # input|output
	local pairs
	pairs=$(on 1 ss -Htn state established | awk '{
		sub(/.*:/, "", $3); sub(/.*:/, "", $4)
		print $3 " . " $4; print $4 " . " $3 }' | sort -u | paste -sd,)
	on 1 nft "add table inet t
		add chain inet t c { type filter hook $1 priority 0; }
		add rule inet t c tcp sport . tcp dport { $pairs } drop"
}

check_replacement() { # input|output
	need nft
	hosts 3
	members 3
	wait_for 20 voters n1 3
	forget_connections "$1"
	wait_for 10 grep -q "$REPLACED" "$BATS_TEST_TMPDIR/log/n1"
	wait_for 10 grep -q "$REPLACED" "$BATS_TEST_TMPDIR/log/n2"
	retry_on ETIMEDOUT can_claim n1 k
	wait_for 10 shows n2 keys k
}

@test "a connection whose answers a firewall drops is replaced before it times out" {
	check_replacement input
}

@test "a connection whose packets the local firewall drops is replaced before it times out" {
	check_replacement output
}

retransmissions() { # HOST
	on "$1" nstat -asz TcpExtTCPTimeouts | awk '/^Tcp/ { print $2 }'
}

@test "a path that becomes so slow that TCP retransmits keeps its connections" {
	local before
	MEMBER_ARGS+=(--preset wan --lease 1m)
	hosts 3
	members 3
	wait_for 20 voters n1 3
	before=$(retransmissions 1)
	wire delay 400000 0
	retry_on ETIMEDOUT can_claim n2 first
	retry_on ETIMEDOUT can_claim n3 second
	(($(retransmissions 1) > before))
	run -1 grep "$REPLACED" "$BATS_TEST_TMPDIR"/log/n[123]
	wire delay 0 0
}

@test "a member whose UDP port is closed stays unreachable, although it refutes suspicions" {
	need nft
	hosts 3
	ringfs keygen "$BATS_TEST_TMPDIR/key"
	# With --new, n3 keeps pinging the listed members, which answer over TCP, too.
	for k in 1 2 3; do
		BIND=$(addr $k) ON="nsenter --net=/run/netns/$(host_ns $k)" launch_node n$k \
			--new --expect 3 --key-file "$BATS_TEST_TMPDIR/key" \
			--join "$(addr 1)" --join "$(addr 2)" --join "$(addr 3)"
	done
	wait_for 20 is_healed n1 n2 n3
	wait_for 20 voters n1 3
	on 3 nft 'add table inet t
		add chain inet t c { type filter hook input priority 0; }
		add rule inet t c udp dport 7400 drop'
	wait_for 60 eval '[ "$(fact n1 n3 reach)" = tcp ]'
	for _ in {1..40}; do
		run ! ringfs status --check -m "$(mnt n1)"
		pause 0.3
	done
	on 3 nft 'delete table inet t'
	wait_for 20 is_healed n1 n2 n3
}

@test "a member whose TCP port is closed stays unreachable, although its own connections work" {
	need nft jq
	hosts 3
	members 3
	wait_for 20 voters n1 3
	on 3 nft 'add table inet t
		add chain inet t c { type filter hook input priority 0; }
		add rule inet t c tcp dport 7400 drop'
	wait_for 20 has_condition n3 isolated
	wait_for 20 has_condition n1 member_unreachable
	# Meanwhile n3 asks the others for votes.
	for _ in {1..30}; do
		[ "$(fact n1 n3 reach)" = udp ]
		pause 0.1
	done
	run -1 grep 'member_unreachable has ended' "$(log_of n1)"
	on 3 nft 'delete table inet t'
	wait_for 20 is_healed n1 n2 n3
}
