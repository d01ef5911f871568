#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# At the top level, `work` gets its keys through a session on ctl. Its keys must behave
# like those of a worker that locks files in recover/.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands
load ../../lib/take
load ../../lib/session

@test "work uses a session, also with --only" {
	one_node
	submit "$M" a b
	start_work a --only a -- sh -c "$HOLD"
	wait_for 10 ran 1
	start_work a -- sh -c "$HOLD"
	wait_for 20 ran 2
	is_held_by a ctl
	is_held_by b ctl
	end_commands a b
	stop_work
}

@test "a running key is locked until it is finished, also after an upgrade" {
	one_node --recover-after 1s
	submit "$M" k
	start_work a -- sh -c "$HOLD"
	wait_for 10 ran 1
	run -1 flock -n 0 <"$M/owned/k"
	ringfs upgrade
	run -1 flock -n -s 0 <"$M/keys/k"
	touch "$M/keys/abandoned"
	wait_for 20 has_failures "$M" abandoned 1
	rm "$M/keys/abandoned"
	has_failures "$M" k 0
	spawn sh -c 'exec flock 0 <"$0"' "$M/owned/k" 2>"$RAN.err"
	local waiter=$!
	wait_for 10 in_flock "$waiter"
	end_commands k
	wait_for 10 grep -q 'Stale file handle' "$RAN.err"
	stop_work
}

@test "watchers see each key arrive in recover/ and pass through owned/" {
	one_node
	start_work a -- sh -c "$HOLD"
	watch a recover owned
	local i
	for i in 1 2 3 4 5; do
		ringfs submit "k$i"
		wait_for 10 heard a "(recover|owned) CREATE k$i" 2
		end_commands "k$i"
		wait_for 10 heard a "(recover|owned) DELETE k$i" 2
	done
	kill "$WATCHER"
	stop_work
}

@test "without --handover, a key in release/ keeps running until it is cancelled" {
	one_node --claims owner
	submit "$M" kept cancelled
	start_work a -j 2 -- sh -c "$HOLD"
	wait_for 10 ran 2
	join_node b a
	ringfs drain
	wait_for 20 shows a release kept
	wait_for 20 shows a release cancelled
	echo cancel cancelled >"$M/ctl"
	wait_for 10 shows a parked cancelled
	is_held_by kept ctl
	end_commands kept
	wait_for 10 hides a keys kept
	stop_work
}

@test "work still runs a key that was offered to its node before the drain began" {
	one_node
	submit "$M" k
	wait_for 10 shows a recover k
	echo drain >"$M/ctl"
	wait_for 10 is a draining
	start_work a -- true
	wait_for 10 has_no_keys "$M"
	stop_work
}

@test "after a take that is refused, work gets the key later" {
	local disk=$BATS_TEST_TMPDIR/disk
	echo ok >"$disk"
	RINGFS_DISK=$disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		one_node --op-timeout 500ms
	ringfs submit k
	echo stuck >"$disk"
	start_work a -- sh -c 'echo "$RINGFS_ATTEMPTS" >>"$RAN"'
	wait_for 10 is a isolated
	echo ok >"$disk"
	wait_for 20 has_no_keys "$M"
	[ "$(<"$RAN")" = 0 ]
	stop_work
}

submit_as_nobody() { # ITEM...
	setpriv --reuid 65534 --regid 65534 --clear-groups \
		"$BATS_TEST_TMPDIR/ringfs" submit -m "$M" "$@"
}

@test "another user's unsafe items stay untouched for other workers, also after an upgrade" {
	need root setpriv
	chmod a+x "$BATS_RUN_TMPDIR"
	install "$RINGFS_BIN" "$BATS_TEST_TMPDIR/ringfs"
	one_node --group 65534 --allow-other
	start_work a -- sh -c 'echo "$0" >>"$RAN"'
	submit_as_nobody ../first safe/1
	wait_for 10 ran 1
	ringfs upgrade
	submit_as_nobody ../{1..30} safe/2
	wait_for 10 grep -q 'further such items' "$(log_of work)"
	wait_for 10 ran 2
	[ "$(xargs <"$RAN")" = "safe/1 safe/2" ]
	run -0 getfattr --absolute-names -n user.ring.reason "$M"/recover/*
	[ "$(grep -c '"submitted"' <<<"$output")" = 31 ]
	run -0 ringfs work --once --unsafe-items -- echo
	printf '%s\n' ../first ../{1..30} | output_is
	stop_work
}

@test "64 slots share a backlog with take and flock, and each key runs once" {
	one_node
	local note='echo "$0" >>"$RAN"'
	start_work a -j 32 -- sh -c "$note"
	start_work a -j 32 -- sh -c "$note"
	start_work a --only '*7' -- sh -c "$note"
	block_reader "$M" reader
	seq 1000 | ringfs submit -
	wait_for 60 ran 999
	wait_for 10 test -s "$BATS_TEST_TMPDIR/reader"
	end_process "$READER"
	wait_for 20 has_no_keys "$M"
	sort -n "$RAN" | diff - <(seq 1000)
	stop_work
}

@test "a killed worker's key fails once, although an earlier command has left a daemon" {
	one_node
	ringfs submit first k
	start_work a -- sh -c '[ "$0" != first ] || exec setsid -f sleep 600; '"$HOLD"
	wait_for 10 ran 1
	end_process "${WORKERS[@]}"
	wait_for 20 shows a recover k
	has_failures "$M" k 1
	hides a keys first
}

@test "after a restart of the daemon, a retaken key is locked, and all slots are used" {
	one_node --restart-grace 5m
	submit "$M" a
	start_work a -j 2 -- sh -c "$HOLD"
	wait_for 10 ran 1
	crash_node a
	start_node a --restart-grace 5m
	wait_for 20 shows a owned a
	run -1 flock -n 0 <"$M/owned/a"
	submit "$M" b
	wait_for 10 ran 2
	end_commands a b
	wait_for 10 has_no_keys "$M"
	ran 2
	stop_work
}

@test "a partitioned worker loses its key to another node, and gets new keys after the partition heals" {
	cluster 3
	start_work n3 -j 2 -- sh -c 'exec 9>"$RAN.$0.lock"; flock 9; '"$HOLD"
	submit "$(mnt n1)" k
	wait_for 20 ran 1
	split 3 "1 2"
	wait_for 30 inherited k n1 n2
	flock -n "$RAN.k.lock" true
	run -75 ringfs work --once -m "$(mnt n3)" -- true
	heal
	wait_for 30 is_healed n1 n2 n3
	end_commands k later-{1..6}
	submit "$(mnt n1)" later-{1..6}
	wait_for 30 has_no_keys "$(mnt n1)"
	ran 8
	stop_work
}

# Without events, a worker that lists does not notice the loss before its command exits.
@test "a key that its command gives back is not finished, although the command succeeds" {
	one_node
	local herald only target key
	local job='[ ! -e "$0/$2" ] || exec touch "$0/$2.again"
		touch "$0/$2"; exec mv "$RINGFS_NOTE" "$RINGFS/$1/"'
	herald=$(herald_of a)
	for only in '' '--only=*'; do
		for target in recover submit; do
			key=$target${#only}
			submit "$M" "$key"
			wait_for 10 shows a recover "$key"
			wait_for 10 has_announced "$M"
			kill -STOP "$herald"
			run ringfs work --once ${only:+"$only"} -- sh -c "$job" "$BATS_TEST_TMPDIR" $target
			kill -CONT "$herald"
			[ -e "$BATS_TEST_TMPDIR/$key" ]
			[ -e "$BATS_TEST_TMPDIR/$key.again" ] || echo "force $key" >"$M/ctl" # it must exist
		done
	done
}

# Load can only make the command live longer. unit/cli/work_core_test.c has the exact time.
@test "a command that removes its key or moves RINGFS_NOTE is stopped after a grace period" {
	one_node --shared-commits
	wait_for 10 test -e "$M/take"
	local call
	for call in 'rm "$RINGFS/owned/k"' 'mv "$RINGFS_NOTE" "$RINGFS/done/"'; do
		ringfs submit k
		run -1 ringfs work --once -- sh -c "date +%s%3N >'$RAN.ms'; $call; exec sleep 1000"
		(($(date +%s%3N) - $(<"$RAN.ms") >= 900))
		[[ $output == *'no longer held here'* ]]
	done
}

@test "a worker session is told whether its key was finished by name or through the attempt's path" {
	need getfattr
	one_node
	wait_for 10 test -e "$M/take"
	ringfs submit by-name by-path
	exec 8<>"$M/ctl"
	printf 'worker\nwant n=1:2\n' >&8
	spawn sh -c 'exec cat <&8' >"$RAN.records"
	exec 8>&-
	wait_for 10 shows a owned by-path
	rm "$M/owned/by-name"
	rm "$M/$(getfattr --absolute-names --only-values -n user.ring.path "$M/owned/by-path")"
	wait_for 10 grep -q '^lost.* path=' "$RAN.records"
	grep -qx 'lost token=[0-9:]* finished=1:1' "$RAN.records"
	kill $!
}

@test "a worker session that stops reading loses its key, and gets no others until it reads again" {
	one_node
	wait_for 10 test -e "$M/take"
	exec 8<>"$M/ctl"
	printf 'worker\nwant n=3:100\n' >&8
	ringfs submit first
	wait_for 10 shows a owned first
	start_work a -- true 8>&-
	wait_for 20 has_no_keys "$M"
	stop_work
	ringfs submit second
	wait_for 10 shows a recover second
	spawn sh -c 'exec cat <&8' >"$RAN.records"
	exec 8>&-
	wait_for 10 grep -q '^key key=6:second' "$RAN.records"
	[ "$(grep -c '^key key=5:first' "$RAN.records")" = 1 ]
	kill $!
}
