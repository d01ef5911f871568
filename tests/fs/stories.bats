#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Stories: what users would do with a cluster, from beginning to end.
load ../helper
load ../hosts
load ../cluster

RECOVER=$ROOT/man/examples/recover.sh

is_empty() { # ID DIR
	[ -z "$(names "$1" "$2")" ]
}

stop_workers() {
	kill -TERM "$@" 2>/dev/null || true
	wait "$@" 2>/dev/null || true
}

@test "S1: work is claimed, the node dies, and the script of the manual finishes the work on the heir" {
	MEMBER_ARGS=(--claims owner)
	need inotifywait getfattr
	cluster 3
	cat >"$BATS_TEST_TMPDIR/finish_order" <<-'EOT'
		#!/bin/sh
		echo "$2 on $1: found \"$(cat)\", shipping" >>"$(dirname "$0")/shipped"
	EOT
	chmod +x "$BATS_TEST_TMPDIR/finish_order"
	for i in {1..40}; do # as many as are n1's
		[ "$(mnt n1)/route/order-$i" -ef "$(mnt n1)/peers/self" ] || {
			foreign=order-$i
			continue
		}
		touch "$(mnt n1)/keys/order-$i"
		echo "step 1: card charged" >"$(mnt n1)/owned/order-$i"
		mine+=("order-$i")
	done
	run -1 touch "$(mnt n1)/keys/$foreign"
	[[ $output == *'Object is remote' ]]
	# Two competing workers on n2, and one on n3, which comes later.
	for id in n2 n2; do
		spawn sh "$RECOVER" "$(mnt $id)" "$BATS_TEST_TMPDIR/finish_order" $id \
			2>>"$BATS_TEST_TMPDIR/worker.log"
		workers+=($!)
	done
	wait_for 10 shows n2 keys "${mine[-1]}"
	cut_power n1
	wait_for 15 bash -c '[ -n "$(ls "$1/recover")" ]' - "$(mnt n3)"
	spawn sh "$RECOVER" "$(mnt n3)" "$BATS_TEST_TMPDIR/finish_order" n3 \
		2>>"$BATS_TEST_TMPDIR/worker.log"
	workers+=($!)
	for id in n2 n3; do wait_for 20 is_empty $id keys; done
	for key in "${mine[@]}"; do
		[ "$(grep -c "^$key on n[23]: found \"step 1: card charged\", shipping" \
			"$BATS_TEST_TMPDIR/shipped")" = 1 ]
	done
	[ "$(wc -l <"$BATS_TEST_TMPDIR/shipped")" = ${#mine[@]} ]
	for what in 'member n1 .* dead' 'n1 is declared down'; do
		cat "$(mnt n2)/status/log" "$(mnt n3)/status/log" | grep -q "$what"
	done
	for id in n2 n3; do stop_node $id; done
	stop_workers "${workers[@]}"
}

@test "S3: a rolling restart loses no work, and runs none in two places" {
	cluster 3
	cat >"$BATS_TEST_TMPDIR/job" <<-'EOT'
		#!/bin/bash
		exec 9>"$0.lock-$1"
		flock -n 9 || { echo "$1" >>"$0.doubled"; exit 1; }
		sleep 0.1
		echo "$1" >>"$0.done"
	EOT
	chmod +x "$BATS_TEST_TMPDIR/job"
	worker() { # K
		spawn "$RINGFS_BIN" work -j 3 -m "$(mnt "n$1")" -- \
			"$BATS_TEST_TMPDIR/job" 2>>"$BATS_TEST_TMPDIR/worker.log"
		WORKER[$1]=$!
	}
	for k in 1 2 3; do worker $k; done
	for i in {1..60}; do touch "$(mnt "n$((i % 3 + 1))")/submit/job-$i"; done
	for k in 2 3 1; do
		stop_node n$k
		wait "${WORKER[$k]}" || true # it ends with its mount
		for other in $(others 3 n$k); do wait_for 20 is "$other" ready; done
		launch_again $k
		started n$k
		wait_for 20 is n$k ready
		worker $k
		echo "after the restart of n$k" >"$(mnt n$k)/submit/late-$k"
	done
	for id in n1 n2 n3; do wait_for 20 is_empty $id keys; done
	[ ! -e "$BATS_TEST_TMPDIR/job.doubled" ]
	[ "$(sort -u "$BATS_TEST_TMPDIR/job.done" | wc -l)" = 63 ]
	wait_for 10 agree n1 n2 n3
	wait_for 10 is_ok n1
	stop_workers "${WORKER[@]}"
}

@test "S6: a partition at three in the morning: what the isolated node shows, says, and does afterwards" {
	cluster 3
	MEMBER_ARGS+=(--max-attempts 5)
	can_claim n3 alice
	wait_for 10 shows n1 keys alice
	refused n1 alice 'File exists'
	can_claim n3 order-77
	mv "$(mnt n3)/owned/order-77" "$(mnt n3)/parked/"
	wait_for 10 shows n3 parked order-77
	watch n3 status/state
	split "1 2" 3
	wait_for 10 is n3 isolated
	wait_for 10 grep -qx 'state MODIFY' "$BATS_TEST_TMPDIR/n3.events"
	grep -qx 'ringfs_writable 0' <(sed 's/{.*}//' "$(mnt n3)/status/metrics.prom")
	run -75 "$RINGFS_BIN" status -m "$(mnt n3)"
	[[ ${lines[0]} == isolated* ]]
	wait_for 10 grep -q '2 of 3 voters are unreachable: n1, n2' \
		"$(mnt n3)/status/reason"
	refused n3 bob
	run -75 "$RINGFS_BIN" claim -m "$(mnt n3)" bob
	[[ $output == *'2 of 3 voters are unreachable'* ]]
	[ "$(xattr n3 order-77 state)" = parked ]
	[ "$(xattr n3 order-77 attempts)" = 0 ]
	for id in n1 n2; do wait_for 10 sees n3 $id dead; done
	[ "$("$RINGFS_BIN" members -m "$(mnt n3)" | grep -c dead)" = 2 ]
	cp "$(mnt n3)/status/ring.svg" "$BATS_TEST_TMPDIR/ticket-4711.svg"
	wait_for 10 inherited alice n1 n2
	can_claim n1 bob
	heal
	wait_for 15 is n3 ready
	[ "$(<"$(mnt n3)/status/writable")" = 1 ]
	refused n3 bob 'File exists'
	mv "$(mnt n3)/parked/order-77" "$(mnt n3)/recover/"
	wait_for 10 inherited order-77 n1 n2 n3
	wait_for 10 is_ok n3
}

@test "the nightly backup: every machine has the same crontab line, and the job runs once a night" {
	cluster 3
	# shellcheck disable=SC2016
	printf '#!/bin/sh\necho "$RINGFS_KEY $RINGFS_NODE" >>"$(dirname "$0")/ran"\n' \
		>"$BATS_TEST_TMPDIR/backup"
	chmod +x "$BATS_TEST_TMPDIR/backup"
	cron() { # K NIGHT: the crontab line of nK
		spawn "$RINGFS_BIN" once -m "$(mnt "n$1")" "backup-$2" -- \
			"$BATS_TEST_TMPDIR/backup" >>"$BATS_TEST_TMPDIR/mail" 2>&1
	}
	for night in {01..30}; do
		late=$((10#$night % 3 + 1)) # its clock is late
		pids=()
		for k in $(others 3 "n$late"); do
			cron "${k#n}" "$night"
			pids+=($!)
		done
		wait "${pids[@]}"
		((10#$night % 10 != 0)) || { # that machine reboots
			stop_node "n$late"
			launch_again "$late"
			started "n$late"
			wait_for 20 is "n$late" ready
		}
		cron "$late" "$night"
		wait $!
	done
	diff <(printf 'backup-%s\n' {01..30}) \
		<(awk '{ print $1 }' "$BATS_TEST_TMPDIR/ran")
	[ ! -s "$BATS_TEST_TMPDIR/mail" ]
	[ "$(names n1 'done' | wc -l)" = 30 ]
}

@test "many files, some bad; workers and a machine are killed: all are done, and the bad ones parked" {
	MEMBER_ARGS+=(--max-attempts 2)
	local files=${FILES:-300} # every 100th is bad; or 5000 with BATS_TEST_TIMEOUT=600
	cluster 3
	cat >"$BATS_TEST_TMPDIR/thumb" <<-'EOT'
		#!/bin/bash
		echo "$1" >>"$(dirname "$0")/begun"
		[[ $1 != *00 ]] || { echo "$1: not an image" >&2; kill -SEGV $$; }
		sleep 0.03
	EOT
	chmod +x "$BATS_TEST_TMPDIR/thumb"
	worker() { # K
		spawn "$RINGFS_BIN" work -j 2 --keep --only 'thumb-*' \
			-m "$(mnt "n$1")" -- "$BATS_TEST_TMPDIR/thumb" \
			2>>"$BATS_TEST_TMPDIR/said"
		WORKER[$1]=$!
	}
	is_done() { # ID N
		(($(names "$1" 'done' | wc -l) >= $2))
	}
	for k in 1 2 3; do worker $k; done
	{ seq -f 'thumb-%04g' "$files"; echo mail-1; } | "$RINGFS_BIN" submit -m "$(mnt n1)" -
	wait_for $((files / 15)) is_done n1 $((files / 5))
	kill -KILL "${WORKER[2]}"
	worker 2
	wait_for $((files / 15)) is_done n1 $((files * 2 / 5))
	kill -KILL "${WORKER[3]}" # everything on the machine
	cut_power n3
	wait_for $((files / 7)) is_done n1 $((files * 99 / 100))
	bad=$(seq -f 'thumb-%04g' 100 100 "$files")
	wait_for 20 eval '[ "$(names n2 parked)" = "$bad" ]'
	[ "$(names n1 keys)" = "mail-1"$'\n'"$bad" ]
	for key in $bad; do
		[ "$(xattr n1 "$key" error)" = \
			"the command was ended by signal 11: $key: not an image" ]
	done
	# A file may be done twice only if its command was running when
	# something was killed, or when a busy machine isolated its node.
	again=$(grep -v '00$' "$BATS_TEST_TMPDIR/begun" | sort | uniq -d | wc -l)
	stopped=$(grep -c 'command .*stopped' "$BATS_TEST_TMPDIR/said") || true
	((again <= 4 + stopped)) ||
		fail "$again files were done again, $stopped commands stopped"
	for id in n1 n2; do stop_node $id; done
	stop_workers "${WORKER[@]}"
}

@test "a service with a standby on each machine: one runs, and when its machine dies another one takes over" {
	cluster 3
	# shellcheck disable=SC2016
	printf '#!/bin/sh\necho "$1 begins" >>"%s"\nexec sleep 50\n' \
		"$BATS_TEST_TMPDIR/served" >"$BATS_TEST_TMPDIR/webd"
	chmod +x "$BATS_TEST_TMPDIR/webd"
	serves_web() { # N: returns whether N have begun
		(($(wc -l <"$BATS_TEST_TMPDIR/served") == $1))
	}
	: >"$BATS_TEST_TMPDIR/served"
	for k in 1 2 3; do
		spawn "$RINGFS_BIN" lead -m "$(mnt n$k)" --ttl 3 --value "http://n$k" \
			web -- "$BATS_TEST_TMPDIR/webd" n$k 2>/dev/null
		WORKER[$k]=$!
		wait_for 10 serves_web 1
	done
	wait_for 10 grep -qx 'value http://n1' "$(mnt n3)/leaders/web"
	kill -KILL "${WORKER[1]}" # everything on the machine
	cut_power n1
	wait_for 20 serves_web 2
	next=$(sed -n '2s/ begins//p' "$BATS_TEST_TMPDIR/served")
	[ "$next" != n1 ]
	wait_for 10 grep -qx "value http://$next" "$(mnt n3)/leaders/web"
	stop_workers "${WORKER[@]}"
}

@test "an upgrade: the daemon is stopped and started, and the commands go on" {
	MEMBER_ARGS+=(--restart-grace 20000)
	cluster 3
	mkfifo "$BATS_TEST_TMPDIR/go"
	cat >"$BATS_TEST_TMPDIR/job" <<-'EOT'
		#!/bin/sh
		echo "$1 $RINGFS_NODE" >>"$(dirname "$0")/begun"
		read -r _ <>"$(dirname "$0")/go"
	EOT
	chmod +x "$BATS_TEST_TMPDIR/job"
	echo "offer k" >"$(mnt n2)/ctl"
	for k in 2 1 3; do # a worker that waits first would attract the key
		spawn "$RINGFS_BIN" work --keep -m "$(mnt n$k)" -- "$BATS_TEST_TMPDIR/job" 2>>"$BATS_TEST_TMPDIR/log/work$k"
		WORKER[$k]=$!
		wait_for 10 test -s "$BATS_TEST_TMPDIR/begun"
	done
	stop_node n2
	launch_again 2
	started n2
	wait_for 20 is n2 ready
	wait_for 20 test -e "$(mnt n2)/owned/k"
	echo >"$BATS_TEST_TMPDIR/go"
	wait_for 10 test -e "$(mnt n1)/done/k"
	[ "$(cat "$BATS_TEST_TMPDIR/begun")" = "k n2" ]
	for k in 1 2 3; do kill -TERM "${WORKER[$k]}"; wait "${WORKER[$k]}"; done
}

demo_is_gone() { # FOLDER: no files, mounts and processes are left
	[ -z "$(ls -A "$1")" ] && [ -z "$(mounts)" ] && [ -z "$(ours)" ]
}

# bats test_tags=manual
@test "the demo plays as README.md shows it, and leaves nothing behind, even if it is interrupted" {
	export RINGFS_TEST=$BATS_TEST_TMPDIR
	mkdir "$BATS_TEST_TMPDIR/tmp"
	TMPDIR=$BATS_TEST_TMPDIR/tmp run -0 "$ROOT/tests/demo.sh" \
		"$BATS_TEST_TMPDIR/demo.svg" 3>&-
	[[ $output == *" resumes order-1: charged, not yet shipped"* ]]
	[[ $output == *$'ls n3/keys; cat shipped\nn3 has shipped order-6\n\n'* ]]
	# The nodes and the times differ between runs.
	diff <(sed 's/[0-9][0-9]*/0/g' "$ROOT/man/demo.svg") \
		<(sed 's/[0-9][0-9]*/0/g' "$BATS_TEST_TMPDIR/demo.svg")
	demo_is_gone "$BATS_TEST_TMPDIR/tmp"
	for moment in 'mount one ring' 'wait for work'; do
		TMPDIR=$BATS_TEST_TMPDIR/tmp "$ROOT/tests/demo.sh" \
			>"$BATS_TEST_TMPDIR/said" 2>&1 3>&- &
		demo=$!
		wait_for 10 grep -q "$moment" "$BATS_TEST_TMPDIR/said"
		kill -TERM $demo
		status=0
		wait $demo || status=$?
		[ $status = 143 ]
		demo_is_gone "$BATS_TEST_TMPDIR/tmp"
	done
}

# Many fail for want of their keys or machines, and some wait until they are ended.
# bats test_tags=manual
@test "the examples in each verb's help run, and none is a wrong call or crashes" {
	need root unshare ip jq
	local verb calls=$BATS_TEST_TMPDIR/calls
	for verb in work map $(sed -n 's/^### ringfs \([a-z-]*\)$/\1/p' "$ROOT"/man/*.1.md); do
		"$ROOT/tests/lib/examples.bash" "$verb" 3>&- >>"$calls"
	done
	run -1 grep -E '^(64|70|134|139) ' "$calls"
	(($(grep -c '^0 ' "$calls") >= 30))
}
