#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# How a repair finds the other members.
load ../helper

ask() { # LAST: the name has the addresses 127.0.0.2 to 127.0.0.LAST
	seq -f '127.0.0.%g ring' 2 "$1" >hosts
	RESOLV_MULTI=on unshare --mount sh -c 'mount --bind hosts /etc/hosts && exec "$@"' - \
		"$RINGFS_BIN" repair -n --state b/state --join "ring:$port"
}

@test "a repair asks every address of a name" {
	local port
	need fuse root unshare
	cd "$BATS_TEST_TMPDIR"
	BIND=127.0.0.70:0 one_node
	port=$(sed -n 's/^address.*://p' "$M/peers/self")
	start_node b
	unmount_node b
	echo damaged >"$(echo b/state/wal/*1.seg)"
	run ask 69
	[[ $output == *"no member answers"* ]] || fail "$output"
	run ask 70
	[[ $output == *"the node at ring:$port has a different secret key"* ]] || fail "$output"
}
