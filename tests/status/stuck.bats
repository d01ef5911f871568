#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The conditions of shards and of cancelled keys. The patience is tested in virtual
# time, in tests/unit/machine/obstacle_test.c.
load ../helper

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

reports() { # TEXT: all active conditions, with their details
	jq -r '.conditions[] | "\(.name): \(.details)"' "$M/status/json" | tee conditions
	[ "$(<conditions)" = "$1" ]
}

@test "a shard for which no worker is left is stuck until it runs" {
	one_node
	ringfs queue s spread=even patience=1s
	ringfs submit -Q s first
	ringfs submit -Q s second
	mv "$M/queues/s/recover/first" "$M/queues/s/owned/"
	wait_for 20 reports "keys_stuck: 'second' in s cannot start: it waits for a worker, because there are more shards than workers"
	run -1 ringfs status --check
	mv "$M/queues/s/recover/second" "$M/queues/s/owned/"
	wait_for 20 ringfs status --check
}

@test "a shard that keeps failing is stuck" {
	one_node
	ringfs queue s spread=even patience=1s backoff=1h
	ringfs submit -Q s k
	for attempt in 1 2; do
		[ "$attempt" = 1 ] || ringfs retry -Q s k
		retry_on ENOENT,EROFS mv "$M/queues/s/recover/k" "$M/queues/s/owned/"
		mv "$M/queues/s/owned/k" "$M/queues/s/recover/"
	done
	wait_for 20 reports "keys_stuck: 'k' in s keeps failing"
	wait_for 20 grep "^keys_stuck warning Details: 'k' in s keeps failing\. Keys " "$M/status/health"
	ringfs queue s paused=1
	wait_for 20 ringfs status --check
}

@test "a cancelled key is stuck until its holder releases it" {
	one_node
	ringfs queue / patience=1s
	ringfs queue q patience=1s
	for dir in "$M" "$M/queues/q"; do
		touch "$dir/keys/k"
		echo cancel k >"$dir/ctl"
	done
	held='is cancelled, but has not been released on a'
	wait_for 20 reports "keys_stuck: 'k' $held; 'k' in q $held"
	rm "$M/release/k" "$M/queues/q/release/k"
	wait_for 20 ringfs status --check
}

@test "a cancelled key raises no condition, but its dependent does" {
	one_node
	ringfs submit k
	ringfs cancel k
	for queue in p q; do ringfs submit -Q "$queue" k; done
	ringfs submit -Q q --after k dependent
	for queue in p q; do ringfs cancel -Q "$queue" k; done
	wait_for 20 reports 'keys_parked: keys are parked in q; 1 parked'
	wait_for 20 grep -x 'ringfs_cluster_keys_cancelled 3' "$M/status/metrics.prom"
	ringfs queue q patience=1s
	ringfs retry -Q q dependent
	wait_for 20 reports "keys_stuck: 'dependent' in q cannot start: it waits for a cancelled key, which must be retried first"
	ringfs finish -Q q --force dependent
	run -0 ringfs status --check
	[[ $output == *' parked=3' ]]
}

@test "jobs that all fail are stuck until one succeeds" {
	one_node
	ringfs queue q patience=1s attempts=1000 backoff=1s..1s
	for k in 1 2 3; do ringfs submit -Q q $k; done
	spawn "$RINGFS_BIN" work -Q q -- sh -c 'test -e repaired' 2>/dev/null
	worker=$!
	wait_for 20 grep "^keys_stuck .* in q and other jobs fail, and none succeeds" "$M/status/health"
	touch repaired
	wait_for 20 ringfs status --check
	kill "$worker"
	wait_for 20 gone "$worker"
}
