#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Batches whose program exists, but cannot be started.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

make_job() { # INTERPRETER
	printf '#!%s\necho "$1"\n' "$1" >job
	chmod +x job
}

@test "a program that cannot be started ends map with one message, and costs no attempt" {
	batch_node
	seq 8 >items
	make_job $'/bin/sh\r'
	run -127 timeout 100 "$RINGFS_BIN" map -Q q -j4 --attempts 1 ./job <items
	(($(grep -c "cannot run './job'.*CRLF" <<<"$output") == 1))
	[[ $output == *'repeat the command with --resume' ]]
	make_job "$PWD/items"
	run -126 ringfs map -Q q --resume --attempts 1 ./job <items
	make_job /bin/sh
	run -0 --separate-stderr ringfs map -Q q --resume -k --attempts 1 ./job <items
	output_is <items
}

@test "another worker finishes the batch of a map that cannot start its program" {
	batch_node
	make_job /missing
	seq 3 >m.in
	ringfs submit -Q q 1
	start w work -Q q -- sh -c 'echo $0 | tee -a ran; [ $0 != 1 ] || read -r _ <never'
	wait_for 30 ran 1
	start m map -Q q --resume -k ./job
	wait_for 30 grep 'this worker stops' m.err
	pause 4 # longer than map waits without workers
	echo >never
	ends m 0
	cmp m.in m.out
	kill "${PID[w]}"
	ends w 0
}

@test "a program that is missing for a moment does not end the batch" {
	batch_node
	printf '#!/bin/sh\necho "$1"; mv job away\n' >job
	chmod +x job
	seq 3 >m.in
	start m map -Q q -j1 -k --attempts 1 ./job
	local n
	for n in 1 2; do
		wait_for 30 awk "/cannot run/ { n++ } END { exit n < $n }" m.err
		mv away job
	done
	ends m 0
	cmp m.in m.out
}

was_returned() { # KEY TOKEN
	(($(getfattr --only-values -n user.ring.token "$M/queues/q/keys/$1") > $2 + 2))
}

@test "a program that is still being written is tried again" {
	batch_node
	local token
	make_job /bin/sh
	ringfs submit -Q q 1
	token=$(getfattr --only-values -n user.ring.token "$M/queues/q/keys/1")
	echo 1 >m.in
	{
		start m map -Q q --resume --attempts 1 ./job 8>&-
		wait_for 30 was_returned 1 "$token"
	} 8>>job
	ends m 0
	cmp m.in m.out
}

@test "a command that exits with 127 is an ordinary failure" {
	batch_node
	run -1 ringfs map -j1 --attempts 1 -c 'echo {} >>ran; exit 127' ::: 1 2
	ran 2
}
