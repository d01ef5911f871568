#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A crawler on three nodes: one request at a time for each host, at its rate,
# while a worker, a node and the leader are killed. One host has PAGES pages, and
# the others of SITES have three. `make soak` has 200 and 50,000.
# shellcheck disable=SC2016 # the commands' own variables
load ../helper
load ../hosts
load ../cluster

SITES=${SITES:-20} PAGES=${PAGES:-40} GAP_MS=${GAP_MS:-100}

local_setup() {
	need fuse flock
	cd "$BATS_TEST_TMPDIR" || return
	declare -gA WORKERS=()
	: >fetched
	cluster 3
}

local_teardown() {
	local pid
	for pid in "${WORKERS[@]}"; do
		kill -KILL "$pid" 2>/dev/null || true
		wait "$pid" 2>/dev/null || true
	done
}

at() { # ID VERB ARG...
	RINGFS=$(mnt "$1") ringfs "${@:2}"
}

# A command leaves "TOKEN HOST PAGE TIME"; tokens have the order of the takes. A
# page for which there is a file in hang/ runs until it is killed, once.
crawl_on() { # ID
	spawn "$RINGFS_BIN" work -m "$(mnt "$1")" -Q crawl -j2 -- bash -c '
		exec 9>"lock-$RINGFS_GROUP"
		flock -n 9 || echo "$RINGFS_GROUP" >>overlaps
		echo "$RINGFS_TOKEN $RINGFS_GROUP ${0##*/} ${EPOCHREALTIME//[.,]}" >>fetched
		[ -e "hang/${0##*/}" ] && rm "hang/${0##*/}" || exit 0
		echo "$RINGFS_NODE" >"hangs-${0##*/}"
		exec sleep 600' 2>>workers.log
	WORKERS[$1]=$!
}

hangs() { # PAGE: prints its node
	wait_for $((60 + PAGES / 4)) test -s "hangs-$1" >&2
	cat "hangs-$1"
}

revive() { # ID
	kill -KILL "${WORKERS[$1]}" 2>/dev/null || true
	wait "${WORKERS[$1]}" 2>/dev/null || true
	back "${1#n}"
	wait_for 30 is_ok "$1"
	crawl_on "$1"
}

@test "a crawler keeps each host's rate and order, and finishes the small hosts first" {
	local id site first=$((PAGES / 2))
	mkdir hang
	touch hang/{$first,$((first + 5)),$((first + 10))}
	wait_for 30 at n1 queue crawl paused=1 group_limit=1 group_rate=1/${GAP_MS}ms \
		attempts=0 backoff=100ms
	seq -f 'https://big/%.0f' "$PAGES" | at n1 submit -Q crawl --group big -
	for ((site = 1; site < SITES; site++)); do
		printf '{"key": "https://s%d/%d", "group": "s%d"}\n' \
			$site 1 $site $site 2 $site $site 3 $site
	done | at n2 submit -Q crawl --jsonl -
	for id in n1 n2 n3; do crawl_on $id; done
	at n1 queue crawl paused=0

	# Each time, the first key of the large group loses what it runs on.
	id=$(hangs $first)
	kill -KILL "${WORKERS[$id]}"
	wait "${WORKERS[$id]}" 2>/dev/null || true
	crawl_on "$id"
	id=$(hangs $((first + 5)))
	crash_node "$id"
	wait_for 60 grep -q " big $((first + 6)) " fetched
	revive "$id"
	local runner
	runner=$(hangs $((first + 10)))
	id=$(leader "$runner")
	crash_node "$id"
	kill -KILL "${WORKERS[$runner]}" 2>/dev/null || true
	revive "$id"
	[ "$runner" = "$id" ] || crawl_on "$runner"
	insist at "$id" wait -Q crawl

	[ ! -e overlaps ] || fail "two at a time: $(cat overlaps)"
	sort -n fetched | awk -v pages=$((PAGES + 3 * (SITES - 1))) -v sites="$SITES" \
		-v gap=$((GAP_MS * 1000)) '
		function fault(what) { print what ":", $0; bad = 1 }
		# A page is repeated only right away.
		$3 != last[$2] && $3 != last[$2] + 1 { fault("out of order") }
		$2 == "big" && $3 == 2 && n_begun < sites { fault("a host has had no turn") }
		# A command runs between its take and the next one of its host, which is
		# the earliest from which the rate can count. Machine time is rounded.
		$4 < open[$2] - 2000 { fault("above the rate") }
		{
			open[$2] = (open[$2] > ran[$2] ? open[$2] : ran[$2]) + gap
			ran[$2] = $4
			n_begun += !last[$2]
			pages -= $3 != last[$2]
			last[$2] = $3
		}
		END {
			if (pages != 0) fault(pages " pages are missing")
			if ($2 != "big") fault("a small host is the last")
			exit bad
		}'
}
