# SPDX-License-Identifier: MIT
# What a batch leaves on hosts that its caller has lost, or has not named.
# shellcheck disable=SC2016 # the hosts' shells expand these
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

start_batch() { # HOSTS; sets JOB, and waits for a command on the last host
	make_job 1
	start_as_ann /dev/null out ringfs map -S "$1" -j1 -k -- ./job ::: 1 2 3
	JOB=$!
	wait_for 60 works_on "${1: -1}"
}

has_no_batch() { # HOST
	[ "$(as_ann ringfs queues -S "$1" | wc -l)" = 1 ]
}

@test "a batch in the ring of up is removed when it ends on another host, or its node is removed" {
	logins 2
	as_ann ringfs up n1 n2
	start_batch n1
	signal_job KILL $JOB
	wait $JOB || true
	rm hold
	run -0 --separate-stderr as_ann ringfs map "$(resume_on 1)" -S n2 -j1 -k -- ./job ::: 1 2 3
	results 3 | output_is
	wait_for 60 has_no_batch n1

	run -1 as_ann ringfs map -S n1 --attempts 1 false ::: 1
	run -1 has_no_batch n1
	as_ann ringfs down --remove --force n1 n2
	are_bare 1 2
}

@test "the agent of a lost connection does not prevent the cleanup" {
	logins 1
	start_batch n1
	ann_on 1 sh -c 'kill -STOP $(pgrep -f "^[^ ]*ringfs agent /")'
	wait_for 60 grep -q 'does not answer' out.err
	rm hold
	wait $JOB
	results 3 | cmp - out
	are_bare 1
	run -1 grep 'ringfs down' out.err
}

@test "map reports a killed daemon of up, and a host that it could not clean up" {
	logins 2
	as_ann ringfs up n1 n2
	start_batch n1,n2
	run -1 grep 'ringfs up' out.err
	ann_on 2 sh -c 'kill -KILL $(cat ~/.local/state/ringfs-up/n2/state/lock)'
	wait_for 60 grep -q "'n2': its daemon has stopped.*ringfs up" out.err
	halt_host 2
	rm hold
	wait $JOB
	results 3 | cmp - out
	grep -E 'ringfs down --batch [0-9a-f]+ n2$' out.err
	boot 2
	run -1 has_no_batch n2
	drop_batch <out.err
	has_no_batch n2
}
