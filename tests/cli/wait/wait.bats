#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs wait and ringfs cancel.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

switches() { # NAME: how often its threads have gone to sleep
	awk '/^voluntary/ { n += $2 } END { print n }' "/proc/${PID[$1]}"/task/*/status
}

is_asleep() { # NAME
	local before
	before=$(switches "$1")
	pause 1.2
	[ "$before" = "$(switches "$1")" ]
}

@test "wait sleeps until all keys have ended, and names those that have failed" {
	batch_node
	ringfs submit -Q q good in/bad
	start all wait -Q q
	start one wait -Q q good
	wait_for 10 watches all
	wait_for 10 is_asleep all
	run -1 ringfs work -Q q --once --attempts 1 -- sh -c '[ $0 = good ] || { echo no paper >&2; exit 3; }'
	ends one 0
	ends all 1
	[ "$(<all.err)" = "ringfs: wait: 'in/bad': the command ended with status 3: no paper" ]
	[ -z "$(cat one.err one.out all.out)" ]
}

@test "wait reports a missing key, a missing queue and a timeout" {
	batch_node
	ringfs wait
	run -1 ringfs wait typo
	[[ $output == *"'typo': there is no such key"* ]]
	run -1 ringfs wait -Q typo
	ringfs submit -Q q --at +1h k
	run -124 ringfs wait -Q q --timeout 100ms
	run -124 ringfs wait -Q q --timeout 100ms k
	[[ $output == *'timed out'* ]]
	ringfs wait -Q q - </dev/null
}

@test "a refusal is not described by an errno text that misleads" {
	batch_node
	ringfs claim k
	run -1 ringfs retry k
	[[ $output == "ringfs: retry: 'k': cannot be retried (held by "* ]]
	run -1 ringfs finish --token 999999 k
	[[ $output == "ringfs: finish: 'k': the key has another token now"* ]]
}

@test "at the top level, a key that is finished and not kept has succeeded" {
	batch_node
	ringfs claim k
	start w wait k
	wait_for 10 watches w
	wait_for 10 is_asleep w
	ringfs finish k
	ends w 0
}

@test "wait reports a discarded key as failed, also when it waits for the whole queue" {
	batch_node
	ringfs submit -Q q gone good
	start w wait -Q q
	wait_for 10 watches w
	wait_for 10 is_asleep w
	rm "$M/queues/q/keys/gone"
	ringfs work -Q q --once -- true
	ends w 1
	[ "$(<w.err)" = "ringfs: wait: 'gone': it was discarded" ]
}

@test "wait ends when what is left waits for a parked key of another queue" {
	batch_node
	ringfs submit -Q first a/1
	ringfs submit -Q second --after first/ b
	ringfs submit -Q second --after b c
	start all wait -Q second
	start one wait -Q second c
	wait_for 10 watches all
	run -1 ringfs work -Q first --once --attempts 1 -- false
	ends all 1
	ends one 1
	run -0 sort all.err
	output_is <<-'EOT'
		ringfs: wait: 'b': it waits for 'first/a/1', which cannot succeed
		ringfs: wait: 'c': it waits for 'b', which cannot succeed
	EOT
}

@test "wait survives an upgrade, a restart and a crash of the daemon" {
	batch_node
	ringfs submit -Q q 1 2
	start all wait -Q q
	start one wait -Q q 2
	wait_for 10 watches all
	wait_for 10 watches one
	ringfs upgrade
	stop_node a
	batch_node
	wait_for 10 watches all
	crash_node a
	batch_node
	run ! gone "${PID[all]}"
	run ! gone "${PID[one]}"
	wait_for 10 watches all
	ringfs upgrade
	ringfs work -Q q --once -- true
	ends all 0
	ends one 0
}

@test "a waiter that falls behind misses nothing" {
	batch_node
	seq -f '%0250g' 6000 >w.in
	ringfs submit -Q q - <w.in
	ringfs submit -Q q other
	start w wait -Q q -
	wait_for 10 watches w
	wait_for 20 is_asleep w
	kill -STOP "${PID[w]}"
	ringfs cancel -Q q - <w.in
	kill -CONT "${PID[w]}"
	ends w 1
	[ "$(grep -c 'it was cancelled$' w.err)" = 6000 ]
}

@test "wait ends when its queue is removed" {
	batch_node
	ringfs submit -Q q k
	start w wait -Q q k
	wait_for 10 watches w
	ringfs queue q --remove --force
	ends w 1
}

@test "cancel stops a command on another node, and retry undoes it" {
	batch_node
	join_node b a
	ringfs submit -Q q a/runs waits
	start worker work -m b/mnt -Q q -- sh -c 'echo $$ >>ran; read -r _ <>never'
	wait_for 10 ran 1
	ringfs cancel -Q q --all
	gone "$(<ran)"
	counts q parked 2
	ringfs cancel -Q q a/runs
	run -1 ringfs wait -Q q a/runs
	output_is <<<"ringfs: wait: 'a/runs': it was cancelled"
	kill -TERM "${PID[worker]}"
	ends worker 0
	ringfs retry -Q q a/runs waits
	ringfs work -Q q --once -- true
	ringfs wait -Q q
}

@test "cancel says what it could not cancel" {
	batch_node
	ringfs once "done" -- true
	ringfs claim held
	run -1 ringfs cancel "done" typo
	output_is <<-'EOT'
		ringfs: cancel: 'done': it has succeeded already
		ringfs: cancel: 'typo': there is no such key
	EOT
	run -124 ringfs cancel --timeout 200ms held
	rm "$M/release/held"
	[ -e "$M/parked/held" ]
	run -64 ringfs cancel
	run -64 ringfs cancel --all held
}

@test "the timeout of cancel limits the wait for commands, not the queries for many keys" {
	batch_node
	seq 5000 | ringfs submit -Q q -
	run -0 ringfs cancel -Q q --all --timeout 1ms
	[ -z "$output" ]
	[ "$(<"$M/queues/q/status/parked")" = 5000 ]
}

@test "once says that its key was cancelled" {
	batch_node
	ringfs submit k
	ringfs cancel k
	run -1 ringfs once k -- true
	[[ $output == *'it was cancelled'* ]]
}

@test "retry undoes cancel for the keys that were parked because of it" {
	batch_node
	ringfs submit -Q c c0
	ringfs submit -Q c --after c0 c1 unwanted
	ringfs submit -Q c --after c1 c2
	ringfs cancel -Q c c0
	ringfs cancel -Q c unwanted
	counts c parked 3
	counts c blocked 1
	ringfs retry -Q c c0
	run -0 ringfs work -Q c --once -- echo
	output_is <<<$'c0\nc1\nc2'
	[ "$(ls "$M/queues/c/parked")" = unwanted ]
}

@test "wait does not report a key as failed while a retry propagates through its dependencies" {
	batch_node
	seq 40000 | ringfs submit -Q q --after q/ -
	ringfs submit -Q other --after q/40000 last
	ringfs cancel -Q q 1
	wait_for 60 grep -qx 40000 "$RINGFS/queues/q/status/parked"
	ringfs retry -Q q 1
	start behind wait -Q other --timeout 2
	run -124 ringfs wait -Q q --timeout 2 40000
	ends behind 124

	ringfs cancel -Q q 1
	wait_for 60 grep -qx 40000 "$RINGFS/queues/q/status/parked"
	ringfs submit -Q q unrelated
	ringfs retry -Q q 1
	start again wait -Q q 40000
	wait_for 10 watches again
	ringfs cancel -Q q 1
	ends again 1
}

# The node of the waiters is stopped, so that it applies all changes in one turn.
@test "wait sees how a key has ended, even if it leaves done/ at once" {
	local key keys=(removed retried skipped)
	batch_node --preset wan --op-timeout 30s
	join_node b a --preset wan --op-timeout 30s --client
	mkdir "$M/queues/q"
	ringfs claim -m "$M" -Q q "${keys[@]}"
	for key in "${keys[@]}"; do start "$key" wait -m b/mnt -Q q "$key"; done
	for key in "${keys[@]}"; do
		wait_for 10 watches "$key"
		wait_for 10 is_asleep "$key"
	done
	kill -STOP "$(pid_of b)"
	mv "$M"/queues/q/owned/{removed,retried} "$M/queues/q/done/"
	{ printf 'records\nkeep key=7:skipped outcome=1:9\n' >&0; cat; } <>"$M/queues/q/ctl" >reply
	rm "$M"/queues/q/done/{removed,skipped}
	mv "$M/queues/q/done/retried" "$M/queues/q/recover/"
	kill -CONT "$(pid_of b)"
	ends retried 0
	ends removed 0
	ends skipped 1
	grep -q 'has no successful run' skipped.err
	run -124 ringfs wait -m b/mnt -Q q --timeout 1s retried
}

shows_rate() { # QUEUE: finish a key, and print the progress lines that have a rate
	ringfs claim -Q "$1" quick
	ringfs finish -Q "$1" quick
	tr '\r' '\n' <"$1.screen" | grep -E '[1-9][0-9.]* a second'
}

@test "the progress bar gives no time left while a job is delayed" {
	need script
	batch_node
	ringfs submit -Q prompt k
	ringfs submit -Q late --at +1h k
	local queue
	for queue in prompt late; do
		SHELL=/bin/sh spawn script -qec "'$RINGFS_BIN' wait -Q $queue" /dev/null \
			</dev/null >$queue.screen
		wait_for 20 shows_rate $queue
		rm "$M/queues/$queue/keys/k"
		wait $! || true
	done
	grep -q ' left' prompt.screen
	run ! grep ' left' late.screen
}
