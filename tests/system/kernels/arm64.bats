#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A cluster of the node "arm" on an emulated arm64 machine, and two nodes on this machine.
# arm64.bash runs this file, in a network namespace of its own.
# shellcheck disable=SC2016 # the variables of the guest and of the jobs

load ../../helper
load ../../hosts
load ../../cluster

ARM=10.77.0.2:7400
OPTIONS=(--preset wan)
# Each job prints the machine's architecture and the checksum of its note.
JOB='echo "$(uname -m) $(sha256sum)"'

# The guest runs each script that appears in $SHARED, which is its /run/results.
local_setup() {
	need root fuse
	SHARED=$BATS_TEST_TMPDIR/shared
	mkdir "$SHARED"
	cd "$ROOT" || return
	ip link set lo up
	ip tuntap add tap0 mode tap
	ip address add 10.77.0.1/24 dev tap0
	ip link set tap0 up
	RESULTS=$SHARED TAP=tap0 CLOCK_RATE=1 spawn tests/system/kernels/boot.bash arm64 bash -c '
		export PATH=$PWD/build:$PATH RINGFS=/scratch/mnt
		cd /run/results
		while sleep 0.2; do
			[ -e script ] || continue
			bash -e script >output 2>&1
			echo $? >status
			rm script
		done' >"$(log_of guest)" 2>&1
	GUEST=$!
	guest 'ip address add 10.77.0.2/24 dev eth0 && ip link set eth0 up && mkdir $RINGFS'
	[ "$(guest 'echo $(uname -m) $(getconf PAGESIZE)')" = 'aarch64 16384' ]
}

local_teardown() {
	cp "$SHARED/arm.log" "$(log_of arm)"
	kill "$GUEST"
	wait "$GUEST" || true
	ip link delete tap0
}

guest() { # SCRIPT
	echo "$1" >"$SHARED/script.new"
	mv "$SHARED/script.new" "$SHARED/script"
	wait_for 60 test ! -e "$SHARED/script" || return
	cat "$SHARED/output"
	return "$(<"$SHARED/status")"
}

start_arm() { # PROGRAM
	guest "$1 mount -f --name arm --state /scratch/state --bind $ARM ${OPTIONS[*]} \
		\$RINGFS >>arm.log 2>&1 & echo \$! >/scratch/pid"
	wait_for 60 guest 'grep -x ready $RINGFS/status/state'
}

start_worker() { # ID
	spawn "$RINGFS_BIN" work -m "$(mnt "$1")" -Q q -- sh -c "$JOB" \
		2>>"$(log_of workers)"
	WORKERS+=($!)
}

# From 1 KB to 60 KB, so that most notes end in the middle of a page.
make_notes() { # PREFIX
	local i
	for i in {1..60}; do head -c $((i * 1000)) /dev/urandom >"$SHARED/$1$i"; done
}

jobs_are_done() { # ID PREFIX ARCHITECTURE
	local key
	for key in "$2"{1..60}; do
		run -0 ringfs output -m "$(mnt "$1")" -Q q "$key"
		output_is <<<"$3 $(sha256sum <"$SHARED/$key")"
	done
}

arm_agrees_with() { # ID
	[ "$(guest 'cat $RINGFS/status/hash')" = "$(<"$(mnt "$1")/status/hash")" ]
}

@test "work moves from arm64 to x86-64 and back when nodes are killed" {
	start_arm ringfs
	guest 'cp /scratch/state/key . && mkdir $RINGFS/queues/q'
	for id in 1 2; do
		BIND=10.77.0.1:740$id start_node "x$id" "${OPTIONS[@]}" --join $ARM \
			--key-file "$SHARED/key"
	done
	wait_for 60 voters x1 3

	# The leader dies with keys that it has claimed.
	make_notes a
	guest 'cp a[0-9]* $RINGFS/queues/q/keys/'
	[ "$(leader x1)" = arm ]
	guest 'kill -9 $(cat /scratch/pid)'
	start_worker x1
	start_worker x2
	ringfs wait -m "$(mnt x1)" -Q q --timeout 120s a{1..60}
	jobs_are_done x2 a x86_64
	kill "${WORKERS[@]}"
	wait "${WORKERS[@]}" || true

	# It catches up. Then its vote is needed, and it has the only worker.
	start_arm ringfs-static
	wait_for 60 arm_agrees_with x1
	lost=$(leader x1)
	[ "$lost" != arm ] || lost=x1
	left=$(printf '%s\n' x1 x2 | grep -vx "$lost")
	make_notes b
	cp "$SHARED"/b[0-9]* "$(mnt "$lost")/queues/q/keys/"
	crash_node "$lost"
	guest "ringfs work -Q q -- sh -c ${JOB@Q} >>arm.log 2>&1 &"
	ringfs wait -m "$(mnt "$left")" -Q q --timeout 600s b{1..60}
	jobs_are_done "$left" b aarch64
	wait_for 60 arm_agrees_with "$left"

	guest 'ringfs backup backup'
	start_node restored --restore "$SHARED/backup"
	jobs_are_done restored a x86_64
	jobs_are_done restored b aarch64
}
