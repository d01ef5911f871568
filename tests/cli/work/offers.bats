#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Which worker gets an offer: retries, keys of different kinds, keys of `once`.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands

at() { # ID VERB ARG...
	ringfs "$2" -m "$(mnt "$1")" "${@:3}"
}

@test "an offer that was finished on another node can be claimed at once" {
	cluster 3
	first=$(leader n1)
	second=$(others 3 "$first" | head -n 1)
	for kind in open own; do
		echo "offer $kind" >"$(mnt "$second")/ctl"
		wait_for 10 shows "$first" keys $kind
	done
	wire delay 100000 0 # the follower hears of each commit late
	for kind in open own; do
		open="open-at $(xattr "$second" $kind token) $kind"
		[ $kind = own ] || echo "$open" >"$(mnt "$second")/ctl"
		printf '%s\n' "$open" "finish $kind" >"$BATS_TEST_TMPDIR/batch"
		{ cat "$BATS_TEST_TMPDIR/batch" >&4; run -0 cat <&4; } 4<>"$(mnt "$first")/ctl"
		[ "${lines[1]}" = "ok $kind" ]
		touch "$(mnt "$second")/keys/$kind"
		shows "$second" owned $kind
	done
}

@test "once runs again immediately after another node has removed its key from done/" {
	cluster 3
	first=$(leader n1)
	second=$(others 3 "$first" | head -n 1)
	at "$second" once job -- true
	wait_for 10 shows "$first" "done" job
	wire delay 100000 0
	rm "$(mnt "$first")/done/job"
	at "$second" once job -- sh -c 'echo >>"$RAN"'
	ran 1
}

# ---- Retries, and keys of different kinds ----

work_at() { # ID ARG...: until the end of the test
	spawn "$RINGFS_BIN" work -m "$(mnt "$1")" "${@:2}" 2>>"$(log_of work)"
	WORKERS+=($!)
}

local_teardown() {
	kill "${WORKERS[@]}" 2>/dev/null || true
}

has_keys() { # NAME...: and no others
	[ "$(names n1 keys | xargs)" = "$*" ]
}

key_of_node() { # ID PREFIX: prints a name of which ID is the ring owner
	local i=0
	until [ "$(at n1 route "$2$i")" = "$1" ]; do ((++i)); done
	echo "$2$i"
}

NOTE='echo "$RINGFS_KEY $RINGFS_NODE" >>"$RAN"'

@test "keys that fail on a broken node are retried on the others" {
	MEMBER_ARGS=(--max-attempts 2) # a second failure would park them
	cluster 3
	work_at n1 -- sh -c "$NOTE; false"
	for k in 2 3; do work_at n$k -- sh -c 'sleep 0.3'; done
	at n1 submit k{1..24}
	wait_for 20 has_keys
	grep -q ' n1$' "$RAN"
}

@test "a key that has failed on two nodes is retried on the third" {
	MEMBER_ARGS=(--max-attempts 3)
	cluster 3
	for k in 1 2; do work_at n$k -- sh -c "$NOTE; false"; done
	work_at n3 -- sh -c 'sleep 0.2'
	at n1 submit k{1..16}
	wait_for 20 has_keys
	[ -n "$(cut -d' ' -f1 "$RAN" | sort | uniq -d)" ]
}

@test "a key is retried on the same node if no other worker wants it" {
	cluster 3
	work_at n2 --only 'other-*' -- sh -c 'read -r _ <>"$GO"'
	at n1 submit other-1
	work_at n1 --only k -- sh -c "$NOTE"'; [ "$RINGFS_ATTEMPTS" = 1 ]'
	at n1 submit k
	wait_for 20 has_keys other-1 # although n2 is busy all the time
	[ "$(<"$RAN")" = $'k n1\nk n1' ]
	echo >"$GO"
}

@test "with --only, a key does not wait behind the backlog of another pattern" {
	cluster 3
	mail=$(key_of_node n1 mail-)
	work_at n1 --only 'video-*' -- sh -c "$NOTE; sleep 0.5"
	work_at n2 --only 'mail-*' -- true
	seq -f 'video-%g' 3000 | at n1 submit -
	at n1 submit "$mail"
	wait_for 10 hides n1 keys "$mail"
	kill "${WORKERS[1]}"
	wait "${WORKERS[1]}"
	at n1 submit "$mail"
	at n2 work --once --only 'mail-*' -- true
	hides n2 keys "$mail"
}

@test "with --only, a key bypasses another pattern's backlog even if its own workers are only briefly idle" {
	cluster 3
	mail=$(key_of_node n1 mail-)
	quick=$(key_of_node n2 mail-)
	work_at n1 --only 'video-*' -- sh -c 'sleep 0.5'
	work_at n2 --only 'mail-*' -- true
	spawn sh -c 'while sleep 0.04; do touch "$0"; done' \
		"$(mnt n2)/submit/$quick" 2>/dev/null
	WORKERS+=($!)
	at n1 submit video-{1..300} "$mail"
	wait_for 10 hides n1 keys "$mail"
}

# ---- Keys of once ----

@test "no worker on any node takes a key of 'ringfs once'" {
	cluster 3
	for k in 1 2 3; do work_at n$k --keep -- sh -c 'echo work >>"$RAN"'; done
	for day in {1..10}; do
		pids=()
		for k in 1 2 3; do
			spawn "$RINGFS_BIN" once -m "$(mnt n$k)" "backup-$day" -- \
				sh -c 'echo "$RINGFS_KEY" >>"$RAN"'
			pids+=($!)
		done
		for pid in "${pids[@]}"; do wait "$pid"; done
	done
	diff <(printf 'backup-%s\n' {1..10}) "$RAN"
	at n1 show backup-1 | grep -x 'reason submitted'
}

is_offered_to() { # ID KEY HOLDER: as seen on ID; HOLDER is empty for all nodes
	[ "$(xattr "$1" "$2" holder) $(xattr "$1" "$2" state)" = "$3 offered" ]
}

waits_at() { # ID KEY: and it still does when workers would have moved it
	wait_for 10 is_offered_to "$1" "$2" "$1"
	sleep 1.5
	is_offered_to "$1" "$2" "$1"
}

@test "a key of 'ringfs once' that failed, lost its node or was retried waits for the next call, with a warning" {
	cluster 3
	job=$(key_of_node n2 job-)
	for k in 1 2; do work_at n$k -- sh -c 'echo work >>"$RAN"'; done
	run -3 at n3 once "$job" -- sh -c 'exit 3'
	for k in 1 2 3; do wait_for 10 is_offered_to n$k "$job" ""; done
	sleep 1.5 # workers would have taken it
	[ "$(xattr n3 "$job" state)" = offered ]
	run -1 at n1 status --check
	[[ $output == "RINGFS WARNING: "*"; once has failed for $job ("*"; 1 of once failed | "* ]]
	at n1 show "$job" | grep -x 'error the command ended with status 3'

	spawn "$RINGFS_BIN" once -m "$(mnt n3)" "$job" -- sleep 100 2>/dev/null
	caller=$!
	wait_for 10 shows n3 owned "$job"
	crash_node n3
	kill -KILL "$caller"
	waits_at n2 "$job"
	at n1 once "$job" -- sh -c "$NOTE"
	at n1 retry "$job"
	waits_at n2 "$job"
	at n2 once "$job" -- sh -c "$NOTE"
	[ "$(<"$RAN")" = "$job n1"$'\n'"$job n2" ]
	run at n2 status --check
	[[ $output != *once* ]]
}
