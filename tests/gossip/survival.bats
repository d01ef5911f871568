#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Acknowledged values and events survive restarts, older disks and departures.

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	if is_mounted "$BATS_TEST_TMPDIR/n2/state"; then
		umount -l "$BATS_TEST_TMPDIR/n2/state"
	fi
	cd /
}

has_values() { # ID "NAME:VALUE..."
	[ "$(cd "$1/mnt/model" && grep -r . | sort | xargs)" = "$2" ]
}

has_room() { # ID
	! has_condition "$1" disk_full
}

voter_and_client() {
	hosts 2
	member 1
	member 2 --client
}

@test "S1: an outdated node that starts first rolls back no value" {
	voter_and_client
	echo old | tee n1/mnt/model/{conf,flag}
	wait_for 10 has_values n2 "conf:old flag:old"
	split 1 2
	rm n1/mnt/model/flag
	echo new | tee n2/mnt/model/{conf,other}
	stop_nodes
	heal
	back 1
	back 2 --client
	for id in n1 n2; do wait_for 10 has_values $id "conf:new other:new"; done
	grep "no other member has confirmed .* model/" "$(log_of n2)"
}

@test "S9: a restarted node has the current values when it is ready" {
	voter_and_client
	echo old >n2/mnt/model/conf
	wait_for 10 has_values n1 conf:old
	stop_node n2
	head -c 60000 /dev/zero | tee n1/mnt/model/large{1..20} >/dev/null # several messages
	echo new >n1/mnt/model/conf
	stop_node n1
	wire delay 20000 0
	launch_again 2 --client
	launch_again 1
	started n2
	# A busy machine can reach the time limit.
	grep -x new n2/mnt/model/conf || grep 'may be outdated' "$(log_of n2)"
}

# Restart n1 so that it learns of a value, but cannot fetch it. A new name is announced only
# after a delay, which can outlast the restart. So wait until a third node has it.
restart_without_tcp() {
	hosts 3
	member 1
	member 2 --client
	member 3 --client
	all_see 3
	stop_node n1
	seq 5000 >n2/mnt/model/conf # too long for a datagram
	wait_for 10 grep -qx 5000 n3/mnt/model/conf
	wire tcp 1 0
	back 1
}

@test "S9: a restarted node that cannot fetch the values warns, and becomes ready" {
	restart_without_tcp
	wait_for 20 grep 'may be outdated' "$(log_of n1)"
	wire tcp 1 1
	wait_for 20 grep -qx 5000 n1/mnt/model/conf
}

# A daemon that waits for values in vain warns before it serves the mount.
upgrades_without_warning() { # ID
	local before
	before=$(grep -c 'may be outdated' "$(log_of "$1")") || true
	ringfs upgrade -m "$1/mnt" || return
	[ "$(grep -c 'may be outdated' "$(log_of "$1")")" = "$before" ]
}

@test "S9: an upgrade does not wait for values" {
	restart_without_tcp
	# A busy machine can reach the time limit, but not each time.
	wait_for 20 upgrades_without_warning n1
	[ ! -e n1/mnt/model/conf ]
	wire tcp 1 1
	wait_for 20 grep -qx 5000 n1/mnt/model/conf
}

@test "S9: a restarted node does not wait for the values of a member that is down" {
	voter_and_client
	stop_nodes
	back 1
	run -1 grep 'may be outdated' "$(log_of n1)"
}

@test "a removal that was saved before a crash spreads no later than the next change" {
	voter_and_client
	echo old | tee n2/mnt/model/{conf,flag}
	wait_for 10 has_values n1 "conf:old flag:old"
	rm n2/mnt/model/flag
	echo new >n2/mnt/model/conf # saves the removal, and overtakes it
	wait_for 10 grep -qx new n1/mnt/model/conf
	crash_node n2
	back 2 --client
	echo back >n2/mnt/model/conf
	wait_for 10 grep -qx back n1/mnt/model/conf
	has_values n1 conf:back
}

@test "S4: after a partition the later change wins, and not the busier side" {
	voter_and_client
	split 1 2
	for i in 1 2 3; do echo "$i" | tee n1/mnt/{model/conf,events/t}; done
	rm n1/mnt/events/t
	pause 0.05 # stamps count milliseconds
	echo later | tee n2/mnt/{model/conf,events/t}
	heal
	wait_for 10 has_values n1 conf:later
	wait_for 10 grep -qx later n1/mnt/events/t
	has_values n2 conf:later
}

@test "S8: a returning node gets all retained events, even if the limit arrives last" {
	voter_and_client
	stop_node n2
	touch n1/mnt/events/t
	setfattr -n user.ring.retain -v 10000 n1/mnt/events/t
	seq -f %0200g 4000 | tee want >>n1/mnt/events/t # several messages
	setfattr -n user.ring.retain -v 20000 n1/mnt/events/t
	stop_node n1
	back 1
	back 2 --client
	wait_for 10 grep -q '4000$' n2/mnt/events/t
	sort n2/mnt/events/t* | cmp - want
}

@test "S8: a restarted node drops no events until it has heard whether the limit was raised" {
	voter_and_client
	touch n1/mnt/events/{raised,same}
	setfattr -n user.ring.retain -v 20 n1/mnt/events/{raised,same}
	seq 30 | tee -a n1/mnt/events/raised >>n1/mnt/events/same
	wait_for 10 grep -qx 30 n2/mnt/events/raised
	stop_node n1
	setfattr -n user.ring.retain -v 1000 n2/mnt/events/raised
	stop_node n2
	back 1
	seq 31 70 | tee -a n1/mnt/events/raised >>n1/mnt/events/same
	back 2 --client
	rotates() { echo more >>n1/mnt/events/same && ! grep -qx 1 n1/mnt/events/same.1; }
	wait_for 20 rotates
	echo 71 >>n1/mnt/events/raised
	cat n1/mnt/events/raised{.1,} | cmp - <(seq 71)
}

@test "S8: events from another node rotate a log at its limit" {
	voter_and_client
	touch n1/mnt/events/t
	setfattr -n user.ring.retain -v 10 n1/mnt/events/t
	for last in 7 14 21 28 35; do
		seq $((last - 6)) $last >>n1/mnt/events/t
		wait_for 10 grep -qx $last n2/mnt/events/t
	done
	seq 21 30 | cmp - n2/mnt/events/t.1
}

@test "ringfs tail waits for a node that restarts with --no-wait" {
	voter_and_client
	echo before >>n2/mnt/events/t
	spawn "$RINGFS_BIN" tail -n 1 -m n2/mnt t >got
	reader=$!
	wait_for 10 grep -qx before got
	unmount_nodes
	launch_again 2 --client --no-wait
	wait_for 10 test -e n2/mnt/status/state
	pause 1 # tail looks several times
	back 1
	echo after >>n1/mnt/events/t
	wait_for 20 grep -qx after got
	kill "$reader"
	wait "$reader"
}

@test "status reports a full disk for as long as values and events are refused" {
	need root
	mkdir -p n2/state
	mount -t tmpfs -o size=1G,mode=0700 none n2/state
	start_node n1
	join_node n2 n1
	run -1 has_condition n2 disk_full
	mount -o remount,size=64M n2/state
	run -1 cp /dev/zero n2/state/filler
	for i in {1..200}; do
		head -c 60000 /dev/zero | dd of="n2/mnt/model/$i" status=none || break
	done
	for id in n1 n2; do wait_for 10 has_condition $id disk_full; done
	mount -o remount,size=1G n2/state
	wait_for 20 has_room n2
	echo again | tee n2/mnt/{model/conf,events/t}
	wait_for 20 has_room n1
	stop_nodes
}

# A new node makes changes just before it stops or leaves. It waits only briefly, so on a
# busy machine it may report that they are unconfirmed, but not each time.
last_changes_arrive() { # stop|leave
	local id
	for id in "$1"{1..10}; do
		join_node "$id" n1 --client
		echo up >"$id/mnt/model/$id"
		wait_for 10 test -e "n1/mnt/model/$id"
		rm "$id/mnt/model/$id"
		echo "$id" >>"$id/mnt/events/down"
		[ "$1" = stop ] || ringfs leave -m "$id/mnt"
		stop_node "$id"
		grep "no other member has confirmed" "$(log_of "$id")" && continue
		wait_for 10 test ! -e "n1/mnt/model/$id"
		wait_for 10 grep -qx "$id" n1/mnt/events/down
		return
	done
	fail "the changes were never confirmed"
}

@test "S7: a node that stops or leaves first sends its last changes" {
	start_node n1
	last_changes_arrive stop
	last_changes_arrive leave
}

has_few_records() { # ID
	grep -Ex 'ringfs_gossip_records [0-9]{1,2}' "$1/mnt/status/metrics.prom"
}

@test "the metadata of 4096 former members is dropped, and that of a new member spreads" {
	start_node n1
	stop_node n1
	"$ROOT/tests/lib/former_records.py" n1/state traits 4096
	start_node n1
	join_node n2 n1 --client
	key=$(ringfs keys -m n1/mnt add)
	retry_on EBUSY ringfs keys -m n1/mnt use "$key"
	for id in n1 n2; do wait_for 30 has_few_records $id; done
	wait_for 10 grep -x 'role client' n1/mnt/peers/n2
	run -1 grep damaged "$(log_of n1)"
}
