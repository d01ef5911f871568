#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `map` repeats work only if it is really lost, and then says why.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

JOB=(sh -c 'echo $1 >>ran; seq $1' sh)

@test "map waits for output on a restarting node, and reruns the item only if the node stays down" {
	three_nodes
	ringfs map -m c/mnt -Q q -k -- "${JOB[@]}" <<<$'1000\n1' >first
	crash_node c
	sync a/mnt/status
	printf '%s\n' 1000 1 >list
	spawn "$RINGFS_BIN" map -m a/mnt -Q q --resume -a list -- "${JOB[@]}" >second 2>err
	local map=$!
	# The short output is replicated, and is fetched after the long one.
	wait_for 30 test -s second
	join_node c a
	wait $map
	cmp second <(seq 1 && seq 1000)
	[ "$(wc -l <ran)" = 2 ]
	run ! grep 'runs again' err

	crash_node c
	ringfs map -m a/mnt -Q q --resume -k -a list -- "${JOB[@]}" 2>err | cmp - first
	grep "'1000' had finished, but runs again: .* on c, which is down" err
	[ "$(sed 1,2d ran)" = 1000 ]
}

@test "map reports an interrupted command at once, and only once" {
	batch_node
	echo x >list
	spawn "$RINGFS_BIN" map -Q q -a list >out 2>err
	local map=$!
	spawn "$RINGFS_BIN" work -Q q -- sh -c 'touch begun; exec sleep 1000'
	local worker=$!
	wait_for 30 test -e begun
	kill -KILL $worker
	wait $worker || true
	wait_for 30 grep "'x' was interrupted on .*: its worker process died" err
	spawn "$RINGFS_BIN" work -Q q -- echo >/dev/null
	worker=$!
	wait $map
	kill $worker
	wait $worker
	[ "$(<out)" = x ]
	[ "$(grep -c interrupted err)" = 1 ]
}

@test "a resumed map does not repeat the report of an interruption, and counts every run" {
	batch_node
	echo x >m.in
	ringfs queue q attempts=3 backoff=10ms
	start m map -Q q
	start w work -Q q -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 30 ran 1
	kill -QUIT "${PID[w]}"
	wait "${PID[w]}" || true
	wait_for 30 grep "'x' was interrupted" m.err
	start w work -Q q -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 30 ran 2
	kill -KILL "${PID[w]}"
	ends w 137
	wait_for 30 grep "'x' was interrupted.*died" m.err
	kill "${PID[m]}"
	ends m 143

	run -1 ringfs map -Q q --resume -- sh -c 'echo >>ran; exit 3' <m.in
	[ "$(wc -l <ran)" = 4 ]
	[[ $output == *'(4 attempts)'* ]]
	[[ $output != *interrupted* ]]
	run -1 ringfs map -Q q --retry-failed -- false <m.in
	[[ $output == *'(3 attempts)'* ]]
}

@test "map reports a command that moves between two other nodes while it still runs" {
	three_nodes
	echo x >m.in
	start m map -m a/mnt -Q q
	start b work -m b/mnt -Q q -- sh -c 'touch begun; read -r _ <>never'
	wait_for 30 test -e begun
	start c work -m c/mnt -Q q -- sh -c 'until [ -e go ]; do sleep 0.1; done'
	wait_for 30 counts q workers 2
	kill -KILL "${PID[b]}"
	ends b 137
	wait_for 30 grep "'x' was interrupted on b" m.err
	touch go
	ends m 0
	[ "$(wc -l < <(grep interrupted m.err))" = 1 ]
	kill "${PID[c]}"
	ends c 0
}

@test "map names a barred node and its error once" {
	three_nodes
	seq 6 >m.in
	ringfs queue -m a/mnt q backoff=100ms attempts=0
	start m map -m a/mnt -Q q
	start b work -m b/mnt -Q q -- sh -c 'touch tried$0; exit 3'
	wait_for 30 test -e tried6
	start c work -m c/mnt -Q q -- true
	ends m 0
	[ "$(grep -c 'commands fail on' m.err)" = 1 ]
	grep 'commands fail on b .*status 3' m.err
	kill "${PID[b]}" "${PID[c]}"
	ends b 0
	ends c 0
}

# Start a node whose clock is ahead by as many seconds as the file `leap` has bytes. The
# node must never see that file empty, which would mean a whole day.
leaping_node() {
	truncate -s 1 leap
	RINGFS_LEAP=$PWD/leap LD_PRELOAD=$TOOLS/../shim/leap.so \
		ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 batch_node
}

@test "an item that always fails after over an hour is parked after its attempts" {
	leaping_node
	install /dev/stdin job <<-'EOF'
		#!/bin/sh
		echo >>ran
		# The command may start before the start of its attempt is committed. Each
		# step commits, and is shorter than the lease of a single node.
		for step in 1 2 3 4 5 6 7 8; do
			touch "$RINGFS_MOUNT/submit/$RINGFS_TOKEN-$step"
			truncate -s +925 leap
		done
		[ "$(wc -l <ran)" -gt 3 ]
	EOF
	ringfs queue q attempts=3 backoff=0
	run -1 ringfs map -Q q ./job ::: item
	ran 3
	[ -e "$M/queues/q/parked/item" ]
}

@test "once remembers a success beyond the default keep, until keep is set" {
	leaping_node
	ringfs once migrate -- sh -c 'echo >>ran'
	ringfs claim order
	ringfs finish --keep order
	for _ in {1..8}; do
		truncate -s +86400 leap
		wait_for 30 eval 'ringfs claim tick && ringfs finish tick'
	done
	wait_for 30 test ! -e "$M/done/order"
	ringfs once migrate -- sh -c 'echo >>ran'
	ran 1
	ringfs queue / keep=7d
	wait_for 30 test ! -e "$M/done/migrate"
	ringfs once migrate -- sh -c 'echo >>ran'
	ran 2
}

# Leave an unfinished item in QUEUE, and let another input be refused because of it.
leave_item() { # QUEUE
	echo 1 >m.in
	start m map -Q "$1" -c 'echo >>ran; cat never'
	wait_for 30 ran 1
	kill -INT "${PID[m]}"
	ends m 130
	start m map -Q "$1" echo ::: 2
	ends m 78
}

@test "the advice to drop the items works for a queue whose name needs quotes" {
	batch_node
	local queue=$'it\'s\tq'
	leave_item "$queue"
	eval "$(sed -n 's/.*to drop them: //p' m.err)"
	[ "$(ringfs list -Q "$queue" --state parked)" = 1 ]
}

@test "-Q '' is the same as no -Q" {
	batch_node
	run -0 ringfs map -Q '' -c 'echo $RINGFS_QUEUE' ::: 1
	[[ $output == echo-* ]]
}

@test "the advice works in sh for a queue whose name has no control character" {
	batch_node
	local queue=$'it\'s caf\xe9'
	leave_item "$queue"
	sh -c "$(LC_ALL=C sed -n 's/.*to drop them: ringfs/"$0"/p' m.err)" "$RINGFS_BIN"
	[ "$(ringfs list -Q "$queue" --state parked)" = 1 ]
}

@test "an item that another program finishes does not run again" {
	batch_node
	start m map -Q q -j1 -c 'echo {} >>ran; [ {} = b ] || [ -e go ] || cat never; echo {}' ::: a b
	wait_for 30 ran 1
	touch go
	ringfs finish -Q q a
	ends m 1
	grep "'a': another program has finished it" m.err
	[ "$(xargs <ran) $(<m.out)" = 'a b b' ]
}

@test "an item that finish --keep has ended runs again only with --retry-failed" {
	batch_node
	local line=(-Q q -j1 -k -c 'echo {} >>ran; [ {} = b ] || [ -e go ] || cat never; echo {}' ::: a b)
	start m map "${line[@]}"
	wait_for 30 ran 1
	touch go
	ringfs finish -Q q --keep a
	ends m 1
	grep "'a': another program has finished it" m.err
	[ "$(xargs <ran) $(<m.out)" = 'a b b' ]
	stop_node a
	batch_node
	run -1 ringfs map --resume "${line[@]}"
	ran 2
	[ "$(ringfs map --retry-failed "${line[@]}" | xargs)" = 'a b' ]
	ringfs map --resume "${line[@]}"
	ran 3
}
