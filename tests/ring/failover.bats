#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# holes 33: a node that reaches a majority loses no command to a fault of another
# node, or to an upgrade. Each test runs its faults ROUNDS times. The bounds of
# time are checked in virtual time (tests/unit/node/ring_failover_test.c); here
# they are only printed.

load ../helper
load ../hosts
load ../cluster
load commands

# shellcheck disable=SC2016 # the inner shell's
WAIT='echo "$RINGFS_NODE" >>"$RAN"; read -r _ <>"$GO"'

begin_commands() { # ID...: each gets a command of its own, which waits
	local id
	: >"$RAN"
	ONCE=()
	for id; do
		spawn "$RINGFS_BIN" once -m "$(mnt "$id")" "$id-$((++SERIAL))" \
			-- sh -c "$WAIT" 2>>"$BATS_TEST_TMPDIR/said"
		ONCE+=($!)
	done
	wait_for 20 ran $#
}

end_commands() { # they must have run undisturbed
	local pid
	printf '\n%.0s' "${ONCE[@]}" 1<>"$GO"
	for pid in "${ONCE[@]}"; do
		wait_for 20 gone "$pid"
		wait "$pid" || fail "status $?: $(<"$BATS_TEST_TMPDIR/said")"
	done
	ran ${#ONCE[@]}
	[ ! -s "$BATS_TEST_TMPDIR/said" ] || fail "$(<"$BATS_TEST_TMPDIR/said")"
}

is_locked() {
	! flock -n "$BATS_TEST_TMPDIR/lock" true
}

is_offered() { # ID KEY
	[ "$(xattr "$1" "$2" state)" = offered ]
}

can_prolong() { # ID
	ringfs status -m "$(mnt "$1")" | grep -Ex 'level ([4-9]|[1-9][0-9])'
}

at_peace() {
	local id
	for id in n1 n2 n3; do wait_for 30 is "$id" ready; done
	wait_for 30 agree n1 n2 n3
}

# Stop or cut the leader until its key has moved. Its command has ended by then.
silence_leader() { # stop|cut
	local id rest key=moves-$((++SERIAL)) verb begin
	id=$(leader n1)
	mapfile -t rest < <(others 3 "$id")
	spawn "$RINGFS_BIN" once -m "$(mnt "$id")" "$key" -- \
		flock "$BATS_TEST_TMPDIR/lock" sleep 600 2>/dev/null
	verb=$!
	wait_for 20 is_locked
	begin_commands "${rest[@]}"
	begin=${EPOCHREALTIME/./}
	if [ "$1" = stop ]; then
		kill -STOP "$(pid_of "$id")"
	else
		split "${id#n}" "${rest[*]#n}"
	fi
	wait_for 60 is_offered "${rest[0]}" "$key"
	run ! is_locked
	echo "$1: moved after $(((${EPOCHREALTIME/./} - begin) / 1000)) ms"
	kill -TERM "$verb" 2>/dev/null || true
	kill -CONT "$(pid_of "$id")"
	heal
	wait_for 30 gone "$verb"
	end_commands
	at_peace
}

upgrade_leader() {
	begin_commands n1 n2 n3
	ringfs upgrade -m "$(mnt "$(leader n1)")"
	at_peace
	end_commands
}

restart_leader() {
	local id rest
	id=$(leader n1)
	mapfile -t rest < <(others 3 "$id")
	begin_commands "${rest[@]}"
	stop_node "$id"
	back "${id#n}" "${MEMBER_ARGS[@]}"
	at_peace
	end_commands
}

rounds() { # FAULT...
	local round fault
	for ((round = 1; round <= ${ROUNDS:-1}; round++)); do
		for fault; do
			echo "round $round: $fault"
			$fault
		done
	done
}

begin_cluster() { # ARG...
	MEMBER_ARGS=("$@")
	cluster 3
	at_peace
}

slow_link() {
	wire delay 20000 0
	wire loss 20
}

# bats test_tags=not-persistent
@test "holes 33: a stopped or partitioned leader interrupts no command on the other nodes" {
	begin_cluster --lease 1500
	rounds "silence_leader stop" "silence_leader cut"
}

@test "a failover interrupts no command with the preset wan and a 1500 ms lease, on a slow link" {
	begin_cluster --preset wan --lease 1500
	slow_link
	rounds "silence_leader stop"
}

# bats test_tags=not-persistent
@test "upgrades and restarts on a slow link interrupt no command" {
	begin_cluster
	slow_link
	rounds upgrade_leader restart_leader
}

@test "an upgrade that takes longer than a lease interrupts no command" {
	begin_cluster
	wait_for 20 can_prolong n2
	begin_commands n2
	spawn "$RINGFS_BIN" upgrade -m "$(mnt n2)"
	local verb=$!
	wait_for 20 grep -q 'takes over' "$(log_of n2)"
	kill -STOP "$(pid_of n2)"
	sleep 2.6
	kill -CONT "$(pid_of n2)"
	wait "$verb"
	at_peace
	end_commands
}

@test "upgrading all nodes at once interrupts no command" {
	local id verbs=()
	begin_cluster
	wait_for 20 can_prolong n1
	begin_commands n1 n2 n3
	for id in n1 n2 n3; do
		spawn "$RINGFS_BIN" upgrade -m "$(mnt $id)" 2>"$BATS_TEST_TMPDIR/$id.said"
		verbs+=($!)
	done
	for id in 1 2 3; do
		wait "${verbs[id - 1]}" ||
			grep 'continues as before' "$BATS_TEST_TMPDIR/n$id.said"
	done
	run ! grep 'not prolonged' "$BATS_TEST_TMPDIR"/n?.said
	at_peace
	end_commands
}

@test "a leader that is terminated or unmounted transfers leadership first" {
	local id how
	begin_cluster
	for how in TERM umount; do
		id=$(leader n1)
		: >"$(log_of "$id")"
		[ $how = TERM ] || ringfs umount "$(mnt "$id")"
		stop_node "$id"
		grep -q 'another voter leads the log now' "$(log_of "$id")"
		back "${id#n}"
		at_peace
	done
}

@test "an upgrade right after a large claim keeps the command, or is refused" {
	local round id
	begin_cluster
	for ((round = 1; round <= ${ROUNDS:-1}; round++)); do
		id=n$((round % 3 + 1))
		begin_commands "$id"
		seq -f "k%.0f" "${KEYS:-20000}" >"$BATS_TEST_TMPDIR/keys"
		ringfs claim -q -m "$(mnt "$id")" - <"$BATS_TEST_TMPDIR/keys"
		run ringfs upgrade -m "$(mnt "$id")"
		echo "upgrade: $status $output"
		((status == 0)) || [[ $output == *"continues as before"* ]]
		at_peace
		end_commands
		ringfs finish -m "$(mnt "$id")" - <"$BATS_TEST_TMPDIR/keys"
	done
}
