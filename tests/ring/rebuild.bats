#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A node that replaces a dead voter votes before it is ready. sim/voters.bats tests
# the time limits.

load ../helper
load ../hosts
load ../cluster

three_voters() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	hosts 4
	cluster 3
	cp "$(key_of n1)" key
}

local_teardown() {
	local pid
	[ -e "$BATS_TEST_TMPDIR/in-background" ] || return 0
	pid=$(<"$BATS_TEST_TMPDIR/n4/state/lock")
	kill "$pid"
	wait_for 20 gone "$pid"
}

# Start node K with an empty state, and return as soon as it is ready.
rebuild() { # K VIA
	rm -r "n$1"/state*
	cp key "key$1"
	start_on "$1" "n$1" --key-file "$PWD/key$1" --join "$(addr "$2")"
}

# Mount n4 in the background while a voter is dead. It cannot get the vote before
# heal, because it does not reach the leader. Sets MOUNT to the pid of the command.
mount_without_vote() {
	local leader dead via
	leader=$(leader n1)
	dead=$(others 3 "$leader" | head -n 1)
	via=$(others 3 "$leader" "$dead")
	crash_node "$dead"
	wait_for 20 sees "$via" "$dead" dead
	split 4 "${leader#n}"
	mkdir -p n4/mnt
	spawn "$TOOLS/listen" "$PWD/notify" >told
	wait_for 10 test -S notify
	touch in-background
	NOTIFY_SOCKET=$PWD/notify spawn nsenter --net="/run/netns/$(host_ns 4)" \
		"$RINGFS_BIN" mount --state n4/state --name n4 --bind "$(addr 4)" \
		--key-file "$PWD/key" --join "$(addr "${via#n}")" n4/mnt
	MOUNT=$!
	wait_for 20 grep -q '^STATUS=.*waiting for a vote' told
}

@test "holes 42: all voters are rebuilt in turn, each as soon as the previous one is ready" {
	three_voters
	ringfs submit -m n1/mnt job
	stop_node n1
	wait_for 20 sees n2 n1 dead
	rebuild 1 2
	crash_node n2 # These two are rebuilt before they are known to be dead.
	rebuild 2 3
	cut_power n3
	rebuild 3 1
	cut_power n1
	can_claim n3 after
	shows n3 keys job
}

@test "holes 42: a replacement serves at once, but mount, sd_notify and the state wait for its vote" {
	three_voters
	mount_without_vote
	can_claim n4 meanwhile
	is n4 joining
	grep 'will be ready when no voter is missing' n4/mnt/status/reason
	grep -qx 'ringfs_ready 0' n4/mnt/status/metrics.prom
	grep -qx 1 n4/mnt/status/writable
	run ! grep READY told
	run ! gone "$MOUNT"
	heal
	wait "$MOUNT"
	grep -qx 'tolerates 1' n4/mnt/status/quorum
	is n4 ready
	wait_for 10 grep -qx READY=1 told
}

@test "an upgrade of a node that waits for its vote lets mount return" {
	three_voters
	mount_without_vote
	ringfs upgrade -m n4/mnt
	wait_for 10 gone "$MOUNT"
	wait "$MOUNT"
	wait_for 10 grep -qx READY=1 told
}
