#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The top level has the figures of a queue, in all reports.

load ../helper
load busy

top_is() { # MOUNT FILTER
	jq -c .top_level "$1/status/json"
	json_is "$1" ".top_level | $2"
}

@test "all reports show the age of top-level keys behind a hung job, and the totals" {
	start_node a
	wait_for 20 json_is "$A" '.level >= 9'
	run -0 ringfs top -m "$A"
	[[ $output != *WORKERS* ]]
	ringfs queue -m "$A" / backoff=1h
	touch "$A/keys/"{finished,failed,held}
	rm "$A/keys/finished"
	mv "$A/owned/failed" "$A/recover/"
	wait_for 10 top_is "$A" '.succeeded == 1 and .failed == 1 and .last_done > 0 and .rate > 0'
	ringfs submit -m "$A" hung behind
	wait_for 10 top_is "$A" '.state == "no-worker" and .workers == 0'
	retry_on ENOENT,EROFS mv "$A/recover/hung" "$A/owned/"
	wait_for 20 top_is "$A" '.oldest_s >= 2 and .workers == 1'
	run -0 ringfs top -m "$A"
	shows '/ working 2 0 0 2 0 [1-9][0-9]* (s|min) [0-9.]+/s 1 1 of 5 done.*'
	wait_for 10 grep 'top level.*oldest>[1-9].*workers>1<.* 1 of 5 done' "$A/status/index.html"
	run -0 cat "$A/status/metrics.prom"
	shows 'ringfs_top_level_oldest_seconds [1-9][0-9]*'
	shows 'ringfs_top_level_succeeded_total 1'
	[[ $output != *ringfs_queue_* ]]
	# Keys that run or are in a backoff do not wait for a worker.
	rm "$A/keys/behind"
	wait_for 10 top_is "$A" '.oldest_s == 0'
}

@test "each node counts the idle and busy top-level workers of the cluster" {
	two_nodes
	spawn "$RINGFS_BIN" work -m "$B" -j3 -- sh -c 'until [ -e "$0" ]; do sleep 0.2; done' "$T/end"
	WORKERS+=("$!")
	wait_for 20 top_is "$A" '.workers == 3'
	ringfs submit -m "$B" k
	wait_for 20 top_is "$A" '.running == 1'
	exec 8<"$B/recover"
	wait_for 20 top_is "$A" '.workers == 4'
	exec 8<&-
	touch "$T/end"
	local_teardown
	WORKERS=()
	wait_for 20 top_is "$A" '.workers == 0'
}

@test "an offer keeps its age when it is opened to all nodes" {
	start_node a
	ringfs submit -m "$A" first second
	sleep 3 # the age of both
	ringfs submit -m "$A" young
	exec 8<"$A/recover" # a worker that wants none of them
	wait_for 20 json_is "$A" '.nodes[0].keys == 0'
	exec 8<&-
	rm "$A/keys/first"
	wait_for 20 top_is "$A" '.waiting == 2'
	top_is "$A" '.oldest_s >= 2'
}
