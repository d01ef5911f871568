#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A command that survives a restart of its daemon counts as running.
# tests/unit/machine/restart_test.c has the rules.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../batch

# The parent of a command is the worker process that takes its key back.
HOLD='echo $PPID >>ran; read -r _ <>never'

restart() { # ID
	stop_node "$1"
	start_node "$1" --restart-grace 5m
}

fact() { # FILE NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$1"
}

# Restart node a, and keep the worker from taking back the one key in DIR/keys.
restart_with_slow_worker() { # DIR
	wait_for 10 ran 1
	KEY=$(echo "$1"/keys/*)
	kill -STOP "$(<ran)"
	restart a
	wait_for 10 fact "$KEY" restarting
}

@test "once -Q takes its key back after a restart, and a waiting caller runs nothing" {
	three_nodes --restart-grace 5m
	start c once -m c/mnt -Q q k -- sh -c "$HOLD"
	wait_for 10 ran 1
	start b once -m b/mnt -Q q k -- sh -c "$HOLD"
	# The pause shows that the key is not started anew.
	ringfs queue q paused=1
	restart c
	wait_for 10 test -e c/mnt/queues/q/owned/k
	ringfs queue q paused=0
	echo >never
	ends c 0
	ends b 0
	ran 1
	[ "$(fact c/mnt/queues/q/done/k history | cut -f5 | xargs)" = 'submitted succeeded' ]
}

@test "until then the key is reported as running, and cancel waits for its command" {
	batch_node --restart-grace 5m
	start w once -Q q k -- sh -c "$HOLD"
	restart_with_slow_worker "$M/queues/q"
	[ "$(fact "$KEY" state) $(fact "$KEY" holder)" = 'held a' ]
	[[ $(fact "$KEY" history) == *running* ]]
	[ "$(ringfs list -Q q --state running)" = k ]
	counts q running 1
	counts q delayed 0
	run -1 ringfs once -Q q --no-wait k -- true
	echo cancel k >"$M/queues/q/ctl"
	[ ! -e "$M/queues/q/parked/k" ]
	kill -CONT "$(<ran)"
	wait_for 10 gone "${PID[w]}"
	[ -e "$M/queues/q/parked/k" ]
	ran 1
}

@test "until then another slot of a cron job is skipped, also at the top level" {
	batch_node --restart-grace 5m
	start w once --every 1d job -- sh -c "$HOLD"
	restart_with_slow_worker "$M"
	ringfs once --every 1h job -- sh -c 'echo >>ran'
	ran 1
	kill -CONT "$(<ran)"
	echo >never
	ends w 0
}
