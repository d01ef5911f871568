#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Status 0 of the verbs about keys means that the work is done.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

# Let the verbs miss all that happens until `go_on`.
restart_behind() { # NAME...
	local name
	for name; do wait_for 10 is_idle "$name"; done
	for name; do kill -STOP "${PID[$name]}"; done
	crash_node a
	batch_node
}

go_on() { # NAME...
	local name
	for name; do kill -CONT "${PID[$name]}"; done
}

@test "a key that is discarded while the daemon restarts has not succeeded" {
	batch_node
	ringfs submit --at +1h k
	ringfs submit -Q q k
	start top wait k
	start top_all wait
	start queue wait -Q q k
	start queue_all wait -Q q
	restart_behind top top_all queue queue_all
	rm "$M/keys/k" "$M/queues/q/keys/k"
	go_on top top_all queue queue_all
	for name in top top_all queue queue_all; do ends $name 1; done
	grep "'k': it is gone, and may have been discarded" top.err
	grep "'k': it is gone, and may have been discarded" queue.err
	grep 'keys were discarded whose names were not reported; their number is 1' top_all.err
	grep 'their number is 1' queue_all.err
}

@test "a key that is finished and not kept while the daemon restarts has succeeded" {
	batch_node
	ringfs submit k
	ringfs submit -Q other unrelated
	start one wait k
	start all wait
	restart_behind one all
	rm "$M/queues/other/keys/unrelated"
	ringfs work --once -- true
	[ -z "$(find "$M/keys" "$M/done" -type f)" ]
	go_on one all
	ends one 0
	ends all 0
}

@test "wait does not mistake a recreated key or queue for the success of the original" {
	batch_node
	ringfs submit -Q q --note old k
	ringfs submit -Q anew k
	start key wait -Q q k
	start queue wait -Q anew
	restart_behind key queue
	rm "$M/queues/q/keys/k"
	ringfs submit -Q q --note new k
	ringfs work -Q q --once -- true
	ringfs queue anew --remove --force
	mkdir "$M/queues/anew"
	go_on key queue
	ends key 1
	ends queue 1
}

@test "dependencies hold after a retry, in either order, in a queue and at the top level" {
	batch_node
	for queue in q ''; do
		ringfs submit -Q "$queue" build
		ringfs submit -Q "$queue" --priority "${#queue}" --after build publish
		for keys in 'build publish' 'publish build' ''; do
			: >ran
			spawn "$RINGFS_BIN" work -Q "$queue" -j2 --keep -- \
				sh -c '[ $0 = publish ] || sleep 0.3; echo $0 >>ran'
			wait_for 20 ran 2
			ringfs wait -Q "$queue"
			kill $!
			wait $!
			[ "$(xargs <ran)" = 'build publish' ]
			# shellcheck disable=SC2086 # two keys
			[ -z "$keys" ] || ringfs retry -Q "$queue" $keys
		done
	done
}

park_all() { # QUEUE: submit the keys on stdin, and park them as a user would
	ringfs submit -Q "$1" --again -
	{
		echo records >&8
		ringfs list -Q "$1" --state waiting | awk '{ print "park key=" length ":" $0 }' >&8
		cat <&8 >/dev/null
	} 8<>"$M/queues/$1/ctl"
	counts "$1" waiting 0
}

@test "retry needs a selection, and --all skips cancelled jobs" {
	batch_node
	ringfs submit -Q q failed cancelled
	ringfs cancel -Q q cancelled
	run -1 ringfs work -Q q --once --attempts 1 -- false
	run -64 ringfs retry -Q q
	run -64 ringfs retry -Q q --all failed
	: | ringfs retry -Q q -
	counts q parked 2
	run -0 ringfs retry -Q q --all
	[[ $output == *"1 cancelled key stays parked in 'q'"* ]]
	run -0 ringfs retry --all-queues
	[ "$(ls "$M/queues/q/parked")" = cancelled ]
	ringfs list -Q q --state parked --error cancelled | ringfs retry -Q q -
	counts q parked 0
}

@test "a job whose dependency was discarded is retried only by name" {
	batch_node
	ringfs submit -Q q copy
	ringfs submit -Q q --after copy delete{1..12}
	rm "$M/queues/q/keys/copy"
	wait_for 10 counts q parked 12
	run -1 ringfs retry -Q q --all
	[[ $output == *'a dependency has not succeeded'*'2 more keys'* ]]
	run -1 ringfs retry --all-queues
	counts q parked 12
	ringfs submit -Q q copy
	setfattr -n user.ring.after -v copy "$M/queues/q/parked/delete2"
	ringfs retry -Q q delete1 delete2
	[ "$(ringfs list -Q q --state blocked)" = delete2 ]
	counts q waiting 2
}

# The listing of a stopped verb gets old: meanwhile another has retried the keys,
# and they are done.
@test "retry --all skips keys that were finished after it listed them" {
	batch_node
	seq 5000 >keys
	park_all q <keys
	ASAN_OPTIONS+=:verify_asan_link_order=0 LD_PRELOAD=$TOOLS/../shim/listed.so \
		start late retry -Q q --all
	wait_for 10 grep -q '^State:.T' "/proc/${PID[late]}/status"
	ringfs retry -Q q --all
	counts q waiting 5000
	ringfs finish -Q q --keep - <keys
	ringfs retry -Q q 1
	ringfs cancel -Q q 1
	go_on late
	ends late 0
	counts q waiting 1
	counts q "done" 4999
}

@test "retry --all reports a lost quorum once, and counts the refused keys" {
	batch_node
	join_node b a
	wait_for 20 grep -qx 'voters 2' "$M/status/quorum"
	seq 50 | park_all q
	ASAN_OPTIONS+=:verify_asan_link_order=0 LD_PRELOAD=$TOOLS/../shim/listed.so \
		start late retry -Q q --all
	wait_for 10 grep -q '^State:.T' "/proc/${PID[late]}/status"
	kill -STOP "$(pid_of b)"
	wait_for 20 grep -qx isolated "$M/status/state"
	wait_for 20 grep -q voters "$M/status/reason"
	go_on late
	ends late 75
	kill -CONT "$(pid_of b)"
	[ "$(wc -l <late.err) $(grep -c voters late.err)" = '11 1' ]
	grep -q '40 more keys were refused' late.err
}

@test "output warns that a key is unfinished" {
	batch_node
	ringfs submit -Q q k
	ringfs queue q backoff=1h..1h
	start worker work -Q q -- sh -c 'echo part; read -r _ <never; exit 3'
	has_part() { [ "$(ringfs output -Q q k 2>/dev/null)" = part ]; }
	wait_for 10 has_part
	run -0 --separate-stderr ringfs output -Q q k
	[[ $stderr == *"'k': it has not ended: attempt 1 still runs"* ]]
	echo >never
	wait_for 10 counts q delayed 1
	run -0 --separate-stderr ringfs output -Q q k
	output_is <<<part
	[[ $stderr == *"'k': it has not ended: this is the output of attempt 1"* ]]
	run -0 ringfs output -Q q --attempt 1 k
	output_is <<<part
	kill "${PID[worker]}"
	ends worker 0
}

@test "finish --force refuses a path in the mount, unless it is a key's item" {
	batch_node
	ringfs claim k other keys/item
	for path in owned/k keys/k "$M/owned/k" a/mnt/keys/k; do
		run -64 ringfs finish --force other "$path"
		[[ $output == *"this is a path in the tree"* ]]
	done
	[ -e "$M/owned/other" ]
	ringfs finish --force keys/item other
	run -0 ringfs finish --force ./k
	output_is <<<"ringfs: finish: './k': there is no such key; that counts as finished"
	[ "$(ls "$M/keys")" = k ]
}

@test "after two restores, the history still names its nodes, and output reports the loss" {
	batch_node
	ringfs submit -Q q good bad
	run -1 ringfs work -Q q --once --attempts 1 -- sh -c 'seq 9999; [ $0 = good ]'
	ringfs backup first
	start_node b --restore first
	ringfs backup -m b/mnt second
	start_node c --restore second
	for key in good bad; do
		run -0 ringfs show -m c/mnt -Q q $key
		[[ $output == *' submitted on a'$'\n'*' attempt 1 on a, '* ]]
		run -65 ringfs output -m c/mnt -Q q $key
		[[ $output == *'a has no output of attempt 1'*restore ]]
	done
}

@test "a failed run of once --every does not count as a success when it is in done/" {
	batch_node
	run -1 ringfs once --every 1s --attempts 1 job -- false
	local failed
	failed=$(ls "$M/parked")
	ringfs submit --after "$failed" early
	is_cleared() { ringfs once --every 1s job -- true && [ -e "$M/done/$failed" ]; }
	wait_for 20 is_cleared
	run -1 ringfs wait "$failed"
	[[ $output == *'no successful run'* ]]
	run -1 ringfs wait --timeout 10 early
	[[ $output == *"a dependency was skipped: /$failed"* ]]
	run -1 ringfs submit --after "$failed" late
	[[ $output == *'or was skipped'* && ! -e $M/keys/late ]]
}

@test "the exit status of work --once shows that a signal ended it with keys left" {
	batch_node
	local queue
	for queue in q ''; do
		: >ran
		rm -f go
		ringfs submit -Q "$queue" one two
		start worker work -Q "$queue" --once -- \
			sh -c 'echo >>ran; until [ -e go ]; do sleep 0.05; done'
		wait_for 10 ran 1
		deliver TERM "${PID[worker]}"
		touch go
		ends worker 143
	done
}

@test "retry --all leaves a key with an incomplete note parked" {
	batch_node
	echo whole | park_all q
	mkfifo written
	spawn bash -c 'exec >"$1"; echo half; echo >written; read -r _ <>never' _ "$M/queues/q/submit/half"
	local producer=$!
	read -r _ <written
	crash_node a
	kill "$producer"
	wait_for 10 gone "$producer"
	batch_node
	wait_for 10 counts q parked 2
	for _ in few many; do
		run -1 ringfs retry -Q q --all
		[[ $output == *"'half': its note may be incomplete"* ]]
		[ "$(ls "$M/queues/q/parked")" = half ]
		seq 200 | park_all q
	done
	seq 200 | ringfs retry -Q q - whole
	ringfs retry -Q q half
	counts q parked 0
}

@test "output through a filter is complete, and a filter that never closes causes a warning" {
	batch_node
	seq 8 >items
	run -0 --separate-stderr ringfs map -k -j8 -a items -- \
		bash -c 'exec > >(sleep 0.1; tee -a copy); echo "$0"'
	[[ $output == "$(<items)" && -z $stderr ]]
	run -0 --separate-stderr ringfs map -c 'read -r _ <>never & echo {}; printf 99%% >&2' <<<early
	echo 1<>never
	[ "$output" = early ]
	[[ $stderr == $'99%\nringfs: '*"'early': the command has left a process behind"* ]]
}

@test "moving a running key to done/ leaves its output incomplete, and fails an item of map" {
	batch_node
	local job='echo begin; mkdir "$0.ran" 2>&- && read -r _ <never; echo end'
	has_begun() { [ "$(ringfs output -Q "$1" "$1" 2>/dev/null)" = begin ]; }
	ringfs submit -Q w w
	start w work -Q w --once -- sh -c "$job"
	wait_for 10 has_begun w
	mv "$M/queues/w/owned/w" "$M/queues/w/done/"
	ends w 1
	run -65 --separate-stderr ringfs output -Q w w
	[[ $output == begin* && $stderr == *'lost its key while it ran'* ]]

	echo m >m.in
	start m map -Q m -- sh -c "$job"
	wait_for 10 has_begun m
	mv "$M/queues/m/owned/m" "$M/queues/m/done/"
	ends m 1
	[ "$(<m.out)" = begin ]
}

# Nothing else writes to the log meanwhile. The mark is what restarts `keep`.
@test "map keeps renewing its batch while it waits for workers" {
	batch_node
	ringfs queue q keep=1s
	echo k >m.in
	start m map -Q q
	wait_for 10 counts q waiting 1
	local before
	before=$(<"$M/status/index")
	is_renewed() { (($(<"$M/status/index") >= before + 4)); }
	wait_for 10 is_renewed
	kill "${PID[m]}"
	ends m 143
}

@test "printing results to a closed stdout is an error" {
	batch_node
	run -71 bash -c '"$RINGFS_BIN" map -Q q echo <<<k >&-'
	[[ $output == *'Bad file descriptor'* ]]
	run -71 bash -c '"$RINGFS_BIN" output -Q q k >&-'
	run ! bash -c '"$RINGFS_BIN" backup - >&-'
	run -0 bash -c '"$RINGFS_BIN" map true <<<k >&-'
	[ "$(ringfs map -Q q --resume echo <<<k)" = k ]
}

@test "an option that takes one value refuses a second one, in every subcommand" {
	batch_node
	for words in 'work -j 1 -j 2' 'work --timeout 1 --timeout 2' 'map -j 1 -P 2' \
		'map --halt 1 --halt 2' 'map --ssh a --ssh b' 'once --attempts 1 --attempts 2' \
		'lead --ttl 5 --ttl 6' 'tail -n 1 -n 2' 'status -m a -m b' 'wait --timeout 1 --timeout 2' \
		'repair --state a --state b' 'mount --state a --state b' 'mount --config a --config b'; do
		# shellcheck disable=SC2086 # several words
		run -64 ringfs $words
		[[ $output == *' is given twice, as '* ]]
	done
	run -64 ringfs map --attempts 1 --retries 2 echo ::: a
	run -0 ringfs map -k -k -j 1 -P 1 --attempts 2 --retries 2 echo ::: a
	ringfs list --state parked --state "done"
}

@test "a second note or time, and a date after @, are refused" {
	batch_node
	run -64 ringfs submit --note a --note b k
	[[ $output == *'--note is given twice'* ]]
	run -64 ringfs submit --at +1h --at +2h k
	[[ $output == *'--at is given twice'* ]]
	[ ! -e "$M/keys/k" ]
	run -0 ringfs submit --note a --note a --at @1 same
	[ -z "$output" ]
	run -64 ringfs submit --at @20261227 date
	[[ $output == *'write a date as'* ]]
	run -64 ringfs submit --jsonl - <<<'{"key": "date", "at": "@20261227"}'
	[ ! -e "$M/keys/date" ]
}

@test "rm keys/K discards a top-level job that nobody has attempted" {
	batch_node
	local key
	ringfs submit dropped script returned
	ringfs claim recovered
	mv "$M/owned/recovered" "$M/recover/"
	ringfs cancel returned
	ringfs retry returned
	for key in dropped script returned recovered; do
		ringfs submit -Q later --after /$key after-$key
		wait_for 10 test -e "$M/recover/$key"
	done
	start waiter wait dropped
	wait_for 10 is_idle waiter
	rm "$M"/keys/{dropped,returned,recovered} "$M/recover/script"
	ends waiter 1
	[ "$(ringfs work -Q later --once -- echo | sort | xargs)" = 'after-recovered after-script' ]
	[ "$(ringfs list -Q later --state parked | sort | xargs)" = 'after-dropped after-returned' ]
}

@test "finish --force discards a running job of the top level, but not a claim" {
	batch_node
	ringfs submit k
	ringfs claim claimed
	start w work --once -- sh -c 'echo >>ran; read -r _ <never'
	wait_for 10 ran 1
	ringfs submit -Q later --after /k after-job
	ringfs submit -Q later --after /claimed after-claim
	start waiter wait k
	wait_for 10 is_idle waiter
	run -0 ringfs finish --force k claimed
	[ -z "$output" ]
	ends w 1
	ends waiter 1
	[ "$(ringfs work -Q later --once -- echo)" = after-claim ]
	[ -e "$M/queues/later/parked/after-job" ]
}

submit_with_failed_commit() { # ARG...
	ASAN_OPTIONS+=:verify_asan_link_order=0 LD_PRELOAD=$TOOLS/../shim/timed_out.so \
		"$RINGFS_BIN" submit "$@" 2>submit.err
}

@test "submit adds no key after a commit that has failed, but goes on after an existing key" {
	batch_node
	seq 40002 >names
	run -75 submit_with_failed_commit -Q q - <names
	counts q waiting 20000
	grep "'40000': Connection timed out" submit.err
	grep "'40001': Resource temporarily unavailable" submit.err
	[ "$(wc -l <submit.err)" = 20002 ]
	run -1 eval 'ringfs submit -Q q - <names 2>/dev/null'
	counts q waiting 40002
}

@test "submit adds no plain top-level key after a commit that has failed" {
	batch_node
	{ yes k | head -n 200000; echo last; } >names
	run -75 submit_with_failed_commit - <names
	[ "$(ls "$M/keys")" = k ]
	grep "'last': Resource temporarily unavailable" submit.err
}
