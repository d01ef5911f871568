#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Dead members on real nodes: they retire when they are replaced, and a third voter
# never expires. unit/node/ring_cluster_absent_test.c tests the times.

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse jq
	export LD_PRELOAD=$TOOLS/../shim/leap.so
	export RINGFS_LEAP=$BATS_TEST_TMPDIR/leap
}

# Move the clocks of all nodes, to so many seconds ahead in total.
leap() { # SECONDS
	truncate -s "$1" "$RINGFS_LEAP.new"
	mv "$RINGFS_LEAP.new" "$RINGFS_LEAP"
}

calls() { # ID PATTERN WORD: what `members` calls the member
	ringfs members -m "$(mnt "$1")" | grep -E "^$2 +$3"
}

keys() { # ID ARG...
	ringfs keys -m "$(mnt "$1")" "${@:2}"
}

used_key() { # ID
	keys "$1" | awk '$2 == "used" { print $1 }'
}

lack_is() { # ID KEY N
	[ "$(keys "$1" | awk -v id="$2" '$1 == id { print $3 }')" = "$3" ]
}

@test "holes 43: rebuilding a dead machine clears the warning, and allows a key rotation" {
	local old new
	cluster 3
	old=$(used_key n1)
	cut_power n3
	rm -r "$BATS_TEST_TMPDIR/n3/state"
	wait_for 20 calls n1 n3 dead
	has_condition n1 member_down
	member 3
	wait_for 30 is_healed n1 n2 n3
	calls n1 'n3~[0-9a-f]+' retired

	new=$(keys n1 add)
	wait_for 20 lack_is n1 "$new" 0
	run -0 keys n1 use "$new"
	[[ $output == *'n3~'*' has retired'* ]]
	keys n1 remove --timeout 1m "$old"
	wait_for 20 lack_is n3 "$old" ''

	cut_power n3
	wait_for 20 calls n1 n3 dead
	run -1 ringfs status -m "$(mnt n1)"
	[ "$(grep ^missing <<<"$output")" = 'missing n3' ]

	# A node that learns of both at once gives the name to the same one.
	stop_node n1
	member 1
	wait_for 20 calls n1 'n3~[0-9a-f]+' retired
	calls n1 n3 dead
	run -1 grep 'two members have the name' "$(log_of n1)"
}

@test "a cleanly stopped member is left out of a key change, and returns with the new file" {
	local old new
	hosts 4
	cluster 3
	member 4 --elastic
	old=$(used_key n1)
	stop_node n4
	wait_for 20 calls n1 n4 retired
	new=$(keys n1 add)
	wait_for 20 lack_is n1 "$new" 0
	run -0 keys n1 use "$new"
	[[ $output == *'n4 has retired'* && $output != *n[123]* ]]
	keys n1 remove --timeout 1m "$old"
	back 4 --elastic
	wait_for 20 calls n1 n4 alive
}

@test "a crashed elastic member retires after a minute, but is still contacted and needs the key" {
	local new
	hosts 4
	cluster 3
	member 4 --elastic
	split 4 '1 2 3'
	wait_for 20 calls n1 n4 dead
	has_condition n1 member_down
	leap 61
	wait_for 30 is_healed n1
	calls n1 n4 retired
	new=$(keys n1 add)
	wait_for 20 lack_is n1 "$new" 1
	run -1 keys n1 use "$new"
	heal
	wait_for 30 calls n1 n4 alive
	wait_for 20 keys n1 use "$new"
}

# The client takes the dead voter's address, and its slot in the log's node table.
@test "holes 44: after 25 hours a dead third voter is a member everywhere, until it is forgotten" {
	cluster 3
	cut_power n3
	wait_for 20 calls n1 n3 dead
	wait_for 20 grep -q 'tolerates 0' "$(mnt n1)/status/quorum"
	leap 90000
	can_claim n1 early
	start_on 3 n4 --client --join "$(addr 1)" --key-file "$(key_of n1)"
	wait_for 30 calls n4 n3 dead
	stop_node n4
	cut_power n1 n2
	launch_again 1
	back 2
	started n1
	wait_for 30 calls n1 n3 dead
	wait_for 30 calls n2 n3 dead
	leap 180000
	wait_for 20 hides n1 peers n4
	can_claim n1 late
	voters n1 3
	wait_for 20 has_condition n1 member_down
	ringfs forget -m "$(mnt n2)" n3
	wait_for 20 voters n1 2
	wait_for 20 hides n1 peers n3
}

@test "after 25 hours, a dead third voter can return while another one is down" {
	cluster 3
	cut_power n3
	wait_for 20 calls n1 n3 dead
	wait_for 20 calls n2 n3 dead
	leap 90000
	can_claim n1 before
	can_claim n2 also
	calls n1 n3 dead
	voters n1 3
	cut_power n2
	back 3
	can_claim n3 after
}

n_records() { # ID
	ringfs status --prometheus -m "$(mnt "$1")" |
		awk '$1 == "ringfs_gossip_records" { print $2 }'
}

has_fewer_records() { # ID N
	(($(n_records "$1") < $2))
}

has_records() { # ID N: at least
	(($(n_records "$1") >= $2))
}

# Collection begins above 8192 tombstones, and leaves about 4096.
@test "a dead voter delays the collection of removed values for a day only" {
	cluster 3
	cut_power n3
	wait_for 20 calls n1 n3 dead
	echo value >"$(mnt n1)/model/kept"
	stop_node n2
	"$ROOT/tests/lib/former_records.py" "$BATS_TEST_TMPDIR/n2/state" model 8200
	back 2
	wait_for 20 has_records n1 8200
	leap 90000
	wait_for 20 has_fewer_records n1 5000
	wait_for 20 has_fewer_records n2 5000
	[ "$(ls "$(mnt n2)/model")" = kept ]
}
