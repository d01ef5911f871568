#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# When map runs a failed command again.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

FAIL=(-c 'echo {} >>ran; false')

@test "a failed command does not run again in the same place" {
	batch_node
	seq 200000 | gzip >whole.gz
	head -c 100000 whole.gz >cut.gz
	run -1 ringfs map -c '[ -e {.} ] || gzip -dc {} >{.}' ::: cut.gz
	run -1 ringfs map "${FAIL[@]}" ::: a
	run -1 ringfs map -Q q "${FAIL[@]}" ::: a
	run -1 ringfs map --timeout 100ms -c 'echo {} >>ran; cat never' ::: a
	ran 3
}

# Items 11 to 30 are bad. A second run would skip their half output, and succeed.
SKIPS=(-c '[ -e {}.out ] || { echo half; [ {} -le 10 ] || [ {} -gt 30 ]; } >{}.out && echo {}')

@test "ringfs work runs a failed item of map once, unless it or the queue allows more" {
	batch_node
	local fail=(-- sh -c 'echo "$1" >>ran; false' -)
	mkdir "$RINGFS/queues/q"
	ringfs queue q backoff=0
	spawn "$RINGFS_BIN" work -Q q "${fail[@]}" 2>/dev/null
	local worker=$!
	run -1 ringfs map -Q q ::: a
	ran 1
	ringfs submit -Q q job # no item, so it gets the default attempts
	run -1 ringfs wait -Q q job
	(($(grep -c job ran) > 1))
	rm ran
	ringfs queue q attempts=3
	run -1 ringfs map -Q q ::: b
	ran 3
	setfattr -x user.ring.attempts "$RINGFS/queues/q"
	kill "$worker"
	wait "$worker" || true
	spawn "$RINGFS_BIN" work -Q q --attempts 2 "${fail[@]}" 2>/dev/null
	run -1 ringfs map -Q q ::: c
	ran 5
}

@test "a failed command does not run again in another slot, unless --attempts allows it" {
	batch_node
	run -1 --separate-stderr ringfs map -k --slots GPU=0,1,2 "${SKIPS[@]}" ::: {1..40}
	printf '%s\n' {1..10} {31..40} | output_is
	run -0 ringfs map --attempts 2 --slots GPU=bad,0,1 -c ': {}; [ $GPU != bad ]' ::: {1..20}
}

@test "a failed command does not run again on another node" {
	three_nodes
	mkfifo b.in
	start b map -m b/mnt -Q q --resume -j1 "${SKIPS[@]}"
	exec 8>b.in
	wait_for 30 test -d a/mnt/queues/q
	seq 40 >&8
	exec 8>&-
	run -1 --separate-stderr ringfs map -m a/mnt -Q q --resume -j1 -k "${SKIPS[@]}" ::: {1..40}
	printf '%s\n' {1..10} {31..40} | output_is
	ends b 1
}

@test "a broken slot rests, and the summary names it and how to retry its items" {
	batch_node
	local line=(-k --slots 'GPU=0,bad' -c 'if [ $GPU = bad -a ! -e fixed ]; then echo {} >>ran; exit 3; fi
		until [ -e go ]; do sleep 0.1; done; echo {}' ::: {1..40})
	start m map "${line[@]}"
	wait_for 30 grep -q 'GPU=bad: commands fail in this slot' m.err
	touch go
	ends m 1
	(($(wc -l <ran) < 20))
	grep 'status 3 (GPU=bad; this slot has rested' m.err
	touch fixed
	run -0 --separate-stderr ringfs map "$(resume_option <m.err)" --retry-failed "${line[@]}"
	seq 40 | output_is
}

@test "a broken node rests, and the summary names it and how to retry its items" {
	three_nodes
	local line=(-Q q --resume -j1 -c 'if [ $RINGFS_NODE = b ]; then echo {} >>ran; exit 3; fi
		touch begun; until [ -e go ]; do sleep 0.1; done; echo {}' ::: {1..40})
	start a map -m a/mnt "${line[@]}"
	wait_for 30 test -e begun
	start b map -m b/mnt "${line[@]}"
	wait_for 30 grep -q 'commands fail on b .*status 3' a.err
	touch go
	ends a 1
	ends b 1
	(($(wc -l <ran) < 20))
	tail -n 2 a.err | xargs -0 | grep -z 'the node b has rested.*--resume --retry-failed'
	run -0 --separate-stderr ringfs map -m a/mnt -k --retry-failed "${line[@]}"
	seq 40 | output_is
}

@test "--attempts allows more than the default limit in the batch's own queue" {
	batch_node
	run -1 ringfs map --attempts 6 -c \
		'echo {} >>ran; setfattr -n user.ring.backoff -v 0 "$RINGFS/queues/$RINGFS_QUEUE"; false' ::: a
	ran 6
}

@test "a policy attempts applies if somebody has set it, even to its default" {
	batch_node
	ringfs queue q backoff=0
	run -1 ringfs map -Q q "${FAIL[@]}" ::: a
	ran 1
	ringfs queue q attempts=5
	stop_node a
	batch_node
	run -1 ringfs map -Q q "${FAIL[@]}" ::: b
	ran 6
	run -1 ringfs map -Q q --attempts 2 "${FAIL[@]}" ::: c
	ran 8
	setfattr -x user.ring.attempts "$M/queues/q"
	run -1 ringfs map -Q q "${FAIL[@]}" ::: d
	ran 9
}
