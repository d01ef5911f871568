#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Network outages that end before the lease does. Most tests have a lease that outlasts any delay.
# unit/node/ring_patience_test.c checks how long a call waits.
# shellcheck disable=SC2016 # inner shells

load ../helper
load ../hosts
load ../cluster
load ../lib/calls
load ../lib/take
load ../lib/session
load commands

# Start three nodes, and go to the mount of $NODE, which is host $HOST.
begin() { # follower|leader [LEASE]
	MEMBER_ARGS=(--lease "${2-5m}")
	cluster 3
	NODE=$(leader n1)
	[ "$1" = leader ] || NODE=$(others 3 "$NODE" | tail -1)
	HOST=${NODE#n} M=$(mnt "$NODE") CALLS=()
	export RINGFS=$M
	insist mkdir "$M/queues/q"
}

unplug() { # HOST...
	local k
	for k; do split "$k" "$(seq 3 | grep -vx "$k")"; done
}

isolate() {
	unplug "$HOST"
	wait_for 20 is "$NODE" isolated
}

claim() { # DIR KEY...
	local key
	for key in "${@:2}"; do insist touch "$1/keys/$key"; done
}

# ---- Every call on a held key ----

SAVED=(write rename attempt-write)
KEPT=(touch at)
FINISHED=(rm rm-keys finish attempt-rm)
DONE=("done" attempt-done)

# Claim a key for each call. Its name ends in the suffix.
prepare_calls() { # DIR SUFFIX
	local key keys=("${SAVED[@]}" "${KEPT[@]}" "${FINISHED[@]}" "${DONE[@]}" park give)
	claim "$1" "${keys[@]/%/$2}"
	echo saved | tee "$BATS_TEST_TMPDIR/note" >"$1/owned/.rename$2"
	for key in attempt-{write,rm,done}; do
		ATTEMPT[$1$key$2]=$1/$(attribute "$1" "$key$2" path)
	done
}

make_calls() { # DIR SUFFIX [ARG of finish...]
	call cp "$BATS_TEST_TMPDIR/note" "$1/owned/write$2"
	call mv "$1/owned/.rename$2" "$1/owned/rename$2"
	call touch "$1/owned/touch$2"
	call setfattr -n user.ring.at -v +1h "$1/owned/at$2"
	call rm "$1/owned/rm$2"
	call rm "$1/keys/rm-keys$2"
	call "$RINGFS_BIN" finish "${@:3}" "finish$2"
	call mv "$1/owned/done$2" "$1/done/"
	call mv "$1/owned/park$2" "$1/parked/"
	call mv "$1/owned/give$2" "$1/recover/"
	call cp "$BATS_TEST_TMPDIR/note" "${ATTEMPT[$1attempt-write$2]}"
	call rm "${ATTEMPT[$1attempt-rm$2]}"
	call mv "${ATTEMPT[$1attempt-done$2]}" "$1/done/"
}

check_effects() { # DIR SUFFIX
	local key
	for key in "${SAVED[@]}"; do [ "$(<"$1/owned/$key$2")" = saved ]; done
	for key in "${KEPT[@]}"; do [ -e "$1/owned/$key$2" ]; done
	for key in "${FINISHED[@]}"; do [ ! -e "$1/keys/$key$2" ]; done
	for key in "${DONE[@]}"; do [ -e "$1/done/$key$2" ]; done
	[ -e "$1/parked/park$2" ]
	[ -e "$1/keys/give$2" ]
	[ ! -e "$1/owned/give$2" ]
}

# The early calls are sent to the leader, and the late ones find none.
every_call_survives() { # HOST...: these are unplugged
	local -A ATTEMPT
	local when
	for when in -early -late; do
		prepare_calls "$M" "$when"
		prepare_calls "$M/queues/q" "$when"
	done
	unplug "$@"
	for when in -early -late; do
		make_calls "$M" "$when"
		make_calls "$M/queues/q" "$when" -Q q
		run ! sync "$M/status"
		wait_for 20 is "$NODE" isolated
	done
	calls_wait
	heal
	calls_succeed
	for when in -early -late; do
		check_effects "$M" "$when"
		check_effects "$M/queues/q" "$when"
	done
}

# bats test_tags=separate,sanitized
@test "every call on a held key waits for a follower's link, and succeeds" {
	need setfattr
	begin follower
	every_call_survives "$HOST"
}

@test "every call on a held key waits for the leader's link, and succeeds" {
	need setfattr
	begin leader
	every_call_survives "$HOST"
}

@test "every call on a held key waits while all links are down, and succeeds" {
	need setfattr
	begin follower
	every_call_survives 1 2 3
}

@test "a note is emptied by a close during an outage" {
	begin follower
	claim "$M" k
	echo old >"$M/owned/k"
	isolate
	: >"$M/owned/k"
	heal
	wait_for 20 sync "$M/status"
	[ ! -s "$M/owned/k" ]
}

@test "a session's checkpoint and result wait, although its count in the same write is refused" {
	local token word record
	begin follower
	open_session 1
	insist touch "$M/submit/k"
	wait_for 20 shows "$NODE" owned k
	token=$(attribute "$M" k token)
	token=token=${#token}:$token
	isolate
	env printf '%s\n' "begin $token" "note $token note=5:saved" count "keep $token" \
		>"$BATS_TEST_TMPDIR/records"
	cat "$BATS_TEST_TMPDIR/records" >&8
	while read -r word record <&8 && [ "$word" != counts ]; do continue; done
	[[ $record == *errno=2:30* ]]
	heal
	wait_for 20 shows "$NODE" "done" k
	[ "$(<"$M/done/k")" = saved ]
	exec 8>&-
}

# ---- What does not wait ----

@test "while a lone caller waits, new work is refused, and listings are answered" {
	need python3
	begin follower
	claim "$M" first second other
	call python3 -c 'import os, sys
os.unlink(sys.argv[1] + "first")
open(os.environ["GO"]).read()
os.unlink(sys.argv[1] + "second")' "$M/keys/"
	wait_for 20 hides "$NODE" keys first
	isolate
	echo >"$GO"
	wait_for 10 hides "$NODE" owned second
	refused "$NODE" new
	run ! ringfs submit new
	[ "$(names "$NODE" keys | xargs)" = "other second" ]
	heal
	calls_succeed
}

@test "a fatal signal ends the wait, and the removal never takes effect" {
	begin follower
	claim "$M" removed written
	isolate
	call rm "$M/owned/removed"
	call touch "$M/owned/written"
	calls_wait
	wait_for 10 hides "$NODE" owned removed
	kill -TERM "${CALLS[@]}"
	exits_with 143 "${CALLS[0]}"
	exits_with 143 "${CALLS[1]}"
	heal
	wait_for 20 sync "$M/status"
	shows "$NODE" owned removed
}

# bats test_tags=sanitized
@test "a waiting call outlasts a refused upgrade, and ends when the daemon stops" {
	begin follower
	claim "$M" removed written
	isolate
	call rm "$M/owned/removed"
	call touch "$M/owned/written"
	wait_for 10 hides "$NODE" owned removed
	run -1 ringfs upgrade
	[[ $output == *"cannot reach a majority"* ]]
	calls_wait
	stop_node "$NODE"
	exits_with 1 "${CALLS[0]}"
	exits_with 1 "${CALLS[1]}"
}

@test "when the lease ends, waiting calls fail with EROFS, and never take effect" {
	need python3
	begin follower "$((5 * PATIENCE + 5))s"
	claim "$M" removed written
	echo old >"$M/owned/written"
	unplug 1 2 3
	wait_for 20 is "$NODE" isolated
	call python3 -c 'import os, sys; os.unlink(sys.argv[1])' "$M/owned/removed"
	call bash -c 'echo new >"$0"' "$M/owned/written"
	calls_wait
	exits_with 1 "${CALLS[0]}"
	exits_with 1 "${CALLS[1]}"
	[ "$(grep -c 'Read-only file system' "$BATS_TEST_TMPDIR/errors")" = 2 ]
	heal
	wait_for 30 sync "$M/status"
	[ -e "$M/keys/removed" ]
	[ "$(<"$M/keys/written")" = old ]
}

# ---- work and once ----

is_finishing() { # DIR KEY
	[ ! -e "$1/owned/$2" ]
}

@test "work and once print nothing about an outage in which their commands end" {
	begin follower
	insist mkdir "$M/queues/r"
	insist ringfs submit -Q q queued queued-next
	insist ringfs submit -Q r drained
	call "$RINGFS_BIN" work --once -Q r -- sh -c "$HOLD"
	call "$RINGFS_BIN" once single -- sh -c "$HOLD" single
	start_work "$NODE" -Q q -j 1 -- sh -c "$HOLD"
	wait_for 20 ran 3
	isolate
	call "$RINGFS_BIN" once late -- sh -c "$HOLD" late
	end_commands queued queued-next drained single late
	wait_for 10 is_finishing "$M/queues/q" queued
	wait_for 10 is_finishing "$M/queues/r" drained
	wait_for 10 is_finishing "$M" single
	heal
	calls_succeed
	wait_for 20 has_no_keys "$M/queues/q"
	stop_work
	ran 5
	cat "$BATS_TEST_TMPDIR/errors" "$(log_of work)" | diff /dev/null -
}

@test "work --once goes on with the next top-level key after an outage, and prints nothing" {
	begin follower
	printf 'offer first\noffer second\n' >"$M/ctl"
	call "$RINGFS_BIN" work --once -j 1 -- sh -c "$HOLD"
	wait_for 20 ran 1
	isolate
	end_commands first second
	wait_for 10 is_finishing "$M" "$(cut -d ' ' -f 1 "$RAN")"
	heal
	calls_succeed
	[ ! -s "$BATS_TEST_TMPDIR/errors" ]
}

@test "lead, work --once and once --no-wait wait for the quorum if they start in an outage" {
	begin follower
	insist ringfs submit -Q q queued
	printf 'offer offered\noffer named\n' >"$M/ctl"
	insist touch "$M/leaders/nightly"
	isolate
	local note=(sh -c 'echo >>"$RAN"')
	call "$RINGFS_BIN" work --once -- "${note[@]}"
	call "$RINGFS_BIN" work --once --only named -- "${note[@]}"
	call "$RINGFS_BIN" work --once -Q q -- "${note[@]}"
	call "$RINGFS_BIN" once --no-wait single -- "${note[@]}"
	call "$RINGFS_BIN" lead web -- "${note[@]}"
	call "$RINGFS_BIN" lead -n nightly -- "${note[@]}"
	run -124 ringfs lead --timeout 2s deploy -- false
	heal
	calls_succeed
	ran 6
	diff /dev/null "$BATS_TEST_TMPDIR/errors"
}

@test "lead, work --once and once --no-wait say why an outage of a whole lease ends them" {
	begin follower 1500ms
	insist ringfs submit -Q q queued
	printf 'offer offered\n' >"$M/ctl"
	isolate
	run -75 ringfs work --once -- true
	[[ $output == *"cannot take it: "* ]]
	run -75 ringfs work --once -Q q -- true
	[[ $output == *"cannot take it: "* ]]
	run -75 ringfs work --once --only offered -- true
	[[ $output == *"cannot take it: "* ]]
	run -75 ringfs once --no-wait single -- true
	[[ $output == *"cannot take it"* ]]
	run -75 ringfs lead web -- true
	[[ $output == *"'web': "* ]]
}
