#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Several nodes: status, top, status/json and the metrics show the whole cluster.

load ../helper
load busy

check_json() { # MOUNT
	run -0 jq -c '.totals, (.top_level | {keys, waiting, delayed, blocked, running, parked, done}),
		(.queues[] | [.name, .state, .waiting, .delayed,
		.blocked, .running, .parked, .succeeded, .failed, .workers]),
		(.nodes | sort_by(.name) | map(.running)),
		(.running_keys | map(.node + " " + .queue) | unique),
		(.parked_keys[], .retrying_keys[] | [.queue, .item, .error])' "$1/status/json"
	output_is <<-'EOT'
		{"keys":16,"waiting":5,"delayed":2,"blocked":1,"running":7,"parked":1,"done":4}
		{"keys":2,"waiting":1,"delayed":0,"blocked":0,"running":1,"parked":0,"done":0}
		["mail","working",3,1,1,2,0,4,0,2]
		["ocr","no-worker",1,1,0,0,1,0,2,0]
		["parts","working",0,0,0,4,0,0,0,8]
		[5,2]
		["a ","a parts","b mail"]
		["ocr","/scans/March 1.tif%1B[2J","status 3: <b>not a TIFF"]
		["ocr","0002.tif","status 1: out of memory"]
	EOT
}

check_top() { # MOUNT
	run -0 ringfs top -m "$1"
	shows 'the cluster is ok: 5 waiting, 2 delayed, 1 blocked, 7 running, 1 parked, 4 done'
	shows 'mail working 3 1 1 2 0 [0-9]+ (s|min) [0-9.]+/s 2 4 of 11 done.*'
	shows 'ocr no-worker 1 1 0 0 1 [0-9]+ (s|min) 0.0/s 0 0 of 3 done'
	shows 'parts has 4 shards: [12] moving, [01] more to move, 0 without a worker'
	shows 'a [23] [12] 2 4 above its share'
	shows 'b 0 0 2 4 below its share'
	shows '.*Z 1 ocr /scans/March 1.tif\\x1b\[2J: status 3: <b>not a TIFF'
	shows '.*Z 1 ocr 0002.tif: status 1: out of memory'
	shows '.*Z [0-9]+ 0 [a-z]+ b mail invoice-1'
}

check_status() { # MOUNT OWNED
	run -0 ringfs status -m "$1"
	shows 'queue waiting=3 delayed=1 blocked=1 running=2 parked=0 oldest_s=[0-9]+ workers=2 rate=[0-9.]+ state=working mail'
	run -1 ringfs status --check -m "$1"
	shows 'RINGFS WARNING: this node serves.*; keys are parked in ocr; 1 parked \| keys=16 owned='"$2"' recovering=[45] parked=1'
	run -0 cat "$1/status/metrics.prom"
	shows 'ringfs_queue_waiting\{queue="mail"\} 3'
	shows 'ringfs_queue_workers\{queue="ocr"\} 0'
	shows 'ringfs_cluster_keys\{state="running"\} 7'
	shows 'ringfs_node_running\{node="b"\} 2'
}

@test "each node shows all queues, true totals, what runs where, and what has failed" {
	busy_cluster $'/scans/March 1.tif\e[2J'
	for m in "$A" "$B"; do
		check_json "$m"
		check_top "$m"
	done
	check_status "$A" 5
	check_status "$B" 2
	wait_for 10 json_is "$B" '.queues[0].oldest_s > 0'
	jq -e '.name == "mail" and .waiting == 3 and .last_done > 0' "$B/queues/mail/status/json"
}

@test "what a batch has left behind is not in the summaries, and hides no parked key" {
	start_node a
	ringfs queue -m "$A" q attempts=1
	ringfs submit -m "$A" -Q q matters
	run ringfs work -m "$A" -Q q --once -- false
	ringfs submit -m "$A" -Q q waits
	run -1 ringfs map -m "$A" --attempts 1 test 1 = ::: {1..13}
	wait_for 10 json_is "$A" '.batches.parked == 12 and .totals.parked == 13'
	run -1 ringfs status --check -m "$A"
	shows '.* \| keys=2 owned=0 recovering=1 parked=1'
	run -0 ringfs status -m "$A"
	shows 'queue .* parked=12 .* map/\*'
	run -0 ringfs top -m "$A"
	shows 'the cluster is ok: 1 waiting, 0 delayed, 0 blocked, 0 running, 1 parked, 0 done'
	shows '.*Z 1 q matters: .*'
	grep '<b>2</b> unfinished.*<b>1</b> parked<li><b>0</b> done' "$A/status/index.html"
	grep '<h2>Parked <small>10 of 13</small>' "$A/status/index.html"

	run -1 ringfs map -m "$A" -Q named --attempts 1 false ::: 1 2
	wait_for 10 json_is "$A" '.totals.parked == 15'
	run -1 ringfs status --check -m "$A"
	shows '.* \| keys=4 owned=0 recovering=1 parked=3'
}

@test "the page does not count the parked keys of a batch that it hides" {
	start_node a --group "$(id -g)"
	ringfs queue -m "$A" q attempts=1
	ringfs submit -m "$A" -Q q matters
	run ringfs work -m "$A" -Q q --once -- false
	run -1 ringfs map -m "$A" --attempts 1 false ::: 1 2
	wait_for 10 json_is "$A" '.totals.parked == 3'
	grep '<h2>Parked <small>1</small>' "$A/status/index.html"
}

@test "status has lines for the 20 largest queues, and counts the others" {
	start_node a
	retry_on EPROTONOSUPPORT,EROFS mkdir "$A/queues/q1"
	mkdir "$A"/queues/q{2..20}
	run -0 ringfs status -m "$A"
	[ "$(grep -c '^queue ' <<<"$output")" = 20 ]
	[[ $output != *more_queues* ]]
	mkdir "$A"/queues/q{21..30}
	ringfs submit -m "$A" -Q newest k
	run -0 ringfs status -m "$A"
	[ "$(grep -cE '^(queue|remembers) ' <<<"$output")" = 40 ]
	shows 'queue waiting=1 .* newest'
	shows "more_queues 11; 'ringfs queues' lists them all"
}

@test "a queue has a rate, and says why its keys wait" {
	two_nodes
	queue q 1 2 3
	mv "$Q/recover/1" "$Q/owned/"
	rm "$Q/owned/1"
	wait_for 10 json_is "$B" '.queues[0] | .rate > 0 and .rate <= 1'
	put "$Q" limit 1
	workers 2 "$Q"
	wait_for 10 json_is "$B" '.queues[0] | .state == "at-limit" and .workers == 2'
	put "$Q" paused 1
	wait_for 10 json_is "$B" '.queues[0] | .state == "paused" and .paused == true'
}

@test "ring --plan shows how shards would be redistributed" {
	two_nodes
	queue parts {1..6}
	put "$Q" spread even
	workers 6 "$Q"
	wait_for 20 json_is "$B" '.queues[0].running == 6'
	run -0 ringfs ring --plan -m "$B" c:200
	shows 'parts a 6 2 above its share'
	shows 'parts c 0 4 below its share'
	run -0 ringfs ring --plan -m "$B" b:200
	shows 'parts a 6 6 no more workers'
	run -0 ringfs ring --plan --json -m "$B" a:0
	run -0 jq -c '.shards[] | [.node, .now, .then, .why]' <<<"$output"
	output_is <<-'EOT'
		["a",6,0,"leaves"]
		[null,0,6,"no worker"]
	EOT
}

@test "the totals are exact beyond the sample of keys" {
	start_node a
	seq 12000 | ringfs submit -m "$A" -
	touch "$A/keys/held"
	wait_for 10 json_is "$A" '.totals.waiting == 12000 and .running_keys[0].name == "held"'
	wait_for 10 grep -q 'Waiting at the top level <small>10 of 12000<' "$A/status/index.html"
}

@test "status reports clock skew, and top reports a missing member or a network partition" {
	two_nodes
	wait_for 20 json_is "$A" 'all(.nodes[]; has("clock_ahead_ms")) and .clock_skew_ms < 2000'
	json_is "$A" 'has("clock_reason") | not'
	ON="env LD_PRELOAD=$TOOLS/../shim/clock.so
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0" join_node c a
	wait_for 20 json_is "$B" '.word == "ok" and .clock_skew_ms > 86400000'
	run -0 ringfs status -m "$B"
	shows 'clock_reason clocks differ: c( \(the leader\))? is 365 d ahead of [ab].*'
	run -1 ringfs status --check -m "$B"
	shows 'RINGFS WARNING: this node serves.*; clocks differ: .*'
	stop_node c
	wait_for 20 json_is "$B" '.word == "degraded" and .clock_skew_ms < 2000'
	run -0 ringfs top -m "$B"
	shows 'ready: this node serves.*; the cluster is degraded; c (suspect|dead)'
	[[ $output != *'out of date'* ]]
	kill -STOP "$(pid_of a)"
	wait_for 20 json_is "$B" '.word == "isolated"'
	run -0 ringfs top -m "$B"
	kill -CONT "$(pid_of a)"
	shows 'all that follows may be out of date: .*'
}
