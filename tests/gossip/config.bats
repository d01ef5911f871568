#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The cluster's options as people write them, and what a node says about them.

load ../helper
load ../hosts

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	ringfs keygen key
}

reason_has() { # ID TEXT
	wait_for 20 grep -F -- "$2" "$1/mnt/status/reason"
}

@test "join without a port uses 7400" {
	hosts 2
	start_on 1 n1 --new --key-file key
	start_on 2 n2 --join 10.77.0.1 --key-file key
	wait_for 10 sees n1 n2 alive
}

@test "join may have 64 entries, and no more" {
	printf 'join = 127.0.0.%d:1\n' {1..64} >conf
	launch_node a --no-wait --config conf --key-file key
	reason_has a 'waiting for a member'
	echo 'join = 127.0.0.65:1' >>conf
	mkdir mnt
	run -78 ringfs mount --state state --bind 127.0.0.1:0 --config conf --key-file key mnt
	[[ $output == *'--join has 65 entries, but may have at most 64'* ]]
}

@test "a machine without IPv4 is told to bind to [::], and one with IPv4 is not" {
	local k
	hosts 2
	on 1 ip -4 addr flush dev eth0
	for k in 1 2; do
		ON="nsenter --net=/run/netns/$(host_ns $k)" BIND=0.0.0.0:7400 \
			launch_node n$k --no-wait --join 10.77.0.9 --key-file key
		reason_has n$k 'waiting for a member'
	done
	grep -F 'bind = [::]:7400' n1/mnt/status/reason
	grep -F 'bind = [::]:7400' "$(log_of n1)"
	run ! grep -F '[::]' n2/mnt/status/reason "$(log_of n2)"
	# With both families, the hint needs a name without an IPv4 address.
	ON="nsenter --net=/run/netns/$(host_ns 2)" BIND=0.0.0.0:7401 \
		launch_node named --no-wait --join ring.invalid --key-file key
	reason_has named 'bind = [::]:7400'
	mkdir mnt
	run -78 on 1 "$RINGFS_BIN" mount --state state --bind 0.0.0.0:0 --join '[fd77::2]' --key-file key mnt
	[[ $output == *'bind = [::]:7400'* ]]
}

@test "restore in the configuration file gets a hint on a former member, but not on a new node" {
	one_node
	ringfs backup file
	printf '%s\n' "key-file = $PWD/key" "restore = $PWD/file" >conf
	mkdir former mnt
	echo 127.0.0.1:1 >former/state.member
	run -78 ringfs mount --state former/state --bind 127.0.0.1:0 --config conf mnt
	[[ $output == *'restore must be on the command line'* ]]

	printf '%s\n' 'new = yes' 'expect = 3' 'join = 127.0.0.1:1' >>conf
	launch_node former --no-wait --config conf
	launch_node new --no-wait --config conf
	reason_has former 'restore must be on the command line'
	reason_has new 'waiting to join or create'
	run ! grep 'command line' new/mnt/status/reason
}
