#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A broken value of --slots. sim/blame.bats has more cases.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

GPU='echo "$0 $GPU" >>ran; [ "$GPU" = 0 ] || exit 3
	case $0 in long) read -r _ <never ;; bad) exit 1 ;; esac'

has_run() { # KEY VALUE N: at least so often
	(($(grep -cx "$1 $2" ran) >= $3))
}

survives_dead_gpu() { # DIR
	ringfs submit long
	start w work --slots GPU=0,1 --attempts 2 -- sh -c "$GPU"
	wait_for 30 has_run long 0 1
	ringfs submit k{1..4} bad
	wait_for 60 has_run k4 1 3
	[ -z "$(ls "$1/parked")" ]
	getfattr --only-values -n user.ring.history "$1/keys/k4" | grep -F 'status 3 (GPU=1)'
	echo >never
	for key in k{1..4}; do wait_for 90 has_run "$key" 0 1; done
	wait_for 90 test -e "$1/parked/bad"
	has_run bad 0 1
	wait_for 30 grep -q 'GPU=1: commands fail in this slot.*status 3' w.err
	kill "${PID[w]}"
	ends w 0
}

@test "in a queue, one broken GPU of two is reported, and no good job is parked" {
	batch_node
	export RINGFS_QUEUE=q
	ringfs queue q backoff=100ms
	survives_dead_gpu "$M/queues/q"
}

@test "at the top level, one broken GPU of two is reported, and no good job is parked" {
	batch_node
	survives_dead_gpu "$M"
}
