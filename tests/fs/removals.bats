#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Which removals of a job's files count as its success.
# shellcheck disable=SC2016 # commands are for other shells

load ../helper
load ../lib/batch
load ../lib/take

# A job that runs until `end_job`, and then evaluates the line that was sent to it.
JOB='touch "began-$0"; read -r last <>"end-$0"; eval "$last"'

# Start a worker in a session of its own, and let it run the new job KEY of the directory
# ROOT. Sets WORKER.
start_job() { # ROOT KEY WAY
	local queue=${1#"$M"}
	queue=${queue#/queues/}
	mkfifo "end-$2"
	if [[ $3 != @(claim|once|map) ]]; then
		submit "$1" "$2"
		wait_for 10 test -e "$1/recover/$2"
	fi
	case $3 in
	claim) spawn setsid flock "$1/keys/$2" sh -c "$JOB" "$2" ;;
	flock) spawn setsid flock "$1/recover/$2" sh -c "$JOB" "$2" ;;
	descriptor) spawn setsid sh -c 'exec 9<"$1/recover/$0"; flock 9;'"$JOB" "$2" "$1" ;;
	take) spawn setsid sh -c 'exec 9<>"$1/take"; head -n 1 <&9;'"$JOB" "$2" "$1" ;;
	next) spawn setsid sh -c 'exec 9<>"$1/next";'"$JOB" "$2" "$1" ;;
	work) spawn setsid "$RINGFS_BIN" work -Q "$queue" --once -- sh -c "$JOB" ;;
	once) spawn setsid "$RINGFS_BIN" once -Q "$queue" "$2" -- sh -c "$JOB" "$2" ;;
	map) spawn setsid "$RINGFS_BIN" map -Q "$queue" sh -c "$JOB" ::: "$2" ;;
	esac
	WORKER=$!
	wait_for 20 test -e "began-$2"
}

end_job() { # KEY COMMAND
	echo "$2" >"end-$1"
	wait "$WORKER"
}

is_busy() { # FILE
	run -1 setsid -w rm "$1"
	[[ $output == *'Device or resource busy' ]]
	[ -e "$1" ]
}

has_succeeded() { # ROOT KEY
	local queue=${1#"$M"}
	ringfs wait -Q "${queue#/queues/}" --timeout 60 "$2"
}

# Wait until the top-level key is offered, remove it in DIRECTORY, and check what becomes
# of a job that depends on it.
removal_leads_to() { # DIRECTORY KEY recover|parked
	ringfs submit -Q later --after "/$2" "after-$2"
	wait_for 20 eval "[ \"\$(attribute '$M' '$2' state)\" = offered ]"
	[ "$1" = keys ] || wait_for 20 test -e "$M/$1/$2"
	rm "$M/$1/$2"
	wait_for 10 test -e "$M/queues/later/$3/after-$2"
}

@test "keys/K of a running job can be removed only by that job" {
	batch_node
	make_roots
	local root way
	for root in "${ROOTS[@]}"; do
		for way in claim flock descriptor take next work; do
			[ -e "$root/next" ] || [ $way != next ] || continue
			rm -f began-* end-*
			start_job "$root" $way $way
			is_busy "$root/keys/$way"
			end_job $way "setsid -w rm '$root/keys/$way'"
			has_succeeded "$root" $way
		done
	done
}

@test "owned/K of a command of work, once or map can be removed only by that command" {
	batch_node
	make_roots
	local way q=$M/queues/q
	for way in work once map; do
		start_job "$q" $way $way
		is_busy "$q/keys/$way"
		is_busy "$q/owned/$way"
		end_job $way true
		has_succeeded "$q" $way
	done
	start_job "$M" own work
	is_busy "$M/owned/own"
	end_job own "rm '$M/owned/own'"
	has_succeeded "$M" own
}

@test "any process can remove owned/K of a script's job" {
	batch_node
	local way
	for way in claim flock descriptor take; do
		start_job "$M" $way $way
		setsid -w rm "$M/owned/$way"
		has_succeeded "$M" $way
		end_job $way true
	done
}

@test "an orphan in the worker's process group can remove keys/K" {
	batch_node
	start_job "$M" k descriptor
	mkfifo go removed
	echo "( (read -r _ <go; rm '$M/keys/k'; echo >removed) &); echo >go; read -r _ <removed" >end-k
	wait "$WORKER"
	has_succeeded "$M" k
}

@test "any process can remove keys/K once the process that took the key has exited" {
	batch_node
	start_job "$M" k descriptor
	end_job k 'setsid sh -c "read -r _ <>never" &'
	[ -e "$M/owned/k" ]
	setsid -w rm "$M/keys/k"
	has_succeeded "$M" k
	echo >never
}

@test "a worker is its process, even if the thread that opened its file has ended" {
	need python3
	batch_node
	offer k
	mkfifo end-k
	spawn setsid python3 -c 'import concurrent.futures, fcntl, os, sys
with concurrent.futures.ThreadPoolExecutor() as pool:
    file = pool.submit(open, sys.argv[1] + "/recover/k").result()
fcntl.flock(file, fcntl.LOCK_EX)
open("began-k", "w").close()
open("end-k").read()
os.unlink(sys.argv[1] + "/keys/k")' "$M"
	WORKER=$!
	wait_for 20 test -e began-k
	is_busy "$M/keys/k"
	end_job k true
	has_succeeded "$M" k
}

@test "a key that is only reserved for a session cannot be removed by others" {
	batch_node
	offer k
	mkfifo end-k
	spawn setsid sh -c 'exec 9<>"$0/ctl"; printf "worker\nwant n=1:1 exit=1:1\n" >&9
		while read -r word _ <&9 && [ "$word" != key ]; do :; done
		touch asked; read -r _ <end-k' "$M"
	WORKER=$!
	wait_for 20 test -e asked
	# After five seconds the key is offered again, and then has no file in owned/.
	run -1 setsid -w rm "$M/owned/k"
	[ -e "$M/keys/k" ]
	end_job k true
}

@test "workers keep their jobs to themselves after an upgrade, also those that were waiting" {
	batch_node
	make_roots
	local q=$M/queues/q way pids=()
	for way in flock work; do
		start_job "$M" $way $way
		pids+=("$WORKER")
	done
	mkfifo end-taken end-later
	spawn setsid sh -c 'exec 9<>"$1/take"; touch opened; head -n 1 <&9;'"$JOB" taken "$q"
	pids+=($!)
	wait_for 10 test -e opened
	ringfs upgrade
	submit "$q" taken
	wait_for 20 test -e began-taken
	is_busy "$M/keys/flock"
	is_busy "$M/owned/work"
	is_busy "$q/keys/taken"
	echo "rm '$M/keys/flock'" >end-flock
	echo "rm '$q/keys/taken'" >end-taken
	submit "$M" later
	wait_for 10 test -e "$M/recover/later"
	echo true >end-work
	wait_for 20 test -e began-later
	is_busy "$M/owned/later"
	echo true >end-later
	for WORKER in "${pids[@]}"; do wait "$WORKER"; done
	has_no_keys "$M"
	has_no_keys "$q"
}

@test "workers with a lock keep their jobs to themselves through restarts" {
	batch_node --lease 20s
	local way pids=()
	for way in claim flock descriptor; do
		start_job "$M" $way $way
		pids+=("$WORKER")
	done
	for _ in 1 2; do
		kill_node a
		start_node a --lease 20s
		for way in claim flock descriptor; do is_busy "$M/keys/$way"; done
	done
	for way in claim flock descriptor; do echo "setsid -w rm '$M/keys/$way'" >end-$way; done
	for WORKER in "${pids[@]}"; do wait "$WORKER"; done
	has_no_keys "$M"
}

@test "the exit status decides for a command that removes RINGFS_NOTE" {
	batch_node
	ringfs queue q attempts=1
	local call n=0
	for call in 'rm "$RINGFS_NOTE"' 'mv "$RINGFS_NOTE" input' 'gzip "$RINGFS_NOTE"'; do
		n=$((n + 1))
		ringfs submit -Q q --note input good-$n bad-$n
		run ringfs work -Q q --once -- sh -c "$call"' && [ "${0%-*}" = good ]'
		ringfs wait -Q q good-$n
		[ "$(<"$M/queues/q/parked/bad-$n")" = input ]
		run -3 ringfs once once-$n -- sh -c "$call; exit 3"
		[ -e "$M/keys/once-$n" ]
		run -1 ringfs map sh -c "$call; exit 1" ::: item
	done
}

@test "a command can create RINGFS_NOTE again after removing it" {
	need python3
	batch_node
	ringfs queue q attempts=1
	note_after() { # KEY COMMAND
		ringfs submit -Q q --note input "$1"
		run ringfs work -Q q --once -- sh -c "$2 && : >$1.ok; exit 1"
		[ -e "$1.ok" ] || fail "$output"
		note=$(<"$M/queues/q/parked/$1")
	}
	local python='python3 -c "import os; p = os.environ[\"RINGFS_NOTE\"]; os.unlink(p); assert not os.path.exists(p)'
	note_after gunzip 'echo new | gzip >"$RINGFS_NOTE.gz"; timeout 20 gunzip -f "$RINGFS_NOTE.gz"'
	[ "$note" = new ]
	note_after write "$python"'; f = open(p, \"x\"); f.write(\"2\"); f.close(); assert open(p).read() == \"2\""'
	[ "$note" = 2 ]
	note_after heartbeat "$python"'; os.close(os.open(p, os.O_CREAT | os.O_WRONLY))"'
	[ "$note" = input ]
	note_after others 'rm "$RINGFS_NOTE" && grep -x input "$RINGFS_NOTE"'
	[ "$note" = input ]
}

@test "removing keys/K of a submitted job that waits for a retry discards it" {
	need getfattr
	batch_node
	ringfs submit failed script
	run ringfs work --once -- false
	run -1 ringfs once once -- false
	removal_leads_to keys failed parked
	run -1 ringfs wait failed
	wait_for 10 grep "user $UID discarded 1 unfinished key.*keys/failed" "$M/status/log"
	removal_leads_to keys once parked
	removal_leads_to recover script recover
}

@test "a job is discarded if keys/K is removed just after its worker has ended" {
	need python3
	batch_node
	offer k{1..20}
	python3 -c 'import fcntl, os, sys
for i in range(1, 21):
    with open(f"{sys.argv[1]}/recover/k{i}") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
    os.unlink(f"{sys.argv[1]}/keys/k{i}")' "$M"
	local key
	for key in k{1..20}; do run -1 ringfs wait "$key"; done
}

@test "removing keys/K of a recovered claim is a success, unless it was submitted again" {
	need getfattr
	batch_node
	touch "$M"/keys/{claim,resubmitted}
	ringfs submit job
	mv "$M/owned/claim" "$M/recover/"
	mv "$M/owned/resubmitted" "$M/recover/"
	ringfs submit --again resubmitted
	wait_for 10 test -e "$M/recover/job"
	flock "$M/recover/job" true
	wait_for 10 has_failures "$M" job 1
	stop_node a
	start_node a
	removal_leads_to keys claim recover
	removal_leads_to keys resubmitted parked
	removal_leads_to keys job parked
}
