#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Every way in which a key can end, against every subcommand that reports it.
# Each way has a queue $Q of its own, with the directory $DIR. Its key $K is the
# current slot of the cron job "job".
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch
load ../../lib/remedy

# What `show` says of the keys that are gone, from the record of ended keys.
declare -gA GONE=([discarded]='failed -' [forced]='failed failure' [aborted]='failed -')

# result and cause are what the attributes, `show` and `list` say. slot and job are
# from `history`. wait, check, cancel and once are exit statuses. after is the state
# of a key that depends on $K. A dash stands for none, or for a question that would
# wait or start a run.
table() {
	cat <<-'EOF'
		way         result    cause       slot    job     after   wait check cancel once
		success     succeeded -           done    ok      offered 0    0     1      0
		second_try  succeeded -           done    ok      offered 0    0     1      0
		accepted    succeeded -           done    ok      offered 0    0     1      0
		error       failed    failure     failed  failed  blocked 1    1     0      1
		signal      failed    failure     failed  failed  blocked 1    1     0      1
		timeout     failed    timeout     failed  failed  blocked 1    1     0      1
		dead_worker failed    worker-died failed  failed  blocked 1    1     0      1
		cancelled   failed    cancelled   failed  failed  parked  1    0     0      1
		interrupted failed    cancelled   failed  failed  parked  1    0     0      1
		parked      failed    parked      failed  failed  blocked 1    1     0      1
		dependency  failed    dependency  failed  -       blocked 1    1     0      1
		incomplete  failed    incomplete  -       -       blocked 1    1     0      1
		retired     failed    timeout     failed  retired parked  1    0     1      1
		replaced    failed    failure     failed  ok      parked  1    0     1      1
		abandoned   skipped   missed      missed  retired parked  1    0     1      1
		superseded  skipped   missed      missed  ok      parked  1    0     1      0
		overlap     skipped   overlap     skipped ok      parked  1    0     1      0
		no_program  pending   cannot-run  failed  failed  blocked -    1     0      1
		discarded   -         -           -       -       parked  1    0     1      -
		given_up    failed    failure     failed  retired parked  1    0     1      1
		forced      -         -           -       -       parked  1    0     1      -
		aborted     -         -           -       -       parked  1    0     1      -
		dead_node   failed    node-died   failed  failed  blocked 1    1     0      1
	EOF
}

q() { ringfs "$1" -Q "$Q" "${@:2}"; }
cron() { q once --every 366d job "$@"; }
depend() { q submit --after "$K" dependent; }
create() { echo "once $K" >"$DIR/ctl" && depend; }

in_slot() { # OFFSET COMMAND...
	RINGFS_CLOCK_S=$(($1 * 366 * 86400)) LD_PRELOAD=$TOOLS/../shim/clock.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "${@:2}"
}

hold() { # [OPTION]...: start a run that goes on until `never` is written
	start held once -Q "$Q" --every 366d "$@" job -- sh -c ': >"$0"; read -r _ <>never' "$Q.runs"
	wait_for 10 test -e "$Q.runs"
}

follow_advice() { # NAME [OPTION]...: give up a failed run as `status` suggests
	local words
	wait_for 30 grep -q 'give it up with' "$M/status/health"
	run -1 ringfs status --check
	[[ $output =~ "give it up with 'ringfs "([^\']*)\ (KEY|NAME)\' ]]
	read -ra words <<<"${BASH_REMATCH[1]/QUEUE/${Q-}}"
	ringfs "${words[@]}" "${@:2}" "$1"
}

by_success() { create && cron -- true; }
by_second_try() { by_error && q retry "$K" && cron -- true; }
by_accepted() { by_error && mv "$DIR/parked/$K" "$DIR/done/"; }
by_error() { create && run -3 cron -- sh -c 'exit 3'; }
by_signal() { create && run -138 cron -- sh -c 'kill -USR1 $$'; }
by_timeout() { create && run -124 q once --every 366d --timeout 10ms job -- sh -c 'read -r _ <>never'; }
by_cancelled() { create && q cancel "$K"; }
by_interrupted() { create && hold && q cancel "$K" && ends held 143; }
by_parked() { create && echo "park-at $(attribute "$K" token) $K" >"$DIR/ctl"; }
by_retired() { by_timeout && q history --retire job; }
by_replaced() { by_error && in_slot 1 cron -- true; }
by_abandoned() { create && q history --retire job; }
by_superseded() { create && in_slot 1 cron -- true; }
by_no_program() { create && run -127 cron -- ./missing; }
by_discarded() { create && q finish "$K"; }
by_given_up() { create && ringfs queue "$Q" attempts=2 && run -1 cron -- false && follow_advice job; }
by_forced() { by_error && q finish --force "$K"; }
by_aborted() { create && hold && q finish --force "$K" && ends held 1; }
by_overlap() { in_slot -1 hold && create && cron -- false && echo >never && ends held 0; }

by_dead_worker() {
	create
	hold
	kill -KILL "$(pgrep -P "${PID[held]}")"
	wait "${PID[held]}" || true
}

by_dependency() {
	q submit first
	q submit --after first "$K"
	depend
	q finish first
}

by_incomplete() {
	run -137 bash -c '{ echo half; sh -c "kill -KILL \$\$"; } >"$0"' "$DIR/submit/$K"
	wait_for 10 test -e "$DIR/parked/$K"
	depend
}

by_dead_node() {
	join_node b a --client
	create
	hold -m b/mnt --no-wait
	crash_node b
	ends held 69
}

status_of() { "$@" >&2 && echo 0 || echo $?; }
or_dash() { grep . || echo -; }

attribute() { # KEY NAME
	local in=keys
	[ -e "$DIR/keys/$1" ] || in=parked
	getfattr --only-values -n "user.ring.$2" "$DIR"/{"$in",done}/"$1" 2>/dev/null | or_dash
}

verdict() { jq -rs '.[0] | "\(.result // "-") \(.cause // "-")"'; }

expect() { # WHAT WANTED GOT
	[ "$2" = "$3" ] || echo "$Q: $1 says $3, not $2" >>wrong
}

@test "all subcommands agree on how a key has ended" {
	local result cause slot job after wait check cancel once
	need getfattr
	batch_node
	K=$(ringfs once --every 366d job -- printenv RINGFS_KEY)
	: >wrong
	while read -r -u 5 Q result cause slot job after wait check cancel once; do
		DIR=$M/queues/$Q
		ringfs queue "$Q" attempts=1 patience=none
		"by_$Q"
		[ "$wait" = - ] || expect wait "$wait" "$(status_of q wait "$K")"
		expect getfattr "$result $cause" "$(attribute "$K" result) $(attribute "$K" cause)"
		expect show "${GONE[$Q]-$result $cause}" "$(q show --json "$K" | verdict)"
		expect list "$result $cause" "$(q list --json --state all --match "$K" | verdict)"
		[ "$slot" != - ] || cause=- # an incomplete key is no run: `once` replaces it
		expect 'history NAME' "$slot $cause" "$(q history --json job |
			jq --arg k "$K" '.slots[] | select("job@\(.slot)_366d" == $k)' | verdict)"
		expect history "$job" "$(q history | awk '$1 == "job" { print $4 }' | or_dash)"
		expect --after "$after" "$(attribute dependent state)"
		q finish dependent
		expect status "$check" "$(status_of ringfs status --check)"
		expect cancel "$cancel" "$(status_of q cancel "$K")"
		[ "$once" = - ] || expect once "$once" "$(status_of cron -- sh -c 'exit 9')"
		rm -f "$DIR/parked/$K"
	done 5< <(table | tail -n +2)
	diff /dev/null wrong
}

@test "giving up a failed run at the top level ends the warning, and is not a success" {
	local every
	batch_node
	join_node b a --client
	for every in '' --every=366d; do
		run -3 ringfs once $every job -- sh -c 'echo "$RINGFS_KEY" >key; exit 3'
		ringfs submit --after "$(<key)" dependent
		start waiter wait "$(<key)"
		wait_for 10 is_idle waiter
		sync b/mnt/status
		follow_advice job -m b/mnt
		ends waiter 1
		wait_for 10 test -e "$M/parked/dependent"
		ringfs finish dependent
		ringfs status --check
	done
	ringfs history job | grep 'failed .*status 3'
}

@test "finish --force of a running once discards it, and the command is not restarted" {
	batch_node
	start first once k -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 10 ran 1
	start waiter wait k
	wait_for 10 is_idle waiter
	run -0 ringfs finish --force k
	[ -z "$output" ]
	ends first 1
	ends waiter 1
	grep 'it was discarded' waiter.err
	ran 1
	ringfs once k -- true
}

@test "history --retire does not end a run that starts just after it was found idle" {
	need strace
	batch_node
	Q=q
	ringfs queue q backoff=1ms..1ms
	run -1 cron -- false
	ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0 spawn strace -f -o trace -P ctl \
		-e inject=openat:signal=STOP:when=1 "$RINGFS_BIN" history -Q q --retire job
	local closer=$!
	wait_for 10 grep -qs 'stopped by SIGSTOP' trace
	hold
	kill -CONT "$(awk '/stopped by/ { print $1; exit }' trace)"
	wait "$closer"
	[ "$(q show --json "$(q list)" | jq -r .state)" = held ]
	echo >never
	ends held 0
}

@test "a cron job whose program is missing is a warning, until another caller runs it" {
	batch_node
	run -127 ringfs once --every 366d job -- ./missing
	[ ${#lines[@]} = 1 ]
	ringfs history job | grep "failed .*cannot run './missing'"
	run -1 ringfs status --check
	[[ $output == *'once has failed for job@'* ]]
	ringfs once --every 366d job -- true
	run -127 ringfs once --every 366d job -- ./missing
	ringfs status --check
}

@test "if a key is resubmitted while running and then fails, wait exits and status warns until it succeeds" {
	batch_node
	ringfs queue q again=1 attempts=2 backoff=50ms..50ms
	ringfs submit -Q q k
	start w work -Q q -- sh -c '[ ! -e fixed ] || exit 0; "$0" submit -Q q k; exit 3' "$RINGFS_BIN"
	start waiter wait -Q q k
	ends waiter 1
	grep 'it has failed, and was submitted again: .*status 3' waiter.err
	run -1 ringfs status --check
	[[ $output == *'1 resubmitted after failing all attempts, in q '* ]]
	lists_error() { follow_remedy a keys_stuck 'ringfs list' QUEUE=q | grep 'status 3'; }
	wait_for 20 lists_error
	touch fixed
	wait_for 10 counts q "done" 1
	ringfs wait -Q q k
	ringfs status --check
	kill "${PID[w]}"
	ends w 0
}
