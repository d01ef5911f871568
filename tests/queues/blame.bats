#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A bad key, or a bad node, harms only itself: on real mounts. sim/blame.bats has
# more stories, and their figures.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch
load ../lib/remedy

holds() { # ID N: so many keys of the queue q
	(($(ls "$1/mnt/queues/q/owned" | wc -l) == $2))
}

end_workers() {
	kill "${PID[@]}"
	wait "${PID[@]}" || true
}

@test "a node on which shards fail is reported, parks no shard, and gets its share after a repair" {
	local consume='[ ! -e "broken.$RINGFS_NODE" ] || { printf "no\tlibfoo\n" >&2; exit 3; }; read -r _ <>never'
	three_nodes
	ringfs queue q spread=even
	seq 12 | ringfs submit -Q q -
	touch broken.c
	for id in a b c; do start $id work -m $id/mnt -Q q -j12 -- sh -c "$consume"; done
	wait_for 30 says 'worker_reason keys of q fail on c, but not elsewhere (.*status 3: no libfoo)'
	[ "$(jq -r '.barred[].name' "$M/queues/q/status/json")" = c ]
	for id in a b; do wait_for 30 holds $id 6; done
	rm broken.c
	wait_for 60 holds c 4
	counts q parked 0
	[ "$(jq .barred "$M/queues/q/status/json")" = null ]
	end_workers
}

FRAIL='echo "$0 $RINGFS_NODE" >>ran; [ ! -e "broken.$RINGFS_NODE" ] || { echo no libfoo >&2; exit 3; }'

names_c() {
	says 'worker_reason keys of .* fail on c, but not elsewhere (.*)'
}

has_run() { # KEY NODE N: at least so often
	(($(grep -cx "$1 $2" ran) >= $3))
}

attempts_of() { # FILE
	getfattr --only-values -n user.ring.attempts "$1"
}

# Three keys fail on c and then succeed on a, which goes on with a long job.
bar_c() { # DIR [OPTION]...
	local key
	touch broken.c
	start a work -- sh -c 'case $0 in long*) read -r _ <never ;; esac'
	ringfs submit long1
	wait_for 30 test -e "$1/owned/long1"
	start c work -m c/mnt "${@:2}" -- sh -c "$FRAIL"
	ringfs submit k{1..3}
	for key in k{1..3}; do wait_for 30 has_failed "$1/keys/$key"; done
	run ! names_c
	echo >never
	for key in k{1..3}; do wait_for 60 test ! -e "$1/keys/$key"; done
	wait_for 30 names_c
	ringfs submit long2
	wait_for 60 test -e "$1/owned/long2"
}

has_failed() { # FILE
	(($(attempts_of "$1") > 0))
}

@test "the top level: a node on which keys fail is reported, uses up no attempts, and gets keys after a repair" {
	three_nodes
	bar_c "$M"
	[ "$(jq -r '.top_level.barred[].name' "$M/status/json")" = c ]
	ringfs submit last
	wait_for 60 has_run last c 2
	[ "$(attempts_of "$M/keys/last")" = 0 ]
	kill "${PID[c]}"
	ends c 0
	rm broken.c
	# It waits for the probe, though nothing is offered until then.
	ringfs work -m c/mnt --once -- sh -c "$FRAIL"
	wait_for 10 test ! -e "$M/keys/last"
	wait_for 10 eval '[ "$(jq .top_level.barred "$M/status/json")" = null ]'
	echo >never
	kill "${PID[a]}"
	ends a 0
}

@test "a barred node uses up none of the attempts of work --attempts, and the remedy ends the bar" {
	three_nodes
	ringfs queue q backoff=100ms
	export RINGFS_QUEUE=q
	bar_c "$M/queues/q" --attempts 2
	ringfs submit last
	wait_for 60 has_run last c 3
	[ "$(attempts_of "$M/queues/q/keys/last")" = 0 ]
	counts q parked 0
	ringfs queue q paused=1
	wait_for 20 counts q running 1
	rm broken.c
	wait_for 20 names_c
	follow_remedy c keys_stuck 'ringfs drain'
	wait_for 20 ringfs status --check
	ringfs queue q paused=0
	wait_for 60 test -e "$M/queues/q/done/last"
	echo >never
	end_workers
}

# The job "bad" fails on b, whose worker allows two attempts.
fail_on_b() {
	start b work -m b/mnt --attempts 2 -- sh -c 'echo "$0" >>ran; false'
	ringfs submit bad
	wait_for 30 ran 2
}

@test "a job without attempts left is parked although another node holds keys of its queue" {
	local q=$PWD/a/mnt/queues/q
	three_nodes
	ringfs queue q backoff=100ms
	export RINGFS_QUEUE=q
	touch "$q/keys/claim"
	start once once daily -- cat never
	spawn flock --no-fork "$q/keys/locked" cat never
	PID[flock]=$!
	ringfs submit moved
	mv "$q/recover/moved" "$q/owned/"
	wait_for 30 holds a 4
	fail_on_b
	wait_for 30 test -e "$q/parked/bad"
	ran 2
	holds a 4
	end_workers
}

@test "a job without attempts left waits for another node's busy worker, and show says so" {
	three_nodes
	ringfs queue q backoff=100ms
	export RINGFS_QUEUE=q
	start a work -- sh -c '[ "$0" = bad ] || read -r _ <never'
	ringfs submit long
	wait_for 30 holds a 1
	fail_on_b
	wait_for 30 eval 'ringfs show bad | grep "waits_for.* a node where it has not failed"'
	echo >never
	ringfs wait bad
	ran 2
	end_workers
}

@test "a failing worker on next waits for the backoff, and its node is barred once a key succeeds elsewhere" {
	three_nodes
	ringfs queue q backoff=1h
	ringfs submit -Q q k{1..3}
	for _ in 1 2 3; do : <>c/mnt/queues/q/next; done
	wait_for 10 counts q delayed 3
	ringfs queue q backoff=100ms
	ringfs submit -Q q good
	: <>c/mnt/queues/q/next
	wait_for 10 counts q waiting 1
	ringfs submit -Q q long
	start a work -Q q -- sh -c '[ "$0" = good ] || read -r _ <never'
	wait_for 10 counts q 'done' 1
	wait_for 10 holds a 1
	ringfs submit -Q q k4
	: <>c/mnt/queues/q/next
	wait_for 10 names_c
	[ "$(attempts_of "$M/queues/q/keys/k4")" = 0 ]
	deliver TERM "${PID[a]}"
	echo >never
	ends a 0
}

@test "jobs with attempts=1 are not parked when they are dispatched to a frozen node" {
	three_nodes
	ringfs queue q attempts=1
	for id in a c; do start $id work -m $id/mnt -Q q -j8 -- sh -c 'echo "$0" >>ran'; done
	wait_for 10 counts q workers 16
	kill -STOP "$(pid_of c)"
	seq 20 | ringfs submit -Q q -
	ringfs wait -Q q --timeout 80
	kill -CONT "$(pid_of c)"
	[ "$(sort -n ran)" = "$(seq 20)" ]
	end_workers
}

@test "a job on a node that drains submits its next step, which runs elsewhere" {
	three_nodes
	ringfs queue q attempts=1
	ringfs submit -Q q first
	start a work -Q q -- sh -c 'read -r _ <never; "$1" submit second' sh "$RINGFS_BIN"
	wait_for 10 holds a 1
	ringfs drain
	echo >never
	wait_for 10 counts q waiting 1
	echo note >"$M/submit/top"
	ringfs queue other paused=0
	echo note >"$M/queues/other/submit/k"
	wait_for 10 test -e b/mnt/queues/other/keys/k
	run -75 ringfs claim mine
	ringfs work -m b/mnt -Q q --once -- sh -c 'echo "$0" >>ran'
	[ "$(<ran)" = second ]
	wait_for 10 eval '[ -e b/mnt/recover/top ] || [ -e c/mnt/recover/top ]'
	end_workers
}

@test "the subcommands that a job calls use the job's ring" {
	batch_node
	ringfs submit -Q q first
	RINGFS=/no/such/ring ringfs work -m "$M" -Q q --once -- sh -c '"$1" submit -Q other second' sh "$RINGFS_BIN"
	[ -e "$M/queues/other/keys/second" ]
}

@test "a background process of a successful command can write to standard error after the worker has exited" {
	local leave='(read -r _ <never; echo late >&2; echo "$0" >>ran) >/dev/null & :'
	batch_node
	ringfs submit -Q q k
	start w work -Q q --once -- sh -c "$leave"
	ends w 0
	echo >never
	wait_for 10 ran 1
	wait_for 10 grep -qx late w.err
	# map prints what an item has written until it ended, and waits for no more.
	run -0 ringfs map -- sh -c "$leave" <<<item
	echo >never
	wait_for 10 ran 2
}

@test "a command has a high OOM score, and a SIGKILL from elsewhere is reported as a signal" {
	batch_node
	ringfs submit -Q q k
	run -1 ringfs work -Q q --once --attempts 1 -- sh -c 'cat /proc/self/oom_score_adj >ran; kill -KILL $$'
	(($(<ran) >= 500))
	[[ $output == *'ended by signal 9'* ]]
}

@test "a command that outlives its daemon stays one attempt with its original start time, even if cancelled" {
	attempts() { getfattr --only-values -n user.ring.history "$M/queues/q/keys/k" | cut -f1,3 | grep -v '^0'; }
	batch_node --restart-grace 60s
	ringfs submit -Q q k
	start w work -Q q -- sh -c 'trap "read -r _ <never; exit 1" TERM; echo >>ran; sleep 100 & wait'
	wait_for 10 ran 1
	attempts >before
	crash_node a
	start_node a --restart-grace 60s
	wait_for 20 holds a 1
	attempts | cmp before -
	start c cancel -Q q k
	wait_for 10 test -e "$M/queues/q/release/k"
	attempts | cmp before -
	echo >never
	ends c 0
	ran 1
	kill "${PID[w]}"
	ends w 0
}

@test "work --once does not exit while a last attempt is being dispatched to it" {
	local i
	three_nodes
	ringfs queue q attempts=1
	for i in {1..10}; do
		ringfs submit -Q q "$i"
		ringfs work -m b/mnt -Q q --once -- sh -c 'echo "$0" >>ran'
		ran "$i"
	done
}

# In small steps, so that b keeps up with the log, and needs no snapshot.
is_full_or_grows() {
	! grep -q 'is full' b/mnt/status/reason || return 0
	seq -f "$EPOCHREALTIME-%g" 10 | ringfs submit --note "$(printf '%60000s' '')" -
	return 1
}

@test "a full disk on the caller's node ends neither wait nor map" {
	need root
	small_state b 60m
	three_nodes
	ringfs submit -Q q k
	ringfs queue m paused=0
	cat /dev/zero >b/state/ballast || true
	wait_for 20 grep -q 'disk .* full' b/mnt/status/reason
	seq 3 >m.in
	start m map -m b/mnt -Q m -k -- echo
	wait_for 20 grep -q 'full.*trying again' m.err
	# The log of b has room for a while yet.
	wait_for 30 is_full_or_grows
	start w wait -m b/mnt -Q q k
	wait_for 20 grep -q 'full; trying again' w.err
	ringfs work -Q q --once -- true
	resize_state b 400m
	ends w 0
	ends m 0
	[ "$(<m.out)" = "$(seq 3)" ]
}
