# SPDX-License-Identifier: MIT
# Helpers for tests that run this program beside the latest release, or the one in
# RELEASE. A file whose tests are about one release sets RELEASE itself. Load this file
# after helper.bash, hosts.bash and cluster.bash.
#
# Node nK runs its own copy of a program, nK/ringfs, on host K. So each node can
# be given another one, as a package manager would do it.
# shellcheck shell=bash disable=SC2034,SC2154 # used by bats and tests

setup_file() {
	. "$ROOT/tests/compat/releases.bash"
	local release=${RELEASE:-$(latest_release)}
	OLD_LEVEL=$(release_level "$release")
	OLD=$("$ROOT/tests/compat/release.bash" "$release")
	NEW_LEVEL=$(sed -n 's/^#define RING_LEVEL\s\+//p' "$ROOT/ring/settings/settings.h")
	export OLD NEW=$RINGFS_BIN OLD_LEVEL NEW_LEVEL
}

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

program_of() { # RELEASE
	"$ROOT/tests/compat/release.bash" "$1"
}

install_on() { # ID PROGRAM
	mkdir -p "$BATS_TEST_TMPDIR/$1"
	install "$2" "$BATS_TEST_TMPDIR/$1/ringfs.new"
	mv "$BATS_TEST_TMPDIR/$1/ringfs.new" "$BATS_TEST_TMPDIR/$1/ringfs"
}

# Run a helper that starts node ID, with the program that is installed there.
as() { # ID COMMAND...
	RINGFS_BIN=$BATS_TEST_TMPDIR/$1/ringfs "${@:2}"
}

# Start a cluster with one node for each program; the first one founds it.
cluster_of() { # PROGRAM...
	local k
	[ -n "${HOSTS-}" ] || hosts $#
	for ((k = 1; k <= $#; k++)); do
		install_on "n$k" "${!k}"
		as "n$k" member "$k"
	done
	all_see $#
	for ((k = 1; k <= $#; k++)); do wait_for 20 voters "n$k" $#; done
}

restart_with() { # K PROGRAM
	stop_node "n$1"
	install_on "n$1" "$2"
	as "n$1" back "$1"
}

# Replace the program of a running node, by that program's own command.
upgrade_to() { # ID PROGRAM
	install_on "$1" "$2"
	RINGFS_BIN=$2 ringfs upgrade -m "$(mnt "$1")"
	runs "$1" "$2"
}

# Take a whole cluster of 2.0.0 to this program without a restart.
upgrade_through_2_1_0() { # ID...
	local id
	for id; do upgrade_to "$id" "$(program_of 2.1.0)"; done
	for id; do wait_for 20 has_level "$id" 13; done
	for id; do upgrade_to "$id" "$NEW"; done
}

runs() { # ID PROGRAM
	cmp -s "/proc/$(pid_of "$1")/exe" "$2"
}

has_level() { # ID LEVEL
	[ "$(jq .level "$(mnt "$1")/status/json")" = "$2" ]
}

# This program has the level of the latest release until a change needs a new one.
level_rises() {
	((NEW_LEVEL > OLD_LEVEL))
}

waits_for() { # ID TEXT: the end of the sentence that names the old members
	jq -r .level_reason "$(mnt "$1")/status/json" |
		grep -x ".*; upgrade ringfs on $2"
}

store_bytes() { # ID
	cat "$BATS_TEST_TMPDIR/$1"/state/store/keys.db* | wc -c
}

has_store() { # ID
	(($(store_bytes "$1") > 1000000))
}

# Write so much to the log that the node takes a snapshot.
fill_store() { # ID
	local i note
	printf -v note '%65000s' ''
	for ((i = 0; i < 5000; i++)); do
		((i % 50 != 49)) || ! has_store "$1" || return 0
		((i >= 20)) || touch "$(mnt "$1")/keys/large-$i"
		echo "$note" >"$(mnt "$1")/owned/large-$((i % 20))"
	done
	fail "$1 takes no snapshot"
}

# Start a new cluster of one node, n1, whose mount is $M.
alone() { # PROGRAM [ARG...]
	M=$(mnt n1)
	export RINGFS=$M
	install_on n1 "$1"
	as n1 start_node n1 "${@:2}"
}
