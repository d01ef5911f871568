# SPDX-License-Identifier: MIT
# Helpers for tests of membership: several nodes on one machine, whose folders are
# in the working directory. Load this file after helper.bash.
# shellcheck shell=bash disable=SC2034,SC2154 # used by bats and tests

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	local pid
	for pid in "${WATCHERS[@]}"; do kill "$pid" 2>/dev/null || true; done
	cd /
}

fact() { # ID NAME FACT: what node ID says of member NAME
	awk -v key="$3" '$1 == key { print $2 }' "$1/mnt/peers/$2"
}

address() { # ID: the address where others reach it
	fact "$1" self address
}

is() { # ID NAME FACT VALUE
	[ "$(fact "$1" "$2" "$3")" = "$4" ]
}

sees() { # ID NAME STATE
	is "$1" "$2" state "$3"
}

peers() { # ID: the names in peers/
	(cd "$1/mnt/peers" && echo *)
}

peers_are() { # ID NAMES
	[ "$(peers "$1")" = "$2" ]
}

three_nodes() {
	start_node a
	join_node b a
	join_node c a
	for id in a b c; do wait_for 10 peers_are "$id" "a b c self"; done
}

# The mount must fail with STATUS; its messages are in $output.
refuses() { # STATUS ID [ARG...]
	local status=$1 id=$2
	shift 2
	mkdir -p "$id/mnt"
	mount_options --state "$id/state" --name "$id" --bind 127.0.0.1:0 "$@"
	run "-$status" ringfs mount -f "${MOUNT_OPTIONS[@]}" "$id/mnt"
}

says() { # PART: of $output
	[[ $output == *"$1"* ]] || fail "'$1' is not in: $output"
}

watch() { # ID: events in its peers/ appear in events.ID as "EVENT NAME"
	wait_for 10 has_announced "$1/mnt"
	spawn inotifywait -m -e create -e delete -e modify \
		--format '%e %f' "$1/mnt/peers" >>"events.$1" 2>"watch.$1"
	WATCHERS+=($!)
	wait_for 10 grep -q established "watch.$1"
}

heard() { # ID EVENT NAME
	grep -qxF "$2 $3" "events.$1"
}

used() { # ID: the key in use
	ringfs keys -m "$1/mnt" | awk '$2 == "used" { print $1 }'
}

n_keys() { # ID N
	[ "$(ringfs keys -m "$1/mnt" | tail -n +2 | wc -l)" = "$2" ]
}
