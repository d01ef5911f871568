#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Several nodes: membership as files and verbs show it, with real sockets. The swim
# tests check the protocol itself, in virtual time.

load ../helper
load members

@test "three nodes see each other, with the facts that each publishes" {
	start_node a --weight 50
	join_node b a
	join_node c b --client
	touch a/mnt/keys/k
	for id in a b c; do
		wait_for 10 peers_are "$id" "a b c self"
		for name in a b c; do
			wait_for 10 sees "$id" "$name" alive
			is "$id" "$name" id "$(fact "$name" self id)"
			is "$id" "$name" address "$(address "$name")"
			wait_for 10 is "$id" "$name" boot 1
			wait_for 10 is "$id" "$name" version \
				"$(ringfs version | cut -d ' ' -f 2)"
		done
		[ "$(readlink "$id/mnt/peers/self")" = "$id" ]
		wait_for 10 is "$id" a weight 50
		wait_for 10 is "$id" a keys 1
		wait_for 10 is "$id" b weight 100
		wait_for 10 is "$id" c weight 0
		wait_for 10 is "$id" c vnodes 0
		[ $(($(fact "$id" a vnodes) + $(fact "$id" b vnodes))) = 4096 ]
		wait_for 10 is "$id" c role client
		wait_for 10 is "$id" b role voter
	done
	wait_for 10 eval '[ "$(fact a b rtt_us)" -gt 0 ]'
	[ "$(fact a b incarnation)" -ge "$((1 << 32))" ]
	# The mtime says when the state began, and does not change.
	before=$(stat -c %y c/mnt/peers/*)
	for i in {1..20}; do [ "$(stat -c %y c/mnt/peers/*)" = "$before" ]; done
	[ "$(stat -c %Y a/mnt/peers/b)" = "$(fact a b since | cut -d . -f 1)" ]
	cluster=$(jq -r .cluster a/mnt/status/json)
	[ "$(jq -r .cluster c/mnt/status/json)" = "$cluster" ]
	grep -q "^cluster $cluster\$" b/state/identity
}

@test "the port accepts TCP connections" {
	start_node a
	at=$(address a)
	exec 9<>"/dev/tcp/${at%:*}/${at##*:}"
	exec 9>&-
	sees a self alive
}

is_ok() { # ID
	[ "$(ringfs status -m "$1/mnt" | head -n 1)" = ok ]
}

@test "members, status and metrics show all nodes" {
	three_nodes
	run -0 ringfs members -m a/mnt
	[ "$(awk 'NR > 1 { print $1, $2, $8 }' <<<"$output")" = \
		"$(for id in a b c; do echo "$id alive $(address $id)"; done)" ]
	run -0 ringfs members --json -m b/mnt
	[ "$(jq -r '[.nodes[].name] | sort | join(" ")' <<<"$output")" = "a b c" ]
	[ "$(jq -r '.nodes[] | select(.self) | .name' <<<"$output")" = b ]
	run -0 ringfs ring -m c/mnt
	[ "$(awk 'NR > 1 { n += $2 } END { print NR - 1, n }' <<<"$output")" = \
		"3 4096" ]
	wait_for 10 is_ok a
	run -0 ringfs status -m a/mnt
	says $'\nnodes 3'
	grep -qx 'ringfs_members{state="alive"} 3' a/mnt/status/metrics.prom
	grep -qx 'ringfs_node_alive{node="c"} 1' a/mnt/status/metrics.prom
	[ "$(jq .gossip.alive a/mnt/status/json)" = 3 ]
	[ "$(jq .gossip.packets_in a/mnt/status/json)" -gt 0 ]
}

@test "a node that appears, changes and disappears raises CREATE, MODIFY and DELETE" {
	need inotifywait
	start_node a
	watch a
	join_node b a --client # a voter's stop would leave a without a majority
	wait_for 10 heard a CREATE b
	run ! heard a CREATE a
	stop_node b
	wait_for 10 heard a MODIFY b
	wait_for 10 sees a b dead
	: >events.a
	rm a/mnt/peers/b
	wait_for 10 heard a DELETE b
	[ "$(grep -c 'DELETE b' events.a)" = 1 ]
	peers_are a "a self"
}

@test "changes of weight raise events; counted packets do not" {
	need inotifywait
	start_node a
	join_node b a
	stop_node b
	wait_for 10 sees a b dead
	watch a
	start_node b --join "$(address a)" --weight 7
	wait_for 10 is a b weight 7
	wait_for 10 heard a MODIFY b
	packets() { jq .gossip.packets_in a/mnt/status/json; }
	# By then the other events of b's start have arrived.
	before=$(packets)
	wait_for 10 eval "((\$(packets) > $before + 20))"
	: >events.a
	before=$(packets)
	wait_for 10 eval "((\$(packets) > $before + 20))"
	[ ! -s events.a ]
}

on_disk() { # ID SQL: reads a copy, as nobody else can open a database in use
	rm -rf copy
	cp -r "$1/state/gossip" copy
	sqlite3 -readonly copy/records.db "$2"
}

@test "sqlite3 can read the gossip database: a copy while it is in use" {
	need sqlite3
	start_node a
	db() { on_disk a "$@"; }
	knows() { [ "$(db "SELECT count(*) FROM records WHERE name = 'version'")" = 1 ]; }
	wait_for 5 knows
	run -0 db .schema
	[[ $output == *"what members have said"* ]]
	run -5 sqlite3 a/state/gossip/records.db "DELETE FROM records"
	says "database is locked"
	crash_node a
	run -0 sqlite3 -readonly a/state/gossip/records.db "PRAGMA integrity_check"
	output_is <<<ok
	start_node a
	knows
}

@test "a killed node is dead; restarted, it is alive in its next life" {
	three_nodes
	id=$(fact a b id)
	incarnation=$(fact a b incarnation)
	crash_node b
	wait_for 10 sees a b dead
	wait_for 10 sees c b dead
	start_node b --join "$(address a)"
	wait_for 10 sees a b alive
	wait_for 10 sees c b alive
	is a b id "$id"
	wait_for 10 is a b boot 2
	[ "$(fact a b incarnation)" -gt "$incarnation" ]
	wait_for 10 peers_are b "a b c self"
}

@test "I2: restarted on another port, it is the same member at another address" {
	three_nodes
	old=$(address b)
	crash_node b
	start_node b --join "$(address a)"
	[ "$(address b)" != "$old" ]
	wait_for 10 is a b address "$(address b)"
	wait_for 10 sees a b alive
	wait_for 10 is c b address "$(address b)"
	peers_are a "a b c self"
}

@test "an unmount is no leave: the others expect the node back" {
	start_node a
	join_node b a
	wait_for 10 peers_are a "a b self"
	ringfs umount b/mnt
	wait_for 10 sees a b dead
	rm b.pid
	start_node b
	wait_for 10 sees a b alive
}

@test "leave is announced, unmounts, and keeps the state" {
	three_nodes
	pid=$(pid_of b)
	rm b.pid
	run -0 ringfs leave -m b/mnt
	[ -z "$output" ]
	gone "$pid"
	wait "$pid"
	run ! is_mounted "$PWD/b/mnt"
	wait_for 10 sees a b left
	wait_for 10 sees c b left
	run -0 ringfs members -m a/mnt
	says "left"
	[ "$(jq .gossip.left a/mnt/status/json)" = 1 ]
	start_node b # I9: it comes back
	wait_for 10 sees a b alive
	wait_for 10 sees c b alive
	wait_for 10 is a b boot 2
}

@test "the last node can leave, too" {
	start_node a
	pid=$(pid_of a)
	rm a.pid
	run -0 ringfs leave --timeout 5 -m a/mnt
	wait "$pid"
}

@test "I7: after all nodes were stopped, they find each other without --join" {
	three_nodes
	at=()
	for id in a b c; do at+=("$(address $id)"); done
	for id in a b c; do stop_node $id; done
	for i in 0 1 2; do
		id=$(cut -c $((i + 1)) <<<abc)
		launch_node "$id" --bind "${at[i]}"
	done
	for id in a b c; do wait_for 15 serves $id; done
	for id in a b c; do
		for name in a b c; do wait_for 15 sees $id $name alive; done
	done
}

@test "rm peers/NAME forgets the dead, on all nodes, and refuses the living" {
	three_nodes
	run -1 rm a/mnt/peers/b
	says "Device or resource busy"
	run -1 rm a/mnt/peers/self
	says "Device or resource busy"
	run -1 rm a/mnt/peers/a
	says "Device or resource busy"
	run -1 rm a/mnt/peers/none
	says "No such file or directory"
	run -1 ringfs forget -m a/mnt b none
	says "'b': Device or resource busy (the member is alive)"
	says "'none': No such file or directory"
	stop_node b
	wait_for 10 sees a b dead
	wait_for 10 sees c b dead
	wait_for 5 rm a/mnt/peers/b # when its lease is over
	peers_are a "a c self"
	wait_for 10 peers_are c "a c self"
	start_node b --join "$(address a)" # a forgotten node may join again
	wait_for 10 sees a b alive
	stop_node c
	wait_for 10 sees a c dead
	run -0 ringfs forget -m a/mnt c
	peers_are a "a b self"
}

@test "ctl forgets, too, and reports what it cannot forget" {
	need inotifywait
	start_node a
	join_node b a
	run -1 bash -c 'echo forget b >a/mnt/ctl'
	says "Device or resource busy"
	stop_node b
	wait_for 10 sees a b dead
	watch a
	# When its lease is over.
	wait_for 5 bash -c 'echo forget b >a/mnt/ctl'
	peers_are a "a self"
	wait_for 10 heard a DELETE b
	exec 9<>a/mnt/ctl
	printf 'forget b\njoin x\nkey-use 0123\nkey-use 0123456789abcdef\n' >&9
	run -0 cat <&9
	exec 9>&-
	[ "$output" = $'ENOENT b\nEINVAL x\nEINVAL 0123\nENOENT 0123456789abcdef' ]
}

@test "of two members with the same name the first keeps it" {
	three_nodes
	wait_for 10 grep -qx 'voters 3' a/mnt/status/quorum
	crash_node b
	wait_for 10 sees a b dead
	# The name of a dead member may be taken ...
	mv b old
	join_node b a
	wait_for 10 sees a b alive
	id=$(fact b self id)
	is a b id "$id"
	old=$(awk '$1 == "node" { print $2 }' old/state/identity)
	sees a "b~${old:0:8}" dead
	# ... and its former owner does not get it back.
	refuses 78 old --name b --join "$(address a)"
	says "has the name b; wait, or choose another"
	wait_for 10 sees a b alive
	is a b id "$id"
	start_node old --name d
	wait_for 10 sees a d alive
	is a d id "$old"
}

n_on_disk() { # ID: how many members it would know after a power failure
	on_disk "$1" 'SELECT count(*) FROM members'
}

@test "a member that was forgotten stays so after a power failure" {
	need sqlite3
	start_node a
	for _ in {1..5}; do # the disk may be slow, but not each time
		rm -rf b
		join_node b a
		wait_for 10 sees a b alive
		wait_for 10 eval '(($(n_on_disk a) == 1))'
		crash_node b
		wait_for 10 sees a b dead
		echo x >a/mnt/model/x # the next second brings no ordinary write
		ringfs forget -m a/mnt b
		sleep 0.4
		(($(n_on_disk a) > 0)) || return 0
	done
	fail "it remains on disk"
}

@test "holes 12: when a copied state starts, the older process stops with status 78" {
	start_node a
	join_node b a
	# Wait until its log is at rest: a copy cannot replace a process that has
	# acknowledged more than the copy contains.
	wait_for 10 is a b role voter
	cp -r b/state copy
	pid=$(pid_of b)
	mkdir c
	mv copy c/state
	rm c/state/lock
	start_node c --name b --join "$(address a)"
	wait_for 10 gone "$pid"
	rm b.pid
	exits_with 78 "$pid"
	grep -q "was copied or restored" log/b
	wait_for 10 sees a b alive
	is a b address "$(address c)"
	# Further starts of it fail as well.
	refuses 78 b
	says "a later start of this node was in the cluster"
}

@test "holes 12: a restored state learns of its later lives, and ends with status 78" {
	three_nodes
	stop_node b
	cp -r b/state backup
	for _ in 1 2; do
		start_node b
		stop_node b
	done
	rm -r b/state
	mv backup b/state
	refuses 78 b
	says "was copied or restored"
}

@test "UP-28: join reports invalid and unreachable addresses" {
	start_node a
	join_node b a
	run -0 ringfs join -m b/mnt "$(address a)"
	sees b a alive
	run -64 ringfs join -m b/mnt 7400
	says "is not a host name or an IP address"
	run -75 ringfs join --timeout 1 -m b/mnt 127.0.0.1:1
	says "127.0.0.1:1"
	run -1 bash -c 'echo join nowhere >b/mnt/ctl'
	says "Invalid argument"
}

@test "only the mount's owner and root may administer" {
	need root setpriv
	chmod o+x "$BATS_RUN_TMPDIR"
	start_node a --group 23456
	join_node b a --client # so that its death costs no majority
	stop_node b
	wait_for 10 sees a b dead
	as() { setpriv --reuid 12346 --regid 12346 --groups 23456 "$@"; }
	as touch a/mnt/keys/k # the group may work
	run -1 as rm -f a/mnt/peers/b
	says "Operation not permitted"
	for verb in "join 127.0.0.1:1" leave "forget b" key-add; do
		run ! as bash -c "echo $verb >a/mnt/ctl"
		[[ $output == *"Permission denied"* || \
			$output == *"Operation not permitted"* ]]
	done
	run -77 as "$RINGFS_BIN" leave -m a/mnt
	run -77 as "$RINGFS_BIN" forget -m a/mnt b
	run -77 as "$RINGFS_BIN" keys add -m a/mnt
	peers_are a "a b self"
	n_keys a 1
	as cat a/mnt/status/keyring a/mnt/peers/b >/dev/null
}

@test "status/quorum shows --expect while a node joins" {
	launch_node a --expect 3
	wait_for 10 grep -qx joining a/mnt/status/state
	grep -qx 'expect 3' a/mnt/status/quorum
	stop_node a
	start_node a
	grep -qx 'expect 1' a/mnt/status/quorum
}

completes() { # ANSWERS WORD...: the last word is the current one
	local want=$1
	shift
	# shellcheck disable=SC2016
	[ "$(bash --norc -c 'source "$0"
		COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
		COMP_LINE=$* COMP_POINT=${#COMP_LINE}
		_ringfs
		printf "%s\n" "${COMPREPLY[@]}" | sort | xargs' \
		"$ROOT/fs/cli/ringfs.bash-completion" \
		"$RINGFS_BIN" "$@" 3>&-)" = "$want" ]
}

@test "completion knows members and keys" {
	start_node a
	join_node b a
	wait_for 10 peers_are a "a b self"
	wait_for 10 completes "a b" forget -m a/mnt ""
	wait_for 10 completes "add list remove use" keys ""
	wait_for 10 completes "$(used a)" keys -m a/mnt use ""
	wait_for 10 completes "local" mount --preset lo
}

@test "join and repair --join use the default port, as mount does" {
	local host=127.$((BASHPID / 250 % 250 + 1)).$((BASHPID % 250)).1
	BIND=$host:7400 start_node a
	join_node b a
	run -0 ringfs join -m b/mnt "$host"
	stop_node b
	stop_node a
	run -1 ringfs repair --dry-run --state b/state --join "${host%1}2"
	says "${host%1}2:7400"
}
