# SPDX-License-Identifier: MIT
# Damage must not hide what else is wrong with a state, and must not go unreported.
load ../helper
load ../hosts
load ../cluster
load advice

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

@test "a damaged copy of a running node does not get its identity" {
	cluster 3
	claim_noted n3 precious
	stop_node n3
	cp -a n3/state copy
	rm copy/boot n3/state/boot
	follow 0 3 "repair --state n3/state"
	[[ $output == *'safe: yes: the log is sound'* ]]
	back 3
	all_see 3
	follow 0 3 "repair --state copy"
	[[ $output == *"/boot' is missing"*'copied or restored'*'as a new member'* ]]
	[[ $output == *'another --name'* && $output != *'values and events'* ]]
	is_whole precious
}

@test "damage does not hide that a node has left, or that a recovery has dropped it" {
	cluster 3
	claim_noted n1 precious
	wait_for 10 agree n1 n2 n3
	stop_node n1
	stop_node n2
	ringfs leave --force -m "$(mnt n3)"
	wait_for 20 gone "$(pid_of n3)"
	stop_node n3
	: >n3/state/store/keys.db
	follow 1 3 "repair --state n3/state --dry-run"
	[[ $output == *'the file is empty'*'has left with --force'*'safe: no'* ]]
	ringfs recover-quorum --state n1/state --yes-lose-what-only-they-had
	start_plain 1
	rm n2/state/boot
	flip "$(segment n3)" 4200
	for k in 2 3; do
		follow 0 $k "repair --state n$k/state"
		[[ $output == *'another generation'*'Keep the folder'* ]]
		back $k
	done
	is_whole precious
}

@test "repair does not take a lack of memory for damage" {
	local file
	need strace
	one_node
	stop_node a
	for file in identity boot wal/0000000000000001.seg; do
		run -71 strace -o /dev/null -P "a/state/$file" -e inject=read,pread64:error=ENOMEM \
			-E ASAN_OPTIONS=detect_leaks=0 "$RINGFS_BIN" repair --state a/state --force
		[[ $output == *'Cannot allocate memory'* && $output != *damage:* ]]
	done
}

@test "a single node warns of lost values, but not after a mere crash" {
	local damage g=a/state/gossip
	one_node
	echo kept >"$M/model/name"
	crash_node a
	one_node
	[ "$(<"$M/model/name")" = kept ]
	run ! grep 'may be lost' "$(log_of a)"
	for damage in "rm $g/records.db-wal" ": >$g/records.db" "flip $g/records.db-wal 100" "rm -r $g"; do
		echo "$damage" >"$M/model/name"
		crash_node a
		eval "$damage"
		: >"$(log_of a)"
		one_node
		wait_for 10 grep 'values and events that only this node had may be lost' "$(log_of a)"
	done
}

@test "a running node writes its values again if their database is removed" {
	one_node
	echo before >"$M/model/a"
	rm -r a/state/gossip
	echo after >"$M/model/b"
	crash_node a
	one_node
	[ "$(cat "$M"/model/{a,b} | xargs)" = 'before after' ]
}

restart() {
	stop_node a
	one_node
}

flip_markers() { # FILE
	local at
	grep -abo MARKER "$1" >places
	while IFS=: read -r at _; do flip "$1" "$at"; done <places
}

@test "an upgrade and a stop write values and events again if their database is damaged" {
	local ending damage g=a/state/gossip
	one_node
	echo MARKER >"$M/model/name"
	echo MARKER >>"$M/events/topic"
	ringfs upgrade
	restart
	[ ! -e $g.damaged-1 ]
	for ending in 'ringfs upgrade' restart; do
		for damage in "flip_markers $g/records.db" ": >$g/records.db" "rm -r $g"; do
			eval "$damage"
			$ending
			grep MARKER "$M/model/name"
			[ "$(grep -c MARKER "$M/events/topic")" = 1 ]
		done
	done
}

@test "an upgrade is refused while the values cannot be written again, and a backup has them" {
	one_node
	echo kept >"$M/model/name"
	# No name is free to set the database aside, and no new one can be created.
	mkdir a/state/gossip.damaged-{1..99}
	kill -STOP "$(pid_of a)"
	rm a/state/gossip/records.db
	mkdir a/state/gossip/records.db
	kill -CONT "$(pid_of a)"
	run -1 ringfs upgrade
	[[ $output == *"/gossip'"*'ringfs backup --stale FILE'* ]]
	ringfs backup --stale backup
	rmdir a/state/gossip/records.db
	restart
	[ "$(<"$M/model/name")" = kept ]
	stop_node a
	rm -r a/state
	one_node --restore backup
	[ "$(<"$M/model/name")" = kept ]
}

# Run the script of the daemon's container as n3, with this test's paths and options.
start_pod() {
	mkdir bin
	ln -s "$RINGFS_BIN" bin/ringfs
	sed -n '/^ *state=/,/^ *done$/p' "$ROOT/man/examples/daemonset.yml" |
		sed "s|/var/lib/ringfs|$PWD/n3/state|; s|/srv/ring|$PWD/n3/mnt|g; s|/key/key|secret|
			s|--group.*--elastic|--state n3/state --name n3 --bind $(addr 3)|
			s|ringfs:7400|$(addr 1)|; s|sleep 5|sleep 0.2|" >pod.sh
	PATH=$PWD/bin:$PATH spawn nsenter "--net=/run/netns/$(host_ns 3)" sh pod.sh >>log/n3 2>&1
	echo $! >n3.pid
}

@test "the pod of daemonset.yml waits for a repair, and keeps the node's key file" {
	cluster 3
	claim_noted n1 precious
	stop_node n3
	ringfs keygen secret
	cp "$(key_of n1)" n3/state/key
	flip "$(segment n3)" 4200
	rm n3/state/identity
	touch n3/state/repaired # Otherwise the daemon would repair itself.
	start_pod
	wait_for 20 grep -x paused log/n3
	follow 0 3 "repair --state n3/state"
	rm n3/state/paused
	started n3
	is_whole precious
}

@test "with --force and no quorum, a copy of a running node does not get its identity" {
	start_node a
	stop_node a
	mkdir copy
	cp -a a/state copy
	start_node a
	echo note >a/mnt/keys/precious
	run -0 ringfs repair --force --state copy/state \
		--join "$(awk '/^address/ { print $2 }' a/mnt/peers/self)"
	[[ $output == *'copied or restored'*'as a new member'* ]]
	start_node copy
	wait_for 10 test -e copy/mnt/keys/precious
	wait_for 10 test -e a/mnt/owned/precious
}

is_asking() { # K PID
	on "$1" ss -Htnp state established | grep "pid=$2,"
}

@test "a member that wakes up to old heartbeats does not make a repair safe" {
	local lead other late id pids=()
	need ss
	cluster 3
	lead=$(leader n1)
	read -r other late < <(others 3 "$lead" | xargs)
	kill -STOP "$(pid_of "$late")"
	claim_noted "$lead" precious
	cut_power "$lead" "$other"
	for id in "$lead" "$other"; do
		spawn nsenter "--net=/run/netns/$(host_ns "${id#n}")" \
			"$RINGFS_BIN" repair --state "$id/state" >"log/repair-$id"
		pids+=($!)
		wait_for 20 is_asking "${id#n}" $!
	done
	kill -CONT "$(pid_of "$late")"
	exits_with 1 "${pids[0]}"
	exits_with 1 "${pids[1]}"
	ls "$(segment "$lead")" "$(segment "$other")"
}
