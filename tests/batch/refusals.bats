#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A run of map that is refused has changed nothing.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

snapshot() {
	local queue counts
	tail -n +1 ./*.tsv
	ringfs list --all-queues --state all
	for queue in "$M"/queues/*; do
		getfattr --absolute-names -n user.ring.attempts "$queue"
		# This has the field `batch` while the queue is marked as open.
		{ echo watch >&0 && read -r counts; } <>"$queue/ctl"
		[[ $counts != *' batch='* ]] || echo open
	done
}

is_refused() { # STATUS ARG...
	local before after log
	before=$(snapshot)
	for log in old.tsv new.tsv; do
		run "-$1" ringfs map --joblog $log --attempts 99 "${@:2}" </dev/null
		after=$(snapshot)
		diff <(echo "$before") <(echo "$after")
	done
}

@test "a refusal leaves the job log, and the queue's keys, policy and marks" {
	batch_node
	run -1 ringfs map --joblog old.tsv test {} != bad ::: a bad
	local resume
	resume=$(resume_option <<<"$output")
	run -1 ringfs map -Q q test {} != bad ::: a bad
	ringfs submit -Q jobs other
	ringfs queue brief keep=0
	start m map -Q reserved -c 'echo >>ran; cat <never; : {}' ::: a
	wait_for 30 ran 1

	is_refused 78 -Q q true ::: a
	is_refused 78 -Q jobs true ::: a
	is_refused 78 -Q brief true ::: a
	is_refused 78 -Q reserved true ::: b
	is_refused 78 "$resume" true ::: b
	is_refused 78 "$resume" true
	is_refused 64 -Q q --retry-failed true
	is_refused 64 --resume=none true ::: a
	is_refused 64 true ::: "$(printf %5000s a)"
	is_refused 127 -Q new ./typo ::: a
	echo >never
	ends m 0
}

@test "a run that is not refused replaces the job log before its first result, even without items" {
	batch_node
	seq 5 >jobs.tsv
	start m map --joblog jobs.tsv -c 'echo >>ran; cat <never; : {}' ::: a
	wait_for 30 ran 1
	[ "$(cut -f1 jobs.tsv)" = Seq ]
	echo >never
	ends m 0
	ringfs map --joblog jobs.tsv true </dev/null
	[ "$(cut -f1 jobs.tsv)" = Seq ]
	run -71 ringfs map --joblog /dev/full -c 'echo >>ran' ::: a
	ran 1
}
