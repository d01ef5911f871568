#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A command has ended before its heir begins on another node, although it ignores
# SIGTERM, its verb is stopped, and nobody reads the verb's stderr.
# shellcheck disable=SC2016 # the commands expand their own variables

load ../../helper
load ../../hosts
load ../../cluster
load ../../lib/verbs

# The heir writes down which processes of the first command still run. One that
# was killed may hang in the kernel with its daemon, but has no memory any more.
HEIR='for pid in $(<"$RAN.pids"); do
		! grep -qs ^VmSize "/proc/$pid/status" || echo "beside $pid" >>"$RAN"
	done
	echo heir >>"$RAN"'

hand_over() { # VERB FAULT STATUS
	local name=(k) options=()
	[ "$1" != work ] || name=() options=(--keep)
	[ "$1" != lead ] || options=(--ttl 3)
	cluster 3
	stuff_stderr
	RINGFS=$(mnt n1)
	export RINGFS
	start_verb "$1" 'trap "" TERM; '"$FAMILY" "${options[@]}"
	spawn "$RINGFS_BIN" "$1" -m "$(mnt n2)" "${options[@]}" "${name[@]}" -- \
		bash -c "$HEIR"
	local heir=$!
	stop_worker
	eval "$2"
	wait_for 20 has_said heir
	run ! grep beside "$RAN"
	heal
	[ ! -e "$BATS_TEST_TMPDIR/n1.pid" ] || kill -CONT "$(pid_of n1)"
	[ "$1" != work ] || kill -TERM "$heir"
	VERB=$heir ends 0
	[[ $1 != once || -e $BATS_TEST_TMPDIR/n1.pid ]] || back 1
	kill -CONT -- "-$VERB"
	[ "$1-$3" != work-0 ] || kill -TERM "$VERB"
	ends "$3"
}

# bats test_tags=not-persistent
@test "work: the command ends before failover when its daemon is killed" {
	hand_over work 'crash_node n1' 69
}

# bats test_tags=not-persistent
@test "once: the command ends before failover when its daemon is killed" {
	hand_over once 'crash_node n1' 0
}

# bats test_tags=not-persistent
@test "lead: the command ends before failover when its daemon is killed" {
	hand_over lead 'crash_node n1' 79
}

# bats test_tags=not-persistent
@test "work: the command ends before failover when its node is partitioned" {
	hand_over work 'split 1 "2 3"' 0
}

# bats test_tags=not-persistent
@test "once: the command ends before failover when its daemon hangs" {
	hand_over once 'kill -STOP "$(pid_of n1)"' 0
}

# bats test_tags=not-persistent
@test "lead: the command ends before failover when its node is partitioned" {
	hand_over lead 'split 1 "2 3"' 79
}

# bats test_tags=not-persistent
@test "work: the command ends before failover when its daemon is stopped" {
	hand_over work 'stop_node n1' 69
}

# bats test_tags=not-persistent
@test "lead: the command ends before failover when its daemon is stopped" {
	hand_over lead 'stop_node n1' 79
}

# bats test_tags=not-persistent
@test "work: the command ends before failover when its daemon is killed and restarted immediately" {
	hand_over work 'kill_node n1; back 1' 69
}

@test "several callers of once on a broken node leave the next attempt to another node" {
	MEMBER_ARGS=(--max-attempts 3)
	cluster 3
	local callers=() pid
	for _ in 1 2 3; do
		spawn "$RINGFS_BIN" once -m "$(mnt n1)" k -- \
			bash -c 'echo bad >>"$RAN"; read -r _ <>"$GO"; exit 3' 2>/dev/null
		callers+=($!)
	done
	wait_for 10 has_said bad
	spawn "$RINGFS_BIN" once -m "$(mnt n2)" k -- bash -c 'echo good >>"$RAN"'
	VERB=$!
	exec 8<>"$GO"
	seq 3 >&8
	ends 0
	for pid in "${callers[@]}"; do wait_for 10 gone "$pid"; done
	[ "$(tail -n 1 "$RAN")" = good ]
}
