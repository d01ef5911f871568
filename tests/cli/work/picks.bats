#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Which keys `work` takes, and which it parks, on one node.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../ring/commands

names() { # DIR
	(cd "$M/$1" && echo *)
}

fact() { # KEY NAME
	ringfs show "$1" | sed -n "s/^$2 //p"
}

# The key `bad` kills its worker when the others have had time to begin.
KILLS='echo "$1" >>"$RAN"; sleep 0.5
	[ "$1" != bad ] || kill -KILL -- "-$(cat "$RAN.group")"; sleep 0.5'

is_settled() {
	[ "$(names keys)" = "$(names parked)" ]
}

# Start `work -j4` again and again, as a service manager would.
work_until_settled() {
	local end=$((SECONDS + 30 * PATIENCE))
	until is_settled; do
		((SECONDS < end)) || fail "left: $(names keys)" || return
		wait_for 10 eval '[ "$(names recover)" != "*" ] || is_settled'
		sleep 0.2 # the back-offs of all four are over
		spawn setsid sh -c 'echo $$ >"$RAN.group"; exec "$@"' - \
			"$RINGFS_BIN" work --once -j4 -- bash -c "$KILLS" work
		wait $! || true
	done
}

@test "if a key kills its worker, the keys beside it are not parked with it" {
	one_node --max-attempts 3
	offer a bad c d
	work_until_settled
	[ "$(names parked)" = bad ]
	[ "$(grep -c bad "$RAN")" = 3 ]
}

@test "if a key kills its worker, the other keys are not parked even with a limit of one attempt" {
	one_node --max-attempts 1
	offer a bad c d
	work_until_settled
	[ "$(names parked)" = bad ]
	[ "$(fact bad error)" = "its worker has ended" ]
}

@test "work --attempts above the ring's limit says that it has no effect" {
	one_node
	run -0 ringfs work --once --attempts 5 -- true
	[ -z "$output" ]
	run -0 ringfs work --once --attempts 20 -- true
	output_is <<<"ringfs: work: --attempts 20 has no effect: this ring parks a key after 5 (--max-attempts)"
}

# During the backoff of a key of `once`, take-at fails with ENOENT instead.
is_past_backoff() { # KEY
	[[ $(bash -c 'echo "take-at $1 $2" >"$0"' "$M/ctl" "$(fact "$1" token)" "$1" 2>&1) == *busy ]]
}

reply_to() { # RECORD: prints the word of its reply from the session on descriptor 7
	local word
	echo "$1" >&7
	while read -r word _ <&7; do
		[[ $word != @(key|missed) ]] || break
	done
	echo "$word"
}

@test "a session gets a key of 'ringfs once' only by a take that is marked, and has its token" {
	one_node
	mkdir "$M/queues/q"
	for dir in "$M" "$M/queues/q"; do
		echo once k >"$dir/ctl"
		token=$(getfattr --absolute-names --only-values -n user.ring.token "$dir/keys/k")
		exec 7<>"$dir/ctl"
		echo worker >&7
		[ "$(reply_to 'take key=1:k')" = missed ]
		[ "$(reply_to 'take key=1:k once=1:1 token=6:999999')" = missed ]
		[ "$(reply_to "take key=1:k once=1:1 token=${#token}:$token")" = key ]
		run -1 flock -n "$dir/owned/k" true
		exec 7<&-
	done
}

@test "no worker takes a key of 'ringfs once', even after that process or its daemon was killed" {
	one_node
	spawn "$RINGFS_BIN" once job -- sleep 100 2>"$BATS_TEST_TMPDIR/said"
	wait_for 10 test -e "$M/owned/job"
	kill -KILL $!
	wait_for 10 grep -q "'job': once was killed" "$BATS_TEST_TMPDIR/said"
	wait_for 10 is_past_backoff job
	crash_node a
	start_node a
	wait_for 10 is_past_backoff job
	offer other picked
	ringfs work --once --only '[jp]*' -- sh -c 'echo "$1" >>"$RAN"' work
	ringfs work --once -- sh -c 'echo "$1" >>"$RAN"' work
	[ "$(xargs <"$RAN")" = "picked other" ]
	run -1 flock "$M/recover/job" true
	[ -z "$output" ]
	run -1 mv "$M/recover/job" "$M/owned/"
	run ! bash -c 'echo "take-at $1 job" >"$0"' "$M/ctl" "$(fact job token)"
	[[ $output == *"Device or resource busy" ]] || fail "$output"
	[ "$(fact job once)" = 1 ]
	run -1 ringfs status --check
	ringfs once job -- true
	run -0 ringfs status --check
}

@test "a command that once cannot run causes a warning, and show says why" {
	one_node
	run -127 ringfs once job -- sh -c no-such-command
	run -1 ringfs status --check
	[ "$(fact job error)" = "the command ended with status 127" ]
	[ "$(fact job attempts)" = 0 ]
	rm "$M/keys/job"
	run -0 ringfs status --check
}

@test "a key that is offered for the first time has the reason 'submitted'" {
	one_node
	ringfs once job -- sh -c 'echo "$RINGFS_REASON" >"$RAN"'
	[ "$(<"$RAN") $(fact job reason)" = "submitted submitted" ]
	echo offer k >"$M/ctl"
	[ "$(fact k reason)" = submitted ]
}
