#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Values and events beside 1.7.0, which collects tombstones in another way.

RELEASE=1.7.0

load ../helper
load ../hosts
load ../cluster
load compat

shows_only() { # "PATH:LINE..." ID...
	local id
	for id in "${@:2}"; do
		[ "$(cd "$id/mnt" && grep -r . events model | sort | xargs)" = "$1" ] || return
	done
}

query() { # ID SQL: on a copy of its records
	rm -rf copy
	cp -r "$1/state/gossip" copy
	python3 -c 'import sqlite3, sys
print(*sqlite3.connect("copy/records.db").execute(sys.argv[1]).fetchone())' "$2"
}

has_collected() { # ID
	(($(query "$1" "SELECT count(*) FROM records WHERE is_deleted") == 0))
}

has_floors() { # ID: of values and of topics, and few tombstones besides
	[ "$(query "$1" "SELECT sum(name = ''), count(*) < 9000 FROM records")" = "2 1" ]
}

@test "old and current nodes replace and remove each other's values and topics" {
	hosts 3
	cluster_of "$OLD"
	install_on n2 "$NEW"
	as n2 member 2 --client
	for pair in "n1 n2" "n2 n1"; do
		read -r one other <<<"$pair"
		echo 1 | tee "$one"/mnt/{model/{kept,removed},events/t}
		wait_for 20 shows_only "events/t:1 model/kept:1 model/removed:1" "$other"
		echo 2 >"$other/mnt/model/kept"
		rm "$other"/mnt/{model/removed,events/t}
		wait_for 20 shows_only model/kept:2 n1 n2
	done
	wait_for 20 has_collected n1
	echo 3 >n2/mnt/model/kept
	stop_node n2
	member 3 --client
	as n2 back 2 --client
	wait_for 20 shows_only model/kept:3 n1 n2 n3
	restart_with 1 "$NEW"
	echo 4 | tee n1/mnt/{model/removed,events/t}
	wait_for 20 shows_only "events/t:4 model/kept:3 model/removed:4" n1 n2 n3
}

# The old release refuses a log with a newer feature level, so it gets only the records.
# Up to 1.7.0, it would lose those of more than 4096 sources.
@test "records with floors survive a restart, a backup and a downgrade" {
	local kept="events/kept:1 model/kept:1"
	one_node
	echo 1 | tee "$M"/{model,events}/kept
	stop_node a
	for kind in model events; do
		"$ROOT/tests/lib/former_records.py" a/state $kind 82 100
	done
	one_node
	wait_for 60 has_floors a
	stop_node a
	one_node
	ringfs backup file
	start_node b --restore file
	shows_only "$kept" a b
	stop_nodes
	has_floors b

	alone "$OLD"
	stop_node n1
	rm -r n1/state/gossip
	cp -a b/state/gossip n1/state/
	alone "$OLD"
	shows_only "$kept" n1
	echo 2 | tee "$M"/{model,events}/1
	stop_node n1
	alone "$NEW"
	shows_only "events/1:2 events/kept:1 model/1:2 model/kept:1" n1
	run -1 grep -r damaged log
}
