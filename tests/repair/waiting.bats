# SPDX-License-Identifier: MIT
# How long a damaged node waits for its repair, and what keeps it waiting.
load ../helper
load ../hosts
load ../cluster
load advice
load automatic

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	truncate -s 1 leap
}

launch_leaping() { # K
	launch_shimmed "$1" leap "RINGFS_LEAP=$PWD/leap"
}

# The same with other options than those of launch_listed.
launch_leaping_on() { # HOST ID ARG...
	ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		ON="nsenter --net=/run/netns/$(host_ns "$1") env RINGFS_LEAP=$PWD/leap LD_PRELOAD=$TOOLS/../shim/leap.so" \
		launch_node "$2" --new --join "$(addr 1)" --key-file key "${@:3}"
}

# Move the clock of those daemons forward by an hour.
leap() {
	truncate -s +3600 leap
}

leaps_to_end() { # ID
	leap
	gone "$(pid_of "$1")"
}

@test "a damaged node waits for members that boot hours later" {
	listed_cluster 3
	stop_node n2
	claim_noted n1 precious
	cut_power n1 n3
	damage_log n3
	launch_leaping 3
	waits_because n3 'no member answers'
	leap
	launch_listed 2
	waits_because n3 'the other nodes have no quorum'
	leap
	stop_node n2
	: >log/n3
	waits_because n3 'no member answers'
	[ ! -e n3/state/repaired ]
	launch_listed 1
	launch_listed 2
	is_whole precious
}

# Show that n3 asks again after a leap, although no member has told it who votes. A node
# with another secret key changes the reason that it logs.
outlasts_limit() {
	: >log/n3
	launch_leaping 3
	waits_because n3 'no member answers'
	leap
	ON="nsenter --net=/run/netns/$(host_ns 1)" BIND=$(addr 1) start_node stranger
	waits_because n3 'the other nodes have a different secret key'
	stop_node stranger
}

@test "a damaged node also waits if it has lost its records of the members" {
	need sqlite3
	listed_cluster 3
	claim_noted n1 precious
	stop_node n3
	cut_power n1 n2
	damage_log n3
	sqlite3 n3/state/gossip/records.db 'UPDATE members SET sum = 0'
	outlasts_limit
	stop_node n3
	rm -r n3/state/gossip*
	outlasts_limit
	launch_listed 1
	launch_listed 2
	is_whole precious
}

@test "two damaged nodes of three keep their logs until the quorum is recovered" {
	local k
	listed_cluster 3
	claim_noted n1 precious
	cut_power n2 n3
	damage_log n2 n3
	for k in 2 3; do launch_leaping $k; done
	for k in 2 3; do waits_because n$k 'the other nodes have no quorum'; done
	leap
	truncate -s 0 log/n{2,3}
	stop_node n1
	for k in 2 3; do waits_because n$k 'no member answers'; done
	run ! compgen -G 'n?/state/damaged-*'
	for k in 2 3; do stop_node n$k; done
	ringfs recover-quorum --state n1/state --yes-lose-what-only-they-had
	launch_listed 1
	wait_for 20 has_note n1 precious
}

# Start two voters. The third host makes connections to the third listed address fail at once.
two_voters() {
	hosts 3
	member 1
	member 2
	wait_for 20 voters n1 2
	wait_for 20 voters n2 2
	cp -p "$(key_of n1)" key
}

@test "a node of a two-node cluster gives up, and its last status says why" {
	local listener reason='the other nodes have no quorum'
	two_voters
	cut_power n2
	damage_log n2
	spawn "$TOOLS/listen" "$PWD/notify" >told
	listener=$!
	wait_for 10 test -S notify
	NOTIFY_SOCKET=$PWD/notify launch_leaping 2
	waits_because n2 "$reason"
	wait_for 30 leaps_to_end n2
	has_given_up n2 "$reason"
	wait_for 10 grep "^STATUS=no automatic repair: $reason" told
	[[ $(grep ^STATUS= told | tail -n 1) == 'STATUS=no automatic repair'* ]]
	kill "$listener"
	wait_for 10 gone "$listener"
}

@test "a node of a two-node cluster also gives up if the other one is down" {
	two_voters
	stop_node n2
	stop_node n1
	damage_log n2
	launch_leaping 2
	wait_for 30 leaps_to_end n2
	has_given_up n2 'no member answers'
}

@test "a client does not keep one of two voters waiting" {
	two_voters
	member 3 --client
	wait_for 20 grep -x 'role client' n2/mnt/peers/n3
	stop_node n2
	cut_power n1 n3
	damage_log n2
	launch_leaping 2
	wait_for 30 leaps_to_end n2
	has_given_up n2 'no member answers'
}

@test "the last node of a cluster gives up, although its options name three" {
	listed_cluster 3
	ringfs leave -m n3/mnt
	ringfs leave -m n2/mnt
	wait_for 20 voters n1 1
	stop_node n1
	damage_log n1
	launch_leaping 1
	wait_for 30 leaps_to_end n1
	has_given_up n1 'no member answers'
}

@test "a damaged node gives up like a sound one if its cluster has been replaced" {
	listed_cluster 3
	stop_node n3
	cut_power n1 n2
	ON="nsenter --net=/run/netns/$(host_ns 1)" BIND=$(addr 1) start_node restored --new --key-file key
	launch_listed 3
	has_exited 78 n3
	damage_log n3
	launch_leaping 3
	wait_for 30 leaps_to_end n3
	has_given_up n3 'the other nodes belong to another cluster'
}

@test "a node without records of the members gives up if its options name only two" {
	two_voters
	cut_power n1 n2
	damage_log n2
	rm -r n2/state/gossip
	BIND=$(addr 2) launch_leaping_on 2 n2 --expect 2 --join "$(addr 2)"
	wait_for 30 leaps_to_end n2
	has_given_up n2 'no member answers'
}

@test "a damaged node that does not vote waits for both voters" {
	two_voters
	member 3 --client
	claim_noted n1 precious
	wait_for 10 has_note n3 precious
	cut_power n2 n3
	damage_log n3
	launch_leaping 3
	waits_because n3 'the other nodes have no quorum'
	leap
	: >log/n3
	stop_node n1
	waits_because n3 'no member answers'
	launch_listed 1
	launch_listed 2
	wait_for 30 has_note n3 precious
}

# Leave n1 alone in a cluster of six. It suspects at most four nodes. After the fifth
# failed probe it counts as isolated, and suspects nobody any more.
isolate_n1() {
	cut_power n{2..6}
	wait_for 40 grep -x 'ringfs_gossip_isolated 1' n1/mnt/status/metrics.prom
}

@test "an isolated member does not block a repair by listing the node as alive" {
	local listed
	listed_cluster 6
	wait_for 20 all_see 6
	isolate_n1
	listed=$(grep -lE '^state (alive|no-tcp)' n1/mnt/peers/n[2-6] | tail -c 2)
	flip "n$listed/state/boot" 0
	launch_listed "$listed"
	wait_for 40 grep 'repaired the state; this node keeps its log' "log/n$listed"
	run ! compgen -G 'n?/state/damaged-*'
}

# Copy the state of nK, which then starts again. The copy looks like that on a clone of the
# machine, and lacks the file `boot`.
clone() { # K
	stop_node "n$1"
	mkdir copy
	cp -a "n$1/state" copy
	rm copy/state/{place,boot}
	launch_listed "$1"
	started "n$1"
}

launch_clone() {
	launch_leaping_on 2 copy --expect 3
}

@test "an isolated original blocks its clone" {
	listed_cluster 6
	clone 1
	wait_for 20 all_see 6
	isolate_n1
	launch_clone
	waits_because copy 'the other nodes still see this node running'
	[ ! -e copy/state/repaired ]
}

@test "a clone gives up while its original runs" {
	listed_cluster 3
	clone 3
	launch_clone
	wait_for 30 leaps_to_end copy
	has_given_up copy 'the other nodes still see this node running'
	[ ! -e copy/state/repaired ]
}
