#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What is finished never stops what is new, and status says when something does.

load ../helper
load ../lib/batch
load ../lib/remedy

small_node() {
	batch_node
	wait_for 20 jq -e '.level >= 4' "$M/status/json"
	echo memory 1 >"$M/ctl"
	head -c 20000 /dev/zero | tr '\0' x >note
}

finish_jobs() { # QUEUE FIRST LAST: each with a note of 20 kB
	seq -f j%.0f "$2" "$3" | ringfs submit -Q "$1" --note-file note -
	ringfs work -Q "$1" --once -j4 -- true
}

lacks_note() { # FILE
	run -1 cat "$1"
	[[ $output == *'No data available' ]]
}

checks() { # STATUS
	local status=0
	"$RINGFS_BIN" status --check || status=$?
	((status == $1))
}

@test "notes of finished jobs are evicted for new jobs, without a warning or a wrong result" {
	small_node
	local i
	for i in 0 30 60 90; do finish_jobs app $((i + 1)) $((i + 30)); done
	counts app "done" 120
	cmp note "$M/queues/app/done/j120"
	lacks_note "$M/queues/app/done/j1"
	run ! bash -c 'note=$(<"$0")' "$M/queues/app/done/j1"
	run -0 ringfs show -Q app j1
	[[ $output == *'note_lost 1'* ]]
	ringfs wait -Q app j1
	run ! ringfs retry -Q app j1
	[[ $output == *'its note was dropped'* ]]
	counts app "done" 120
	says 'remembers keys_s=604800 notes_s=[0-9]\{1,3\} app'
	checks 0
	stop_node a
	start_node a
	lacks_note "$M/queues/app/done/j1"
}

@test "a queue that fills the memory under an explicit keep refuses jobs with one explanation, while others accept them" {
	small_node
	ringfs queue app keep=7d
	finish_jobs app 1 40
	seq -f j%.0f 41 100 >names
	run -75 ringfs submit -Q app --note-file note - <names
	[[ ${lines[0]} == *"the queue 'app' has 0.9 MiB: shorten its keep"*"echo memory 2 >ctl"* ]]
	(($(grep -c "the queue 'app'" <<<"$output") == 1))
	[[ ${lines[10]} == *'no room for 44 more keys' ]]
	cmp note "$M/queues/app/done/j1"
	touch "$M/keys/x"
	ringfs once nightly -- true
	ringfs submit -Q other k
	run -1 ringfs status --check
	[[ $output == *'the memory is full: the queue app has most of it'* ]]
	setfattr -x user.ring.keep "$M/queues/app"
	finish_jobs app 101 130
	checks 0
}

@test "the warning of a full memory ends when the backlog is done" {
	small_node
	seq -f j%.0f 60 >names
	run -75 ringfs submit -Q app --note-file note - <names
	checks 1
	ringfs work -Q app --once -j4 -- true
	checks 0
	says 'reason this node serves'
}

@test "a full memory is critical only while the top level and every open queue refuse keys" {
	small_node
	seq -f j%.0f 60 >names
	run ! ringfs submit --note-file note - <names
	run -2 ringfs status --check
	[[ $output == 'RINGFS CRITICAL: '*'[not_writable, memory_full]'* ]]
	run -1 ringfs status
	ringfs queue other closed=1
	checks 2
	ringfs queue other closed=0
	checks 1
	ringfs submit -Q other k
	ringfs queue --remove --force other
	run ! ringfs submit --note-file note j60
	checks 2
	ringfs drain
	checks 1
	ringfs resume
	echo memory 8 >"$M/ctl"
	wait_for 10 checks 0
}

@test "the results of a map stay until it has delivered them" {
	small_node
	finish_jobs q 1 40
	mkfifo batch.in
	exec {input}<>batch.in
	start batch map -Q q --resume -- echo {input}>&-
	echo item >&$input
	wait_for 20 grep -q item batch.out
	seq -f j%.0f 41 60 >names
	run -75 ringfs submit -Q q --at +1h --note-file note - <names
	[[ $output == *'let its map end'* ]]
	exec {input}>&-
	ends batch 0
	seq -f j%.0f 61 80 | ringfs submit -Q q --note-file note -
}

@test "map reports that the memory is full, and continues when there is room" {
	small_node
	seq -f %03000g 400 >items
	run -71 ringfs map -a items -c 'echo ${#1}'
	(($(grep -c 'stopped, so the output is incomplete' <<<"$output") == 1))
	echo memory 4 >"$M/ctl"
	ringfs map "$(resume_option <<<"$output")" -a items -c 'echo ${#1}' >out
	[ "$(uniq -c out | xargs)" = '400 3000' ]
}

@test "wait and map report correct results for keys that were evicted early" {
	small_node
	seq 5 | ringfs map -Q app -k -- sh -c 'echo >>ran; echo "$0"' >first
	ringfs submit -Q app --at +1h good bad
	start good wait -Q app good
	wait_for 10 watches good
	kill -STOP "${PID[good]}"
	ringfs finish -Q app --keep good
	ringfs cancel -Q app bad
	local i
	for i in 1 2 3 4 5; do
		seq -f "$i-%.0f" 1000 >names
		ringfs submit -Q app - <names
		ringfs finish -Q app --keep - <names
	done
	[ ! -e "$M/queues/app/done/good" ]
	kill -CONT "${PID[good]}"
	ends good 0
	run -1 ringfs wait -Q app bad
	ringfs wait -Q app good # from the record of ended keys
	seq 5 | ringfs map -Q app -k -- sh -c 'echo >>ran; echo "$0"' >second
	cmp first second
	ran 10
}

@test "the newest 16 idle batches keep their own metrics" {
	small_node
	local i
	for i in {11..28}; do
		retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/b$i"
		setfattr -n user.ring.batch -v own "$M/queues/b$i"
	done
	diff <(seq 13 28) <(sed -n 's/^ringfs_queue_succeeded_total{queue="b\(..\).*/\1/p' \
		"$M/status/metrics.prom")
}

@test "idle batches share one status row, and their queues are removed when keep expires" {
	small_node
	local i
	for i in 1 2 3; do run -1 ringfs map test $i = ::: $i other; done
	ringfs queue named limit=1
	echo x | ringfs map -Q named -- echo
	wait_for 10 grep -qx 'ringfs_queue_done{queue="map/\*"} 3' "$M/status/metrics.prom"
	run -0 grep ^ringfs_queue_done "$M/status/metrics.prom"
	((${#lines[@]} == 5))
	grep -q '<td>map/\*' "$M/status/index.html"
	run -0 ringfs top -n1
	(($(grep -c '^map\|^named' <<<"$output") == 2))
	(($(ringfs queues | wc -l) == 5))
	for i in "$M"/queues/*; do ringfs queue "${i##*/}" keep=1s; done
	wait_for 10 only_named
}

only_named() { [ "$(ls "$M/queues")" = named ]; }

@test "keys without a worker raise a warning, except with patience=none or in an interrupted batch" {
	small_node
	seq 3 >batch.in
	start batch map -j1 -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 20 ran 1
	kill -INT "${PID[batch]}"
	wait_for 20 gone "${PID[batch]}"
	ringfs queue "$(ls "$M/queues")" patience=1s
	ringfs queue mail patience=2s
	ringfs submit -Q mail k
	wait_for 20 checks 1
	says 'worker_reason keys have had no worker in mail for [0-9]* s (.*'
	grep -x 'ringfs_queue_patient{queue="mail"} 0' "$M/status/metrics.prom"
	grep -x 'ringfs_queue_unstaffed{queue="mail"} 1' "$M/status/metrics.prom"
	run -0 follow_remedy a keys_stuck 'ringfs show' QUEUE=mail KEY=k
	[[ $output == *worker* ]]
	follow_remedy a keys_stuck 'ringfs queue'
	checks 0
	grep -x 'ringfs_queue_unstaffed{queue="mail"} 0' "$M/status/metrics.prom"
	grep -x 'ringfs_queue_patient{queue="mail"} 1' "$M/status/metrics.prom"
	ringfs queue mail patience=1s
	checks 1
	ringfs work -Q mail --once -- sh -c 'sleep 0.3'
	checks 0
	run -0 awk '!/queue="mail"/ { next }
		/^ringfs_queue_(waits|runs)_total/ { print $2 }
		/^ringfs_queue_wait_seconds/ { print ($2 >= 2) }
		/^ringfs_queue_run_seconds/ { print ($2 >= 0.3) }' "$M/status/metrics.prom"
	[ "${lines[*]}" = "1 1 1 1" ]
}

@test "an interrupted batch does not suppress the no-worker warning for other keys of its queue" {
	small_node
	ringfs queue mail patience=1s
	seq 3 >batch.in
	start batch map -Q mail -j1 -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 20 ran 1
	kill -INT "${PID[batch]}"
	wait_for 20 gone "${PID[batch]}"
	sleep 2
	checks 0
	ringfs submit -Q mail late
	stop_node a
	start_node a
	wait_for 20 says 'worker_reason keys have had no worker in mail .*'
}

@test "top-level keys without a worker raise a warning, but claims and keys behind a busy worker do not" {
	small_node
	echo patience 1s >"$M/ctl"
	touch "$M/keys/claimed"
	sleep 2
	checks 0
	ringfs submit j k
	wait_for 20 checks 1
	says 'worker_reason keys have had no worker at the top level for [0-9]* s (.*'
	grep -x 'ringfs_keys_unstaffed 1' "$M/status/metrics.prom"
	follow_remedy a keys_stuck 'echo patience'
	checks 0
	grep -x 'ringfs_keys_unstaffed 0' "$M/status/metrics.prom"
	run -1 bash -c 'echo patience soon >"$0"' "$M/ctl"
	mkdir "$M/queues/q"
	run -1 bash -c 'echo patience 1s >"$0"' "$M/queues/q/ctl"
	stop_node a
	start_node a
	[ "$(jq -r .top_level.patience "$M/status/json")" = none ]
	echo patience 1s >"$M/ctl"
	wait_for 20 checks 1
	start worker work -j1 -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 20 ran 1
	sleep 2
	checks 0
}

@test "a worker that cannot run its command does not suppress the no-worker warning" {
	small_node
	printf '#!/bin/sh\necho >>ran\n' >job
	chmod +x job
	echo patience 7s >"$M/ctl" # a worker rests for 5 s
	ringfs queue mail patience=7s
	start top work -- "$PWD/job"
	start mail work -Q mail -- "$PWD/job"
	ringfs submit first
	ringfs submit -Q mail first
	wait_for 20 ran 2
	mv job away
	ringfs submit k
	ringfs submit -Q mail k
	wait_for 30 says 'worker_reason keys have had no worker in mail .* at the top level .*'
	local end=$((SECONDS + 7)) # the warning lasts while they try again
	while ((SECONDS < end)); do
		[[ $(<"$M/status/json") == *'no worker in mail'*'at the top level'* ]]
	done
	mv away job
	wait_for 20 ran 4
	wait_for 20 checks 0
}

@test "a worker whose --only excludes a key does not suppress the no-worker warning" {
	small_node
	echo patience 2s >"$M/ctl"
	start worker work --only 'a*' -- true
	ringfs submit b
	is_warned_beside_work() {
		ringfs submit "a${EPOCHREALTIME/./}"
		sleep 0.2
		checks 1
	}
	wait_for 30 is_warned_beside_work
	ringfs work --once -- true
	checks 0
}

@test "the advice for a full memory takes parked keys and a lowered limit into account" {
	small_node
	echo memory 8 >"$M/ctl"
	seq -f j%.0f 200 | ringfs submit -Q 'a|b' --note-file note -
	mv "$M/queues/a|b"/recover/j{1..200} "$M/queues/a|b/parked/"
	echo memory 1 >"$M/ctl"
	run -2 ringfs status --check
	[[ $output == *"retry or finish its parked keys"*"parked in \$'a\\174b'; 200 parked | "* ]]
	[[ ${output%|*} != *'|'* ]]
	[ "$(jq -r .reason_code "$M/status/json")" = memory ]
	grep -x 'ringfs_warning{kind="memory"} 1' "$M/status/metrics.prom"
	run ! ringfs once --no-wait k -- true
	[[ $output == *"No space left on device ("*"the queue 'a|b' has"* ]]
	[[ $output =~ echo\ (memory\ [0-9]+) ]]
	echo "${BASH_REMATCH[1]}" >"$M/ctl"
	ringfs submit -Q other k
	[ "$(jq -r .reason_code "$M/status/json")" = serves ]
	run -127 ringfs work -Q mistyped -- /none
	[ ! -e "$M/queues/mistyped" ]
}

@test "status mentions refusals only when the memory is full" {
	small_node
	seq -f j%.0f 32 | ringfs submit -Q app --note-file note -
	[ "$(<"$M/status/reason")" = 'this node serves' ]
	seq -f j%.0f 33 60 >names
	run -75 ringfs submit -Q app --note-file note - <names
	[[ $(<"$M/status/reason") == *'keys take 0.9 of 1 MiB'* ]]
}
