#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The record of ended keys, as show, history and wait report it.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch
load ../../lib/ended

@test "show, history and wait report keys that were finished, discarded or kept" {
	batch_node
	ringfs submit -Q q in/good bad
	run -1 ringfs work -Q q --once --attempts 1 -- sh -c '[ $0 != bad ] || { echo no paper >&2; exit 3; }'
	rm "$M/queues/q/parked/bad"
	[ "$(ends -Q q in/good)" = done:succeeded ]
	rm "$M"/queues/q/done/*
	[ "$(ends -Q q in/good)" = done:succeeded ]
	run -0 ringfs wait -Q q in/good
	[[ $output == "ringfs: wait: 'in/good': it succeeded at 2"*Z ]]
	run -1 ringfs wait -Q q bad
	[[ $output == *"'bad': it was discarded at "*"no paper)" ]]
	ringfs show -Q q --json bad | jq -e '.state == "discarded" and .result == "failed" and
		.cause == "failure" and .node == "a" and .attempts == 1 and .claimed <= .began and
		.began <= .ended and (.error | endswith("no paper"))'
	ringfs history -Q q --since 1h | grep -E 'Z succeeded +a +[0-9.]+s +1 in/good$'
	[ "$(ends -Q q --since 2020-01-01)" = 'done:succeeded discarded:failed' ]
	[ -z "$(ends -Q q --since @4000000000)$(ends --since 1h)" ]
	run -64 ringfs history --since soon
	for verb in wait show history; do run -1 ringfs $verb bad; done
	[ "$(stat -c %a a/state/ended)" = 600 ]
}

@test "only the newest end counts, and an existing key comes first" {
	batch_node
	succeed k waits
	discard k
	run -1 ringfs wait k
	succeed k
	ringfs wait k
	[ "$(ends k)" = 'finished:succeeded discarded:failed finished:succeeded' ]
	ringfs submit waits
	run -124 ringfs wait --timeout 300ms waits
	[ "$(ringfs show --json waits | jq -r .result)" = pending ]
	rm "$M/keys/waits"
	run -1 ringfs wait waits
}

@test "history says what it omits, and names no node for a job that never ran" {
	batch_node
	succeed k
	run -0 ringfs history k
	[[ $output != *'has not ended'* ]]
	ringfs claim k
	run -0 ringfs history k
	[[ $output == *succeeded*'exists, and has not ended'* ]]
	ringfs submit unwanted
	ringfs finish --force unwanted
	[ "$(ringfs history --json unwanted | jq -r '.ends[0] | .state + .node')" = discarded ]
}

@test "without a quorum, history lists the local record, and neither it nor show denies a key" {
	batch_node
	join_node b a
	join_node c a
	wait_for 20 grep -qx 'voters 3' "$M/status/quorum"
	succeed k
	kill_node b
	kill_node c
	run -75 ringfs show k
	run -0 ringfs history k
	[[ $output == *succeeded*'has a gap from'*'until now'*'cannot catch up'* ]]
	ringfs history --json --since 1h |
		jq -e '.ends[0].key == "k" and .gaps[-1] == {from: .ends[0].since, until: null}'
	run -75 ringfs history unknown
	run -75 ringfs history
}

@test "once, map and --after ignore the record" {
	batch_node
	succeed k
	run ! ringfs submit --after k later
	[ "$(ringfs once k -- echo ran)" = ran ]
	ringfs queue q limit=1
	ringfs claim -Q q item
	ringfs finish -Q q item
	[ "$(ringfs map -Q q -- echo <<<item)" = item ]
}

@test "a queue does not inherit the ends of a former queue with its name" {
	batch_node
	ringfs queue q private=1
	ringfs claim -Q q k
	ringfs finish -Q q k
	ringfs wait -Q q k
	ringfs queue --remove q
	ringfs queue q limit=1
	run -1 ringfs wait -Q q k
	[ -z "$(ends -Q q --since 1h)" ]
}

@test "a restored cluster does not give a queue the ends of a lost one with its id" {
	batch_node
	ringfs backup saved
	ringfs queue secret private=1
	ringfs claim -Q secret k
	ringfs finish -Q secret k
	ringfs wait -Q secret k
	start_node b --restore saved
	stop_node b
	cp a/state/ended b/state/ended
	start_node b
	export RINGFS=$PWD/b/mnt
	ringfs queue public limit=1
	[ -z "$(ends -Q public --since 1h)" ]
}

@test "a batch of map enters the record only with -Q" {
	batch_node
	ringfs map -- true <<<in-own-queue
	ringfs map -Q q -- true <<<in-named-queue
	[ "$(ends -Q q in-named-queue)" = done:succeeded ]
	grep -q in-named-queue a/state/ended
	run -1 grep -q in-own-queue a/state/ended
	[ "$(ringfs history --json --since 1h | jq -c .gaps)" = '[]' ]
}

@test "the own queue of a batch has only what is in done/, and says so" {
	batch_node
	run -1 ringfs map --attempts 1 -- test good = <<<$'good\nbad'
	local queue
	queue=$(ls "$M/queues")
	ringfs history -Q "$queue" --json --since 1h |
		jq -e '[.ends[] | select(.state == "done").key] == ["good"] and .gaps == [{from: null, until: null}]'
}

@test "restarts, kills and an upgrade neither repeat an end nor leave a gap" {
	batch_node
	seq 20000 >names
	succeed - <names
	stop_node a
	start_node a
	succeed killed
	crash_node a
	start_node a
	succeed upgraded
	ringfs upgrade
	[ "$(ringfs history --json --since 1h | jq -c '[(.ends | length), .gaps]')" = '[20002,[]]' ]
	ringfs wait killed upgraded
	run -0 ringfs wait - <names
	[[ $output == *'19990 more had succeeded'* ]]
}

@test "a restart at a snapshot continues the record" {
	batch_node
	succeed k
	pass_snapshot a
	stop_node a
	start_node a
	ringfs wait k
	[ "$(ends k)" = finished:succeeded ]
}

@test "a torn last block is recorded again from the log" {
	batch_node
	succeed k
	ringfs wait k
	discard k
	run -1 ringfs wait k
	crash_node a
	truncate -s -5 a/state/ended
	start_node a
	run -1 ringfs wait k
	[ "$(ends k)" = 'finished:succeeded discarded:failed' ]
	[ "$(ringfs history --json k | jq -c .gaps)" = '[]' ]
}

@test "a lost tail that the log no longer has is a gap" {
	batch_node
	succeed k
	ringfs wait k
	cp a/state/ended saved
	discard k
	pass_snapshot a
	crash_node a
	cp saved a/state/ended
	start_node a
	is_unknown k
	ringfs show --json k | jq -e .gap_after
}

@test "damage, and a file that is truncated or deleted under the daemon, are gaps" {
	batch_node
	succeed k
	ringfs wait k
	cp a/state/ended saved
	discard k
	run -1 ringfs wait k
	flip a/state/ended $(($(stat -c %s a/state/ended) - 3))
	is_unknown k
	cp saved a/state/ended
	is_unknown k
	rm a/state/ended
	is_unknown k
}

@test "nothing is recorded while the disk is low, and that is a gap" {
	need root
	mkdir -p a/state
	mount -t tmpfs -o size=200m,mode=700 none a/state
	batch_node
	succeed k
	ringfs wait k
	fallocate -l $(($(df --output=avail -B1 a/state | tail -n 1) - (50 << 20))) a/state/filler
	local size
	size=$(stat -c %s a/state/ended)
	discard k
	run -1 ringfs wait k
	[[ $output == *'has a gap'*'until now' ]]
	[ "$(stat -c %s a/state/ended)" = "$size" ]
	rm a/state/filler
	is_unknown k
	unmount_node a
	unmount_state a/state
}

@test "a backup has no record, and the record of another log is not continued" {
	batch_node
	ringfs backup saved
	succeed k
	ringfs wait k
	start_node b --restore saved
	export RINGFS=$PWD/b/mnt
	run -1 ringfs wait k
	stop_node b
	cp a/state/ended b/state/ended
	start_node b
	is_unknown k
}

@test "a state that is rolled back behind its record leaves a gap" {
	batch_node
	stop_node a
	cp -a a/state saved
	start_node a
	succeed k
	stop_node a
	rm -r a/state/{wal,store,flushed-*}
	cp -a saved/{wal,store,flushed-*} a/state/
	start_node a
	is_unknown k
}

reads_older_file() { # COMMAND...
	local watcher
	echo >marker
	spawn inotifywait -m -e access --format %w a/state/ended.old marker >reads 2>watches
	watcher=$!
	wait_for 10 grep -q 'Watches established' watches
	run "$@"
	cat marker >/dev/null
	wait_for 10 grep -q marker reads
	kill "$watcher"
	wait "$watcher" || true
	rm watches
	grep -q ended.old reads
}

@test "the files are rotated at 32 MiB, and the loss of the oldest ends is reported" {
	need inotifywait
	batch_node
	succeed first
	local round
	for round in 1 2 3 4 5 6; do
		seq -f "$round/%03990.0f" 3000 >names
		ringfs submit - <names
		ringfs finish --force - <names
	done
	succeed last
	ringfs wait last
	(($(stat -c %s a/state/ended) <= 32 << 20 && $(stat -c %s a/state/ended.old) <= 32 << 20))
	run -1 reads_older_file ringfs wait last
	run -1 reads_older_file ringfs show last
	reads_older_file ringfs wait first
	run -1 ringfs wait "$(seq -f "4/%03990.0f" 1)"
	[[ $output == *'was discarded'* ]]
	is_unknown first
	ringfs history --json --since 1h | jq -e '.gaps[0].from == null and (.gaps | length) == 1'
}

# Start `wait` for the top level while the daemon is dead, and suspend it until go_on.
wait_without_daemon() {
	crash_node a
	spawn "$RINGFS_BIN" wait 2>wait.err >/dev/null
	WAITER=$!
	wait_for 10 grep -q 'waiting for it to restart' wait.err
	kill -STOP "$WAITER"
}

go_on() { # STATUS
	local status=0
	kill -CONT "$WAITER"
	wait "$WAITER" || status=$?
	((status == $1)) || fail "status $status: $(<wait.err)"
}

@test "a wait for all keys counts those that are discarded before it reaches the daemon" {
	batch_node
	ringfs submit k
	wait_without_daemon
	batch_node
	rm "$M/keys/k"
	go_on 1
	grep 'keys were discarded while this command waited' wait.err
}

@test "a wait that reaches the daemon late ignores earlier discards, and other queues" {
	batch_node
	discard earlier
	ringfs submit -Q other k
	wait_without_daemon
	batch_node
	succeed k
	rm "$M/queues/other/keys/k"
	go_on 0
}

@test "a wait that reaches the daemon late does not succeed across a gap" {
	batch_node
	ringfs submit k
	wait_without_daemon
	batch_node
	rm "$M/keys/k"
	run -1 ringfs wait k
	rm a/state/ended
	go_on 1
	grep 'may have been discarded' wait.err
}
