#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Batches on three nodes, as the manual tells them. FILES=3000 is the full size.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

worker_of() { # NAME: the process that starts the commands
	local pid=${PID[$1]}
	for _ in watchdog worker; do
		pid=$(grep -o '[0-9]*' "/proc/$pid/task/$pid/children")
	done
	echo "$pid"
}

@test "a batch prints the serial result although its processes are killed" {
	local n=${FILES:-200} i line
	three_nodes
	for ((i = 1; i <= n; i++)); do
		[ -d "scans/$((i % 7))/box $((i % 3))" ] || mkdir -p "scans/$((i % 7))/box $((i % 3))"
		echo "text $i" >"scans/$((i % 7))/box $((i % 3))/$i.tif"
	done
	# One file in a hundred is torn. Those with 77 hang, unless run serially. The
	# file gate says how many commands may run, so that each kill is in time.
	cat >ocr <<-'EOT'
		#!/bin/sh
		read -r text <"$1"
		echo "$1: $text"
		case $1 in *00.tif) echo "torn page" >&2; echo "cleaning up" >&2; exit 3 ;; esac
		[ -n "$RINGFS_KEY" ] || exit 0
		case $1 in *77.tif) read -r _ <>never ;; esac
		echo "$RINGFS_NODE" >>ran
		while [ -e gate ] && [ "$(wc -l <ran)" -gt "$(cat gate)" ]; do sleep 0.05; done
	EOT
	chmod +x ocr
	find scans -name '*.tif' | tee m.in | xargs -d '\n' -n 1 ./ocr >serial 2>/dev/null || true
	mkdir "$M/queues/ocr"
	ringfs queue ocr attempts=8 backoff=10ms..50ms
	line=(map -Q ocr --resume -j2 -k --timeout 1s -- ./ocr)

	echo $((n / 4)) >gate
	start m "${line[@]}"
	start b work -m b/mnt -Q ocr -j2 --timeout 1s -- ./ocr
	start c work -m c/mnt -Q ocr -j2 --timeout 1s -- ./ocr
	wait_for 60 ran_at_least $((n / 4))
	wait_for 20 grep -qx b ran
	wait_for 20 grep -qx c ran
	kill -KILL "$(worker_of b)"
	ends b 137
	start b work -m b/mnt -Q ocr -j2 --timeout 1s -- ./ocr
	echo $((n / 2)) >gate
	wait_for 60 ran_at_least $((n / 2))
	kill -KILL "${PID[m]}"
	ends m 137
	crash_node c
	ends c 69
	rm gate

	start m "${line[@]}"
	ends m 1 $((30 + n / 10))
	cmp m.out serial
	diff <(grep -E '(00|77)\.tif' m.in) <(sed -n "s/^ringfs: map: '\(.*\)': .*/\1/p" m.err)
	[ "$(grep -c "00.tif': .*status 3: cleaning up" m.err)" = $((n / 100)) ]
	[ "$(grep -c "77.tif': .*out of time" m.err)" = $(((n + 23) / 100)) ]
	[ "$(grep -cx 'torn page' m.err)" = $((n / 100)) ]
	kill -TERM "${PID[b]}"
	ends b 0
}

@test "the same map -Q --resume on three machines runs each item once, and each prints all results" {
	local id
	three_nodes
	for id in a b c; do
		seq 30 >$id.in
		# No command ends before each node has begun one.
		start $id map -m $id/mnt -Q q --resume -j1 -k -- sh -c '
			echo $RINGFS_NODE >>ran
			until [ $(sort -u ran | wc -l) = 3 ]; do sleep 0.05; done
			echo $0'
	done
	for id in a b c; do
		ends $id 0
		cmp $id.in $id.out
	done
	ran 30
}

# Its output is too long for the log.
LONG='printf "%600s %s\n" $0 $RINGFS_NODE'

@test "an item runs again if its output is lost with its node" {
	three_nodes
	seq 5 >list
	ringfs map -m c/mnt -Q q -- sh -c "$LONG" <list
	crash_node c
	run -0 --separate-stderr ringfs map -k -Q q --resume -- sh -c "$LONG" <list
	output_is < <(seq -f '%600g a' 5)
}

@test "an item whose output is never stored runs again a few times, and then fails" {
	need getfattr
	batch_node
	mkdir "$M/queues/q"
	start m map -Q q -a <(echo k)
	# This worker keeps no output.
	for _ in 1 2 3 4; do
		{
			attempt=$(getfattr --absolute-names --only-values -n user.ring.path "$M/queues/q/owned/k")
			mv "$M/queues/q/$attempt" "$M/queues/q/done/"
		} 4<>"$M/queues/q/next"
	done
	ends m 1
	[ "$(grep -c "'k' had finished, but runs again" m.err)" = 3 ]
	[[ $(tail -n 2 m.err) == "ringfs: map: 'k': "*output* ]]
}

@test "the items of a node with a full output disk run on other nodes" {
	need root
	batch_node
	join_node b a
	mkdir full
	mount -t tmpfs -o size=64k none full
	head -c 65536 /dev/zero >full/ballast
	ln -s "$PWD/full/output.db" b/state/
	seq 3 >list
	ringfs submit -Q q - <list
	ringfs work -m b/mnt -Q q --once -- sh -c "$LONG"
	run -0 --separate-stderr ringfs map -k -Q q --resume -- sh -c "$LONG" <list
	stop_node b
	umount full
	output_is < <(seq -f '%600g a' 3)
}

@test "map and wait survive a loss of quorum" {
	three_nodes
	mkdir "$M/queues/q"
	ringfs submit -Q q 1
	start w wait -Q q 1
	wait_for 10 watches w
	stop_node b
	stop_node c
	wait_for 20 grep -qx isolated "$M/status/state"
	seq 3 >m.in
	start m map -Q q --resume -k -- echo
	wait_for 20 grep -q 'trying again' m.err
	launch_node b
	started b
	ends m 0
	ends w 0
	cmp m.in m.out
}

@test "a pipeline of 20 shards, a merge and a publish takes three lines" {
	three_nodes
	seq 20 | ringfs submit -Q shards -
	ringfs submit -Q final --after shards/ merge
	ringfs submit -Q final --after merge publish

	start final work -m c/mnt -Q final -j2 -- sh -c 'echo "$0 $(wc -l <ran)"'
	start w wait -m b/mnt -Q final publish
	start shards work -m b/mnt -Q shards -j4 -- sh -c 'echo $0 >>ran'
	ends w 0
	ringfs wait -Q final
	[ "$(<"$M/queues/final/output/merge")" = 'merge 20' ]
	kill -TERM "${PID[final]}" "${PID[shards]}"
	ends final 0
	ends shards 0
	[ "$(<final.out)" = $'merge 20\npublish 20' ]
}
