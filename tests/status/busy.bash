# SPDX-License-Identifier: MIT
# A cluster with work in every state, for the tests of what one looks at. Load this
# file after helper.bash.
# shellcheck shell=bash disable=SC2016,SC2154 # inner shells and bats have their own

local_setup() {
	need fuse jq
	T=$BATS_TEST_TMPDIR
	A=$T/a/mnt B=$T/b/mnt
	WORKERS=()
}

local_teardown() {
	((${#WORKERS[@]} > 0)) || return 0
	kill "${WORKERS[@]}"
	wait "${WORKERS[@]}" || true
}

json_is() { # MOUNT FILTER: jq finds it true of status/json
	jq -e "$2" "$1/status/json" >/dev/null
}

shows() { # REGEX: a whole line of $output matches, with single blanks
	tr -s ' ' <<<"$output" | grep -qxE -- "$1" || fail "no '$1' in: $output"
}

two_nodes() {
	start_node a
	join_node b a
	wait_for 20 json_is "$A" '.level >= 3 and .quorum.voters == 2'
	wait_for 20 json_is "$B" '.level >= 3 and .word == "ok"'
}

# Make a queue on a, as Q, with these keys.
queue() { # NAME [KEY...]
	local key
	Q=$A/queues/$1
	mkdir "$Q"
	for key in "${@:2}"; do echo >"$Q/submit/$key"; done
	wait_for 10 json_is "$B" "any(.queues[]; .name == \"$1\" and .waiting == $# - 1)"
}

put() { # FILE WORD VALUE
	setfattr -n "user.ring.$2" -v "$3" "$1"
}

# Start N workers, each of which takes one key and never ends.
workers() { # N DIRECTORY
	local i
	for ((i = 0; i < $1; i++)); do
		spawn sh -c 'exec sleep 600 <>"$0/next"' "$2"
		WORKERS+=("$!")
	done
}

fails() { # KEY REASON: an attempt in Q, on a
	retry_on ENOENT,EROFS mv "$Q/recover/$1" "$Q/owned/"
	echo "give-at $(getfattr --absolute-names --only-values -n user.ring.token \
		"$Q/owned/$1") $1/$2" >"$Q/ctl"
}

# mail   4 done, 2 running on b, 3 waiting, 1 delayed, 1 blocked
# ocr    ITEM is parked, one key waits for its second attempt, one for a worker
# parts  4 shards on a, which does not let go of the 2 that b should have
# top    one key runs on a, and one waits
busy_cluster() { # ITEM
	local i
	two_nodes
	touch "$A/keys/order-42" "$A/submit/order-43"

	queue mail welcome-{1..4} reminder last-warning invoice-{1..5}
	for i in 1 2 3 4; do
		mv "$Q/recover/welcome-$i" "$Q/owned/"
		mv "$Q/owned/welcome-$i" "$Q/done/"
	done
	put "$Q/keys/reminder" at +1h
	put "$Q/keys/last-warning" after reminder
	workers 2 "$B/queues/mail"

	queue ocr 0002.tif 0003.tif
	ringfs submit -m "$A" -Q ocr -- "$1"
	put "$Q" attempts 1
	fails "$(cd "$Q/keys" && echo *~*)" 'status 3: <b>not a TIFF'
	put "$Q" attempts 5
	put "$Q" backoff 1h..1h
	fails 0002.tif 'status 1: out of memory'

	queue parts 1 2 3 4
	put "$Q" spread even
	workers 4 "$Q"
	wait_for 20 json_is "$A" '.queues[2].running == 4'
	workers 4 "$B/queues/parts"
	for i in "$A" "$B"; do
		wait_for 30 json_is "$i" '.totals.running == 7 and .queues[2].workers == 8 and
			.queues[2].shards.moving > 0'
	done
}
