#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Unseen offers leave a node where nobody watches recover/. The times and the choice of
# the receiver are tested in ring_cluster_forward_test.c.
#
# A test must not look into the recover/ of such a node. To show that a key stays, it waits
# until a younger key has left another node.
# shellcheck disable=SC2016 # evaluated later
load ../helper
load ../hosts
load ../cluster
load ../lib/unwatched

local_setup() {
	need fuse inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
}

offer_to() { # ID KEY
	insist bash -c "echo offer $2 >$1/mnt/ctl"
}

is_offered_to() { # ID KEY
	[ "$(xattr n1 "$2" holder)" = "$1" ]
}

@test "each offer of a node without a script goes to one node with a script" {
	cluster 3
	watch n1 recover
	watchers=("$WATCHER")
	watch n2 recover
	watchers+=("$WATCHER")
	for key in a b c d; do offer_to n3 $key; done
	export RINGFS=$PWD/n3/mnt
	ls n3/mnt
	df n3/mnt
	ringfs status --check
	ringfs top -n 1
	ringfs list -l
	ringfs show a
	ringfs route a
	ringfs queue /
	ringfs history
	ringfs backup file
	ringfs once job -- true
	ringfs lead service -- true
	ringfs claim claimed
	mv n3/mnt/{owned,parked}/claimed
	ringfs retry claimed
	ringfs finish --force claimed
	ringfs submit --at +1h later
	run ! ringfs wait --timeout 100ms later
	ringfs cancel later
	ringfs submit -Q q job
	ringfs work -Q q --once -- true
	ringfs upgrade
	wait_for 60 heard n1 'recover CREATE [abcd]$' 2
	wait_for 60 heard n2 'recover CREATE [abcd]$' 2
	inherited 'a b c d' n1 n2 n3
	kill "${watchers[@]}"
}

@test "a node keeps its offers after an upgrade or a restart under its watcher" {
	MEMBER_ARGS=(--persistent --restart-grace 1m)
	cluster 4
	watch n1 recover
	watchers=("$WATCHER")
	watch n2 recover
	watchers+=("$WATCHER")
	watch n3 recover
	watchers+=("$WATCHER")
	offer_to n2 upgraded
	offer_to n3 restarted
	ringfs upgrade -m n2/mnt
	kill_node n3
	back 3 "${MEMBER_ARGS[@]}"
	for key in a b c; do offer_to n4 $key; done
	for id in n1 n2 n3; do wait_for 60 heard $id 'recover CREATE [abc]$' 1; done
	is_offered_to n2 upgraded
	is_offered_to n3 restarted
	kill "${watchers[@]}"
}

@test "a node with a busy worker keeps its offers, and gets those of others" {
	cluster 3
	offer_to n1 first
	exec {take}<>n1/mnt/take
	read -r <&$take
	offer_to n2 second
	spawn ringfs work -m n2/mnt -- sh -c 'exec sleep 1000'
	worker=$!
	wait_for 20 shows n2 owned second
	ringfs upgrade -m n1/mnt
	pause 2 # A take makes its node attract offers for 1.5 s.
	for key in a b; do offer_to n3 $key; done
	wait_for 60 eval '[ "$({ xattr n1 a holder && echo && xattr n1 b holder; } | sort | xargs)" = "n1 n2" ]'
	exec {take}<&-
	kill "$worker"
	wait "$worker" || true
}

@test "a slow listing is not an idle worker, unlike a shell's redirection" {
	need perl
	cluster 3
	watch n1 recover
	offer_to n1 running
	spawn perl -e '$| = 1; opendir my $d, shift or die; print "open\n"; sleep' n2/mnt/recover >listing
	lister=$!
	wait_for 20 grep -q open listing
	pause 2 # An idle worker attracts keys after 0.1 s.
	is_offered_to n1 running
	exec {dir}<n3/mnt/recover
	wait_for 20 shows n3 recover running
	exec {dir}<&-
	kill "$WATCHER" "$lister"
}

@test "unseen offers leave a node after du(1), or after its script has ended" {
	need_prune
	cluster 3
	du -s n2/mnt || true
	watch n3 recover
	offer_to n3 running
	wait_for 20 heard n3 'recover CREATE running$' 1
	kill "$WATCHER"
	for id in n2 n3; do wait_for 20 is_unwatched $id; done
	watch n1 recover
	offer_to n2 a
	offer_to n3 b
	wait_for 60 heard n1 'recover CREATE [ab]$' 2
	is_offered_to n3 running
	kill "$WATCHER"
}

@test "a job that was announced before a partition gets no late event after it" {
	need_prune
	MEMBER_ARGS=(--restart-grace 1m)
	cluster 3
	watch n3 recover
	offer_to n3 running
	wait_for 20 heard n3 'recover CREATE running$' 1
	kill "$WATCHER"
	wait_for 20 is_unwatched n3
	kill -STOP "$(pid_of n1)" "$(pid_of n2)"
	wait_for 20 eval '[ -z "$(ls n3/mnt/recover)" ]'
	wait_for 20 is_unwatched n3
	kill -CONT "$(pid_of n1)" "$(pid_of n2)"
	wait_for 20 eval 'touch n3/mnt/keys/caught-up-$RANDOM'
	offer_to n3 unseen
	is_offered_to n3 running
	watch n3 recover
	wait_for 30 heard n3 'recover CREATE unseen$' 1
	wait_for 20 has_announced n3/mnt
	heard n3 'recover CREATE running$' 0
	kill "$WATCHER"
}
