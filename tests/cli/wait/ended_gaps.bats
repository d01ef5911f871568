#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A node with a gap in its record of ended keys asks other members, and reads done/.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch
load ../../lib/ended

on() { # ID COMMAND...
	RINGFS=$PWD/$1/mnt "${@:2}"
}

all_ends() { # ID [ARG...]
	on "$1" ringfs history --json --since 1h "${@:2}" | jq -c '{ends, gaps}'
}

sees() { # ID MEMBER
	grep -qx 'state alive' "$1/mnt/peers/$2"
}

join_late() { # ID [ARG...]: it gets a snapshot
	pass_snapshot a
	ringfs finish filler
	join_node "$1" a --client "${@:2}"
	wait_for 20 sees "$1" a
}

@test "a node that was down, and a new one, answer like the node that was up" {
	batch_node
	join_node b a --client
	succeed k
	on b ringfs wait k
	stop_node b
	discard k
	seq 5000 | succeed -
	ringfs submit -Q q job
	ringfs work -Q q --once -- true
	join_late c
	join_node b a --client
	wait_for 20 sees b a
	succeed last
	local id
	for id in b c; do
		run -1 on $id ringfs wait k
		[[ $output == *'was discarded'* ]]
		on $id ringfs wait 1 5000 last
		on $id ringfs show --json k | jq -e '.state == "discarded" and .gap_after == null'
		[ "$(all_ends $id)" = "$(all_ends a)" ]
		[ "$(all_ends $id -Q q)" = "$(all_ends a -Q q)" ]
		[ "$(all_ends $id --all-queues)" = "$(all_ends a --all-queues)" ]
		run -1 on $id ringfs wait never
		[[ $output == *'there is no such key' ]]
	done
	all_ends c | jq -e '(.ends | length) > 5000 and .gaps == []'
}

@test "two members that each lack a part fill each other's gaps" {
	batch_node
	join_node b a --client
	succeed early
	ringfs wait early # this ends a block of the file
	succeed shared
	on b ringfs wait shared
	stop_node b
	succeed middle
	ringfs wait middle
	pass_snapshot a
	ringfs finish filler
	join_node b a --client
	wait_for 20 sees b a
	flip a/state/ended "$(grep -abo early a/state/ended | awk -F: 'NR == 1 { print $1 }')"
	join_late c
	wait_for 20 sees c b
	local id
	for id in a b c; do
		all_ends $id | jq -e '[.ends[].key] - ["filler"] == ["early", "shared", "middle"] and .gaps == []'
	done
}

@test "what no member has recorded comes from done/, and the gap remains" {
	batch_node
	ringfs submit -Q q first second removed
	ringfs work -Q q --once -- true
	ringfs wait -Q q removed
	rm "$M/queues/q/done/removed"
	local before
	before=$(all_ends a -Q q | jq -c '[.ends[] | select(.key != "removed")]')
	join_late b
	rm a/state/ended
	ringfs submit -Q q later
	ringfs work -Q q --once -- true
	all_ends b -Q q | jq -e --argjson before "$before" \
		'.ends[:2] == $before and [.ends[2:][].key] == ["later"] and .gaps != []'
	[ "$(on b ends -Q q first)" = done:succeeded ]
	[ -z "$(on b ends -Q q --since @4000000000)" ]
	run -1 on b ringfs wait -Q q removed
	[[ $output == *'its result is unknown'* ]]
}

@test "a restored cluster lists the jobs in done/" {
	batch_node
	ringfs submit -Q q k
	ringfs work -Q q --once -- true
	ringfs backup saved
	start_node b --restore saved
	[ "$(on b ends -Q q k)" = done:succeeded ]
	all_ends b -Q q | jq -e '[.ends[].key] == ["k"] and .gaps != []'
}

# Only b has the end of k, and it is the first that c asks. With this preset, a member that
# hangs is not declared dead before the request to it times out.
only_b_knows() {
	batch_node --preset wan
	join_node b a --client --preset wan
	succeed k
	on b ringfs wait k
	stop_node a
	start_node a --preset wan
	join_late c --preset wan
	rm a/state/ended
	wait_for 20 sees c b
	on c ringfs wait k
}

@test "a member that hangs or is dead leaves a gap" {
	only_b_knows
	kill -STOP "$(pid_of b)"
	run -1 on c ringfs wait k
	[[ $output == *'its result is unknown'*'has a gap'* ]]
	kill_node b
	on c is_unknown k
}

@test "wait does not call a key missing if it times out before the answer" {
	only_b_knows
	kill -STOP "$(pid_of b)"
	run -124 on c ringfs wait --timeout 1 k
	[[ $output != *'no such key'* ]]
	kill -CONT "$(pid_of b)"
}

@test "a node is upgraded and stopped while it waits for a member" {
	only_b_knows
	kill -STOP "$(pid_of b)"
	exec 8<>c/mnt/ctl
	printf 'list\nends\n' >&8
	on c ringfs upgrade
	exec 8>&- 8<>c/mnt/ctl
	printf 'list\nends\n' >&8
	stop_node c
	exec 8>&-
}

@test "a node whose disk is low gets the newest ends from a member" {
	need root
	mkdir -p b/state
	mount -t tmpfs -o size=200m,mode=700 none b/state
	batch_node
	join_node b a --client
	wait_for 20 sees b a
	fallocate -l $(($(df --output=avail -B1 b/state | tail -n 1) - (50 << 20))) b/state/filler
	succeed unrecorded
	on b ringfs wait unrecorded
	run ! grep -q unrecorded b/state/ended
	all_ends b | jq -e '[.ends[].key] == ["unrecorded"] and .gaps == []'
	unmount_node b
	unmount_state b/state
}

# Print QUEUE/KEY for each end that the request gives to a user on node b.
ask_as() { # UID DIR REQUEST
	setpriv --reuid "$1" --regid "$1" --clear-groups bash -ec '
		exec 8<>"$1/ctl"
		printf "list\n%s\n" "$2" >&8
		sed "/^end$/q" <&8' - "b/mnt/$2" "$3" |
		sed -En 's/^(key|exists) item=[0-9]+:(\S+)( queue=[0-9]+:(\S+))?.*/\1:\4\/\2/p' |
		grep -v filler | paste -sd ' '
}

@test "a search of all queues gets only those that the user may read" {
	need root setpriv
	chmod a+x "$BATS_RUN_TMPDIR"
	batch_node
	ringfs queue secret private=1
	ringfs queue open limit=9
	local queue
	for queue in secret open; do
		ringfs claim -Q $queue k other
		ringfs finish -Q $queue k
	done
	succeed k
	join_late b --allow-other --group 12345
	[ "$(ask_as 0 . all-ends)" = 'key:secret/k key:open/k key:/k' ]
	[ "$(ask_as 0 . 'all-ends key=5:other')" = 'exists:secret/other exists:open/other' ]
	[ "$(ask_as 12345 . all-ends)" = 'key:open/k key:/k' ]
	[ "$(ask_as 12345 . 'all-ends key=5:other')" = exists:open/other ]
	[ "$(ask_as 12345 queues/open ends)" = key:/k ]
	[ -z "$(ask_as 12345 queues/secret ends)" ]
	# The same holds for the ends from done/.
	ringfs submit -Q secret job
	ringfs work -Q secret --once -- true
	on b ringfs wait -Q secret job
	rm a/state/ended b/state/ended
	[[ $(ask_as 0 . all-ends) == *secret/job* ]]
	[[ $(ask_as 12345 . all-ends) != *secret* ]]
}
