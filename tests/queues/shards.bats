#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The story of a consumer group on real mounts. `make soak` has SHARDS=64. The times
# are printed, and not judged: sim/shards.bats keeps the same story to its bounds.
# shellcheck disable=SC2016 # inner shells and awk have their own variables
load ../helper
load ../hosts
load ../cluster

SHARDS=${SHARDS:-8}

local_setup() {
	need fuse flock jq
	T=$BATS_TEST_TMPDIR
	export T
	mkdir "$T/locks"
	mkfifo "$T/never"
	: >"$T/story"
	# It counts, and writes a checkpoint each second and when it is stopped. All
	# nodes are on this machine, so a local lock tells whether it is alone.
	# With > a kill could come between emptying the note and writing it.
	cat >"$T/consume" <<-'EOF'
		tell() { echo "$1 $RINGFS_KEY $RINGFS_NODE $EPOCHREALTIME $count" >>"$T/story"; }
		save() { echo "$count" 1<>"$RINGFS_MOUNT/queues/parts/owned/$RINGFS_KEY"; } 2>/dev/null
		trap 'is_told=1' TERM
		read -r count
		tell begins
		exec 8<>"$T/never" 9>"$T/locks/$RINGFS_KEY"
		flock -n 9 || { (($? > 1)) || tell overlaps; }
		until [ "$is_told" ]; do
			read -rt 0.1 -u 8
			((++count % 10)) || save
		done
		if save; then tell ends; else tell loses; fi
		exit 1
	EOF
}

consume_on() { # K
	spawn "$RINGFS_BIN" work -m "$(mnt "n$1")" -Q parts -j "$SHARDS" -- \
		bash "$T/consume" </dev/null 2>>"$T/log/work-n$1"
	WORK[$1]=$!
}

# Return whether each shard has a consumer on one of these nodes, whose counts
# differ by at most one.
is_even() { # ID...
	awk -v shards="$SHARDS" -v nodes="$*" '
		{ at[$2] = $1 == "begins" ? $3 : "" }
		END {
			for (key in at) count[at[key]]++
			n = split(nodes, node, " ")
			for (i = 1; i <= n; i++) {
				sum += has = count[node[i]]
				printf "%s has %d; ", node[i], has
				if (has <= shards / n - 1 || has >= shards / n + 1) exit 1
			}
			exit sum != shards
		}' "$T/story"
}

# Carry out a step, wait until the shards are even on NODES, and judge the story.
step() { # planned|sudden TITLE "NODES" COMMAND...
	local kind=$1 title=$2 nodes=$3 began=$EPOCHREALTIME
	shift 3
	"$@"
	# shellcheck disable=SC2086 # a list
	wait_for 60 is_even $nodes
	awk -v kind="$kind" -v title="$title" -v began="$began" '
		function wrong(what) { print title ": " what ": " $0; bad = 1 }
		$4 >= began && $1 == "overlaps" { wrong("two consumers") }
		$4 >= began && $1 == "loses" && kind == "planned" { wrong("no last checkpoint") }
		$4 >= began && $1 == "begins" && $2 in last {
			split(last[$2], was, " ")
			if (kind == "planned" && was[1] != "ends") wrong("the old one has not ended")
			if ($5 < was[5] && was[1] != "loses" || $5 != was[5] && was[1] == "ends")
				wrong("not at checkpoint " was[5])
			since = was[1] == "begins" ? began : was[4]
			if ($4 - since > gap) gap = $4 - since
			even = $4 - began
			moves++
		}
		{ last[$2] = $0 }
		END {
			printf "# %s: %d moves, even after %.1f s, longest gap %d ms\n",
				title, moves, even, 1000 * gap
			exit bad
		}' "$T/story" >"$T/verdict" || fail "$(<"$T/verdict")"
	cat "$T/verdict" >&3
}

three_begin() {
	local k
	for k in 1 2 3; do consume_on $k; done
}

fourth_joins() {
	member 4
	consume_on 4
}

killed_returns() {
	kill "${WORK[3]}" 2>/dev/null || true
	wait "${WORK[3]}" || true
	back 3
	consume_on 3
}

all_upgrade() {
	local k
	for k in 1 2 3 4; do retry_on EBUSY "$RINGFS_BIN" upgrade -m "$(mnt "n$k")"; done
}

@test "shards stay balanced through a join, a drain, a kill, a partition and a rolling upgrade" {
	# On a busy machine a short lease would stop consumers that no step is about.
	MEMBER_ARGS=(--lease "${LEASE:-4s}")
	hosts 4
	cluster 3
	export RINGFS
	RINGFS=$(mnt n1)
	retry_on EPROTONOSUPPORT,EROFS mkdir "$RINGFS/queues/parts"
	ringfs queue parts spread=even
	seq "$SHARDS" | ringfs submit -Q parts --note 0 -
	step planned 'three nodes' 'n1 n2 n3' three_begin
	step planned 'a join' 'n1 n2 n3 n4' fourth_joins
	step planned 'a drain' 'n1 n3 n4' ringfs drain -m "$(mnt n2)" --wait --timeout 150
	[ -z "$(ls "$(mnt n2)/queues/parts/owned")" ]
	step planned 'its end' 'n1 n2 n3 n4' ringfs resume -m "$(mnt n2)"
	[ "$(jq .failed "$RINGFS/queues/parts/status/json")" = 0 ]
	step sudden 'kill -9' 'n1 n2 n4' crash_node n3
	step planned 'its return' 'n1 n2 n3 n4' killed_returns
	step sudden 'a cut' 'n1 n2 n3' split 4 '1 2 3'
	step planned 'its end' 'n1 n2 n3 n4' heal
	step planned 'an upgrade' 'n1 n2 n3 n4' all_upgrade
	grep -q ' 0 moves' "$T/verdict"
	step planned 'a leave' 'n1 n2 n3' ringfs leave -m "$(mnt n4)"
	kill "${WORK[@]}" 2>/dev/null || true
	wait "${WORK[@]}" || true
}
