#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Pipelines that are run again, and failed jobs in other queues.

load ../../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/chapters"
}

drain() { # QUEUE...
	local queue
	for queue; do ringfs work -Q "$queue" --once -- true; done
}

submit_book() { # CHAPTERS
	seq "$1" | ringfs submit --again -Q chapters -
	ringfs submit --again -Q book --after chapters/ merge
	ringfs submit --again -Q print --after book/merge 'to paper'
}

@test "a pipeline that is submitted again waits for its new inputs, also after a restart" {
	submit_book 1
	drain chapters book print
	submit_book 2
	stop_node a
	one_node
	retry_on ENOENT,EROFS mv "$M/queues/chapters/recover/1" "$M/queues/chapters/done/"
	[ "$(ringfs list --all-queues --state blocked)" = $'book\tmerge\nprint\tto paper' ]
	run ! ringfs submit --again -Q chapters --after 'print/to paper' 2
	[[ $output == *"would wait for itself"* ]]
	drain chapters book print
	[ -z "$(ringfs list --all-queues)" ]
}

@test "within one commit, dependencies can be reversed but cannot form a cycle" {
	ringfs submit -Q q a b c d
	printf '{"key": "%s", "after": ["%s"]}\n' a b b c c a a d c a d b >lines
	run ! ringfs submit -Q q --again --jsonl lines
	[ "$(cut -d "'" -f 2 <<<"$output")" = $'c\nd' ]
	[ "$(ringfs work -Q q --once -j 1 -- echo | xargs)" = "d a c b" ]
}

@test "retry names the finished keys that depend on a key, with commands that work" {
	submit_book 2
	ringfs submit -Q chapters appendix
	drain chapters book print
	run -0 ringfs retry -Q chapters appendix
	[ -z "$output" ]
	run -0 ringfs retry -Q chapters 2
	[ "${#lines[@]}" = 3 ]
	eval "$(grep -o 'ringfs retry -Q.*' <<<"$output")"
	[ "$(ringfs list --all-queues --state blocked)" = $'book\tmerge\nprint\tto paper' ]
}

@test "retry finds the dependents of more keys than fit into one record" {
	seq -f '%0200.0f' 1000 >names
	ringfs submit -Q chapters - <names
	ringfs submit -Q book --after "chapters/$(head -n 1 names)" first
	ringfs submit -Q book --after "chapters/$(tail -n 1 names)" last
	sed 's/^/keep /' names >"$M/queues/chapters/ctl"
	drain book
	run -0 ringfs retry -Q chapters - <names
	[[ $output == *"-Q book first"* && $output == *"-Q book last"* ]]
}

@test "retry and list name the queues with failed jobs, and --all-queues retries them" {
	for queue in mail ocr; do
		ringfs submit -Q "$queue" job
		run -1 ringfs work -Q "$queue" --once --attempts 1 -- false
	done
	for command in "retry --all" "list --state parked"; do
		ringfs $command >out 2>err
		[ ! -s out ]
		grep -F ": 'mail' (1), 'ocr' (1);" err
	done
	[ "$(ringfs list -Q mail --state parked 2>&1)" = job ]
	run -64 ringfs list -Q mail --state failed
	run -64 ringfs retry --all-queues job
	run -64 ringfs retry --all-queues -Q mail
	run -1 ringfs retry job
	[[ $output == *"'mail' (1)"* ]]
	ringfs retry --all-queues
	[ "$(ringfs list --all-queues --state waiting)" = $'mail\tjob\nocr\tjob' ]
	[ -z "$(ringfs retry --all 2>&1)" ]
}

@test "submit --ignore-existing leaves duplicates unchanged, and reports other errors" {
	for queue in "" chapters; do
		ringfs submit -Q "$queue" --note first a
		run -0 ringfs submit -Q "$queue" --ignore-existing a b b
		[ -z "$output" ]
		echo '{"key": "a", "note": "x"}' | ringfs submit -Q "$queue" --ignore-existing --jsonl -
		[ "$(ringfs list -Q "$queue" | xargs)" = "a b" ]
		[ "$(<"$M/${queue:+queues/$queue/}keys/a")" = first ]
		run -1 ringfs submit -Q "$queue" a
		run -1 ringfs submit -Q "$queue" --ignore-existing --after missing c
	done
}
