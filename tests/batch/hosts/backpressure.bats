# SPDX-License-Identifier: MIT
# `map -S` with more output than its host can store.
# shellcheck disable=SC2016,SC2034 # the hosts' variables; those of logins.bash
load ../../helper
load ../../hosts
load ../../lib/logins

@test "a host with a small disk pauses until map collects its output, and runs each item once" {
	BEFORE_SSHD=([1]='mount -t tmpfs -o size=135m none /var/tmp')
	logins 1
	root_on 2 mount -t tmpfs -o size=30m none /var/tmp
	install -m 666 /dev/null ran
	: >hold
	seq 30 >items
	start_as_ann items out env TMPDIR=/var/tmp ringfs map -S n1 -j2 -k -- sh -c '
		echo >>ran
		while [ $0 = 1 ] && [ -e hold ]; do sleep 0.2; done
		yes $0 | head -c 2M'
	local job=$! i
	wait_for 60 grep -q 'pausing new commands on n1' out.err
	rm hold
	wait $job
	for i in {1..30}; do head -c 2M < <(yes "$i"); done | cmp - out
	(($(wc -l <ran) == 30))
}

is_blocked() {
	as_ann ringfs queues -S n1 | grep ' blocked .* done, waiting for its output to be collected'
}

@test "queues -S shows that a detached batch waits for its output to be collected" {
	BEFORE_SSHD=([1]='mount -t tmpfs -o size=135m none /var/tmp')
	logins 1
	install -m 666 /dev/null ran
	: >hold
	start_as_ann /dev/null out ringfs map -S n1 -j2 -- sh -c '
		echo >>ran
		while [ -e hold ]; do sleep 0.2; done
		yes | head -c 2M' ::: {1..30}
	local job=$!
	wait_for 60 test -s ran
	signal_job KILL $job
	wait $job || true
	run -1 is_blocked
	rm hold
	wait_for 60 is_blocked
}

@test "after --halt, the caller prints the results that were waiting for an earlier item" {
	logins 1
	run -1 --separate-stderr as_ann ringfs map -S n1 -j2 -k --tag --attempts 1 \
		--halt now,fail=1 -- sh -c '[ $0 != 1 ] || sleep 999; echo x; [ $0 = 2 ]' ::: 1 2 3
	[ "$output" = $'2\tx\n3\tx' ]
}

# Each host runs at least one item, and its connection passes through FILTER, which
# finds the host in $1. The results must be complete, and no item may run twice.
map_through() { # FILTER
	logins 3
	install -m 666 /dev/null ran
	seq 600000 >blob
	printf '#!/bin/sh\nssh "$@" | %s\n' "$1" | install -m 755 /dev/stdin filtered
	as_ann ringfs map -S n1,n2,n3 --ssh ./filtered -j1 -k -- sh -c '
		uname -n >>ran
		until [ $(sort -u ran | wc -l) = 3 ]; do sleep 0.2; done
		echo $0; cat blob' ::: {1..6} >out
	local i
	for i in {1..6}; do echo "$i" && cat blob; done | cmp - out
	(($(wc -l <ran) == 6))
}

@test "each host sends its large results over its own connection" {
	map_through 'tee -a sent.$1'
	(($(find . -name 'sent.n?' -size +3M | wc -l) == 3))
}

@test "a large result is printed whole if its connection breaks in the middle" {
	map_through 'if mkdir cut.$1 2>/dev/null; then stdbuf -o0 head -c 2M; else cat; fi'
}
