#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs map --halt.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

@test "while enough items are failing to halt the batch, no new ones begin" {
	batch_node
	mkdir "$M/queues/q"
	ringfs queue q backoff=100ms..100ms attempts=5
	run -1 ringfs map -Q q -j2 --halt now,fail=1 -- sh -c 'echo "$0" >>ran; exit 1' < <(seq 150)
	[[ $output == *'(5 attempts)'*halted* ]]
	(($(sort -u ran | wc -l) <= 2))
	counts q running 0
}

@test "with --halt, new items start once a failing item succeeds, or while too few are failing" {
	batch_node
	run -0 ringfs map -j1 --attempts 2 --halt 1 -- sh -c 'echo "$0" >>ran; [ $0 != 2 ] || ! mkdir once 2>&-' < <(seq 4)
	[ "$(paste -s ran)" = $'1\t2\t2\t3\t4' ]
	: >ran
	run -1 ringfs map -j1 --attempts 2 --halt 2 -- sh -c 'echo "$0" >>ran; [ $0 != 2 ]' < <(seq 4)
	[ "$(head -3 ran | paste -s)" = $'1\t2\t3' ]
	ran 5
}

@test "a halted batch starts no command while its failed item may still appear in the input" {
	batch_node
	local line=(map -j1 --attempts 1 --halt 1 -c 'echo {} >>ran; [ {} != bad ]') input
	run -1 ringfs "${line[@]}" ::: bad
	[[ $output == *halted*--retry-failed ]]
	line=(map "$(resume_option <<<"$output")" "${line[@]:1}")
	mkfifo m.in
	start m "${line[@]}"
	exec {input}>m.in
	echo 1 >&$input
	wait_for 20 grep -q -e 1 -e --retry-failed ran m.err
	echo bad >&$input
	ends m 1
	exec {input}>&-
	ran 1
	# Failures hold up neither a complete input, nor a retry, nor a named queue.
	run -0 ringfs "${line[@]}" ::: 1
	run -1 ringfs map "${line[@]:2}" ::: bad
	line[1]=$(resume_option <<<"$output")
	run -1 ringfs map -Q q "${line[@]:2}" ::: bad
	local option
	for option in "--retry-failed ${line[1]}" '-Qq --resume'; do
		# shellcheck disable=SC2086 # two options
		start m map $option "${line[@]:2}"
		exec {input}>m.in
		echo "x$option" >&$input
		wait_for 20 grep -qx -e "x$option" ran
		exec {input}>&-
		ends m 0
	done
}

@test "with --halt, a failing item still blocks new items after an upgrade" {
	batch_node
	mkdir "$M/queues/q"
	ringfs queue q backoff=1h..1h attempts=2
	seq 5 >m.in
	start m map -Q q -j1 --halt 1 -- sh -c 'echo "$0" >>ran; exit 1'
	wait_for 10 counts q delayed 1
	ringfs upgrade
	ringfs retry -Q q 1
	ends m 1
	[ "$(xargs <ran)" = '1 1' ]
}
