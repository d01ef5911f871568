#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Several nodes: the secret keys of a cluster, in files and on the wire.

load ../helper
load members

lacks() { # ID KEY N
	[ "$(ringfs keys --json -m "$1/mnt" | jq --arg id "$2" \
		'.keyring[] | select(.id == $id) | .lack')" = "$3" ]
}

uses() { # ID KEY
	[ "$(used "$1")" = "$2" ]
}

@test "a node without the key does not join, and says what to copy" {
	start_node a
	refuses 78 b --join "$(address a)"
	says "copy the file 'key'"
	says "$PWD/b/state/key"
	says --key-file
	ringfs keygen other
	# The refusal is not authenticated, so the node goes on trying for 10 s.
	refuses 75 b --join "$(address a)" --key-file other
	says "have different secret keys"
	chmod 644 other
	refuses 77 b --join "$(address a)" --key-file other
	says other
	refuses 78 b --join "$(address a)" --key-file none
	says "none"
	peers_are a "a self"
	start_node b --join "$(address a)" --key-file a/state/key
	wait_for 10 peers_are a "a b self"
}

@test "an invalid key file is refused with 78, whatever it contains" {
	start_node a
	stop_node a
	mv a/state/key key
	refuses_key() { # TEXT: with a/state/key as it is now
		chmod 600 a/state/key
		refuses 78 a
		says "$PWD/a/state/key"
		says "$1"
	}
	: >a/state/key
	refuses_key "contains no secret key"
	head -c 60 key >a/state/key
	refuses_key "contains no secret key" # but a part of its comment
	head -c -20 key >a/state/key
	refuses_key "line 3: this is not a secret key"
	head -c 100000 /dev/zero >a/state/key
	refuses_key "is longer than 8192 bytes"
	tr 'a-m' 'n-z' <key >a/state/key
	refuses_key "line "
	rm a/state/key
	mkdir a/state/key
	refuses 78 a
	says "is a directory"
	rmdir a/state/key
	cp key a/state/key
	start_node a
}

@test "holes 22: a wiped node with a key does not begin a cluster of its own" {
	start_node a
	stop_node a
	key=$(<a/state/key)
	rm -r a/state
	mkdir a/state
	install -m 600 <(echo "$key") a/state/key
	refuses 78 a
	says "this node has a secret key, '$PWD/a/state/key', but no state"
	says --join
	says --new
	[ ! -e a/state/identity ]
	mv a/state/key key
	refuses 78 a --key-file key
	says "$PWD/key"
	start_node a --new --key-file key
	[ ! -e a/state/key ]
}

@test "the founder's key is readable by its owner only, and is made for an old state, too" {
	start_node a
	[ "$(stat -c %a a/state/key)" = 600 ]
	stop_node a
	rm -r a/state/key a/state/gossip # as from a version without gossip
	start_node a
	[ "$(stat -c %a a/state/key)" = 600 ]
	stop_node a
	rm a/state/key # but a node that was in a cluster needs the cluster's key
	refuses 78 a
	says "$PWD/a/state/key"
	says "copy the file"
}

@test "a cluster runs in the clear on request, and changes to sealed while it runs" {
	start_node a --insecure
	[ ! -e a/state/key ]
	start_node b --insecure --join "$(address a)"
	wait_for 10 peers_are a "a b self"
	[ "$(jq -r .gossip.seal a/mnt/status/json)" = clear ]
	ringfs keygen key
	for mode in yes both no; do
		for id in a b; do
			via=b
			[ "$id" = a ] || via=a
			stop_node "$id"
			start_node "$id" --key-file key -o "insecure=$mode" \
				--join "$(address "$via")"
			wait_for 10 sees a b alive
			wait_for 10 sees b a alive
		done
	done
	[ "$(jq -r .gossip.seal a/mnt/status/json)" = sealed ]
}

@test "K1: three verbs change the cluster's key, and nobody is locked out" {
	three_nodes
	old=$(used a)
	[[ $old =~ ^[0-9a-f]{16}$ ]]
	grep -qx "$old used 0" a/mnt/status/keyring
	run -1 ringfs keys remove -m a/mnt "$old"
	says "is in use"
	new=$(ringfs keys add -m a/mnt)
	[[ $new =~ ^[0-9a-f]{16}$ && $new != "$old" ]]
	for id in a b c; do wait_for 10 lacks "$id" "$new" 0; done
	uses a "$old"
	ringfs keys use -m b/mnt "$new"
	for id in a b c; do wait_for 10 uses "$id" "$new"; done
	ringfs keys remove -m c/mnt "$old"
	for id in a b c; do wait_for 10 n_keys "$id" 1; done
	for id in a b c; do
		for name in a b c; do wait_for 10 sees $id $name alive; done
		run ! grep -q "$old" "$id/mnt/status/keyring"
	done
	stop_node c # the file has it, too
	start_node c
	wait_for 10 sees a c alive
}

@test "a key is removed once the members seal with the next one" {
	three_nodes
	old=$(used a)
	new=$(ringfs keys add -m a/mnt)
	for id in a b c; do wait_for 10 lacks a "$new" 0; done
	kill -STOP "$(pid_of c)"
	ringfs keys use -m a/mnt "$new"
	run -1 ringfs keys remove --timeout 1 -m a/mnt "$old"
	says "c may not encrypt with $new yet"
	kill -CONT "$(pid_of c)"
	ringfs keys remove -m a/mnt "$old"
	for id in a b c; do wait_for 10 n_keys "$id" 1; done
	grep -qx "seals_with $new" a/mnt/peers/c
}

@test "a member that has missed a key's removal is named, and does not bring the key back" {
	all_use() { # KEY
		wait_for 20 ringfs keys use -m a/mnt "$1"
		for id in a b; do
			for name in a b c; do wait_for 20 is $id $name seals_with "$1"; done
		done
	}
	three_nodes
	old=$(used a)
	stolen=$(ringfs keys add -m c/mnt)
	all_use "$stolen"
	all_use "$old"
	kill -STOP "$(pid_of c)"
	wait_for 20 sees a c dead
	run -0 ringfs keys remove -m a/mnt "$stolen"
	says 'warning: c is down'
	wait_for 10 n_keys b 1
	stop_node a # it forgets that c must drop the key
	start_node a
	kill -CONT "$(pid_of c)"
	wait_for 20 lacks c "$stolen" 2
	ringfs keys add -m c/mnt >next # would be sent after the removed key
	wait_for 20 lacks c "$(<next)" 0
	run ! grep "$stolen" {a,b}/mnt/status/keyring
	wait_for 20 ringfs keys remove -m c/mnt "$stolen"
	n_keys c 2
}

@test "keys add restores a removed key on a member that has missed the removal" {
	three_nodes
	ringfs keygen key
	removed=$(ringfs keys add -m a/mnt key)
	wait_for 20 lacks a "$removed" 0
	stop_node b
	ringfs keys remove -m a/mnt "$removed"
	stop_node a # it forgets that b must drop the key
	start_node a
	start_node b
	next=$(ringfs keys add -m a/mnt)
	wait_for 20 lacks b "$next" 0 # so b knows of the removal
	wait_for 20 lacks b "$removed" 2
	run -0 ringfs keys add -m b/mnt key
	[ "$output" = "$removed" ]
	wait_for 20 lacks b "$removed" 0
	run -1 ringfs keys add -m b/mnt key
	says "this node already has this secret key"
}

@test "a removed key that had not reached all members returns only with keys add" {
	three_nodes
	join_node d a --client
	wait_for 20 sees c d alive
	stop_node d # so c keeps distributing the key
	ringfs keygen key
	removed=$(ringfs keys add -m c/mnt key)
	for id in a b; do wait_for 20 n_keys $id 2; done
	kill -STOP "$(pid_of c)"
	wait_for 20 sees a c dead
	ringfs keys remove -m a/mnt "$removed"
	wait_for 20 n_keys b 1
	stop_node a # it forgets that c must drop the key
	start_node a
	kill -CONT "$(pid_of c)"
	wait_for 20 lacks c "$removed" 3
	ringfs keys add -m c/mnt >next # would be sent after the removed key
	wait_for 20 lacks c "$(<next)" 1
	run ! grep "$removed" {a,b}/mnt/status/keyring
	ringfs keys add -m b/mnt key
	wait_for 20 grep "$removed" a/mnt/status/keyring
}

@test "keys use sends the key to a member that has joined since keys add" {
	start_node a
	cp -p a/state/key old.key
	new=$(ringfs keys add -m a/mnt) # complete at once, because a is alone
	join_node b a
	start_node c --join "$(address a)" --key-file old.key
	for id in a b; do
		wait_for 10 peers_are $id "a b c self"
		wait_for 10 lacks $id "$new" 1
	done
	run -1 ringfs keys use -m b/mnt "$new"
	says "c lacks the key"
	says "on the node that added it"
	[[ $output != *"a lacks"* && $output != *"b lacks"* ]]
	n_keys c 1
	ringfs keys use -m a/mnt "$new"
	for id in a b c; do wait_for 10 uses $id "$new"; done
}

@test "nodes that share a key file can all be given a key at the same time" {
	start_node a
	start_node b --join "$(address a)" --key-file a/state/key
	start_node c --join "$(address a)" --key-file a/state/key
	for id in a b c; do wait_for 10 peers_are "$id" "a b c self"; done
	for round in {1..5}; do
		ringfs keygen "key$round"
		pids=()
		for id in a b c; do
			spawn "$RINGFS_BIN" keys add --by-hand "key$round" \
				-m "$id/mnt" 2>>said
			pids+=($!)
		done
		for pid in "${pids[@]}"; do wait "$pid"; done
	done
	for id in a b c; do n_keys "$id" 6; done
	[ "$(grep -c ^ringfs-key a/state/key)" = 6 ]
}

@test "a member gets a new key although it cannot wait for its slow disk" {
	start_node a
	RINGFS_DISK=$PWD/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		join_node b a
	wait_for 10 peers_are a "a b self"
	echo delay 1600 >disk # the file and its directory: more than 3 s
	new=$(ringfs keys add -m a/mnt)
	wait_for 30 grep -q "key $new: added" "$(log_of b)"
	[ "$(grep -c ^ringfs-key b/state/key)" = 2 ]
	rm disk
	wait_for 10 lacks a "$new" 0
}

@test "a key that is added by hand is not sent, and must be added on all nodes" {
	three_nodes
	ringfs keygen key
	run -64 ringfs keys add --by-hand -m a/mnt
	spawn "$RINGFS_BIN" keys add --by-hand key -m a/mnt >new 2>said
	first=$!
	wait_for 10 grep -q "members that lack the secret key: 2" said
	new=$(<new)
	spawn "$RINGFS_BIN" keys add --by-hand key -m b/mnt 2>/dev/null
	second=$!
	wait_for 10 grep -q "members that lack the secret key: 1" said
	n_keys c 1
	run -1 ringfs keys use -m a/mnt "$new"
	says "c lacks the key"
	says "added with --by-hand"
	later=$(ringfs keys add -m a/mnt) # would be sent after the first key
	wait_for 10 grep "$later" c/mnt/status/keyring
	n_keys c 2
	ringfs keys add --by-hand key -m c/mnt
	wait "$first" "$second"
	ringfs keys use -m a/mnt "$new"
	for id in a b c; do wait_for 10 uses "$id" "$new"; done
}

@test "K1: a key is not used while a dead member lacks it" {
	start_node a
	join_node b a
	old=$(used a)
	stop_node b
	wait_for 10 sees a b dead
	new=$(ringfs keys add -m a/mnt)
	lacks a "$new" 1
	run -1 ringfs keys use -m a/mnt "$new"
	says "members lack"
	says "forget members that will not come back"
	says "b is down, and may lack the key"
	[[ $output != *"a is down"* ]]
	start_node b # it returns with the old key, and gets the new one
	wait_for 10 lacks a "$new" 0
	ringfs keys use -m a/mnt "$new"
	wait_for 10 uses b "$new"
}

@test "a key that was made elsewhere can be added, once" {
	start_node a
	ringfs keygen key
	[ "$(stat -c %a key)" = 600 ]
	run -78 ringfs keygen key
	new=$(ringfs keys add key -m a/mnt)
	grep -q "^$new held 0\$" a/mnt/status/keyring
	run -1 ringfs keys add key -m a/mnt
	says "File exists"
	echo 'ringfs-key-1 nonsense' >bad
	run -64 ringfs keys add -m a/mnt bad
	says "not a line of a key file"
	run -64 ringfs keys use -m a/mnt 12
	run -1 ringfs keys use -m a/mnt 0123456789abcdef
	says "No such file"
	ringfs keygen - | ringfs keys add - -m a/mnt
	n_keys a 3
	run ! grep -rqF "$(awk '/^ringfs-key/ { print $2 }' key)" a/mnt/status log
}

@test "upgrade refuses a key file from before a rotation, but a restart uses it" {
	one_node
	old=$(used a)
	cp a/state/key before
	new=$(ringfs keys add)
	cp a/state/key during
	ringfs keys use "$new"
	ringfs keys remove "$old"
	ringfs upgrade
	for file in during before; do
		cp $file a/state/key
		run ! ringfs upgrade
		says "does not match the secret key in use, $new"
	done
	stop_node a
	start_node a
	[ "$(used a)" = "$old" ]
}
