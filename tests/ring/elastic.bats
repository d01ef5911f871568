#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# --elastic and --zone on real nodes. sim/voters.bats tests the rules in detail.

load ../helper
load ../hosts
load ../cluster

voter_reason_is() { # ID TEXT
	[ "$(jq -r '.voter_reason // ""' "$(mnt "$1")/status/json")" = "$2" ]
}

misses() { # ID NAME: and no other member
	[ "$(ringfs status -m "$(mnt "$1")" | grep ^missing)" = "missing $2" ]
}

@test "an elastic voter hands over its vote at SIGTERM and at an unmount" {
	need fuse
	MEMBER_ARGS=(--elastic)
	hosts 5
	cluster 3
	member 4
	stop_node n2
	member 5
	detach_now "$(mnt n1)"
	wait_for 20 gone "$(pid_of n1)"
	wait_for 20 ringfs status -m "$(mnt n5)"
	stop_node n3
	can_claim n5 key
	voters n5 3
	wait_for 20 misses n5 n3
	cut_power n4 n5 # they would wait for standbys
}

@test "an elastic standby that has stopped cleanly is not reported as missing" {
	need fuse
	hosts 4
	cluster 3
	member 4 --elastic
	stop_node n4
	wait_for 20 sees n1 n4 dead
	wait_for 20 ringfs status -m "$(mnt n1)" --check
	ringfs members -m "$(mnt n1)" | grep '^n4 *retired'
	run -0 ringfs status -m "$(mnt n1)" --prometheus
	[[ $output == *'alive{node="n3"}'* && $output != *'alive{node="n4"}'* ]]
	back 4
	stop_node n4
	wait_for 20 misses n1 n4
	back 4 --elastic
	cut_power n4
	wait_for 20 misses n1 n4
}

@test "after a full stop, a waiting node names the last voters" {
	need fuse
	MEMBER_ARGS=(--elastic)
	hosts 4
	cluster 3
	member 4
	stop_node n2
	can_claim n4 before
	cut_power n1 n3 n4
	launch_again 4 --elastic --no-wait
	wait_for 20 grep -E 'unreachable: (n1, n3|n3, n1)' "$(mnt n4)/status/reason"
	back 3 --elastic
	can_claim n3 key
	cut_power n3 n4
}

@test "status names a zone that the ring depends on, until a third zone has a vote" {
	need fuse jq
	hosts 4
	member 1 --zone x
	member 2 --zone x
	member 3 --zone y
	wait_for 20 voters n3 3
	wait_for 20 voter_reason_is n3 'the loss of zone x would stop the ring'
	member 4 --zone EU-1_a.z
	wait_for 30 voter_reason_is n3 ''
	[ "$(fact n3 n4 zone)" = EU-1_a.z ]
	cut_power n1 n2
	wait_for 20 sees n4 n1 dead
	retry_on EROFS,ETIMEDOUT touch "$(mnt n4)/keys/key"
}

@test "an invalid zone is a usage error" {
	for zone in '' 'a b' a/b a,b -a é \$ZONE $'\xe2\x80\x9ca\xe2\x80\x9d' "$(printf '%064d' 0)"; do
		run -64 ringfs mount --zone "$zone" "$BATS_TEST_TMPDIR/none"
		[[ $output == *zone*'ASCII letters'* ]]
	done
	echo "zone = \$ZONE" >"$BATS_TEST_TMPDIR/conf"
	run ! ringfs mount --config "$BATS_TEST_TMPDIR/conf" "$BATS_TEST_TMPDIR/none"
	[[ $output == *zone*'ASCII letters'* ]]
}
