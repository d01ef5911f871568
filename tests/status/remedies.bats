#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The advice and the figures that the status gives for keys that make no progress.
load ../helper
load ../lib/remedy

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

@test "the remedy removes a cancelled key that no program holds" {
	one_node
	for queue in q ''; do
		ringfs queue "${queue:-/}" patience=1s
		ringfs claim -Q "$queue" died
		echo cancel died >"$M/${queue:+queues/q/}ctl"
		follow_remedy a keys_stuck 'ringfs finish' QUEUE="$queue" KEY=died
		wait_for 20 cmp /dev/null "$M/status/health"
	done
}

@test "the advice for a queue without workers can be pasted, whatever its name" {
	one_node
	advice() { grep -oP 'intended: \K[^)]*' <(ringfs status --check) >advice; }
	for queue in '-my q' 'a|b'; do
		ringfs queue -- "$queue" patience=1s
		touch "$M/queues/$queue/submit/k"
		wait_for 20 advice
		eval "$(<advice)"
		wait_for 20 ringfs status --check
	done
}

@test "a shard above the limit does not count as startable, but a job does" {
	one_node
	ringfs queue shards limit=1 spread=even
	ringfs queue jobs limit=1
	for queue in shards jobs; do
		ringfs submit -Q "$queue" first
		mv "$M/queues/$queue/recover/first" "$M/queues/$queue/owned/"
		ringfs submit -Q "$queue" second
	done
	wait_for 20 jq -e '.oldest_s > 0 and .startable_s == 0' "$M/queues/shards/status/json"
	wait_for 20 jq -e '.startable_s > 0' "$M/queues/jobs/status/json"
}

@test "the remedy names a failed key in spite of later cancellations" {
	one_node --max-attempts 1
	ringfs submit broken
	run ringfs work --once -- false
	ringfs submit c{1..15}
	ringfs cancel c{1..15}
	run -0 follow_remedy a keys_parked 'ringfs top'
	[[ $output == *' broken: '*': cancelled'* ]]
}

@test "conditions quote the names of queues and jobs for the shell" {
	# shellcheck disable=SC2016 # it must not be expanded
	local queue='mail$(id)' name
	one_node
	ringfs queue "$queue" max_age=1s patience=1s
	touch "$M/queues/$queue"/{submit/k,keys/p}
	mv "$M/queues/$queue"/{owned/p,parked/}
	run -1 ringfs once -Q "$queue" 'a;b' -- false
	for name in keys_overdue keys_stuck keys_parked once_failed; do
		wait_for 20 grep "^$name .* in '$queue'" "$M/status/health"
	done
	grep "^once_failed .* for 'a;b' in " "$M/status/health"
	run ! grep -F " $queue" "$M/status/health"
}
