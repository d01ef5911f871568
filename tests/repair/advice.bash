# SPDX-License-Identifier: MIT
# Helpers for tests that follow the program's advice. Load this file after
# cluster.bash.
# shellcheck shell=bash disable=SC2154 # set by bats

state_dir() { # ID
	echo "$BATS_TEST_TMPDIR/$1/state"
}

segment() { # ID
	echo "$(state_dir "$1")/wal/0000000000000001.seg"
}

# Run a start of nK that ends with a message, which is then in $output.
refused_start() { # K [ARG...]
	local k=$1
	shift
	mount_options --state "$(state_dir "n$k")" --name "n$k" --bind "$(addr "$k")" "$@"
	run -78 on "$k" env RINGFS_TEST="$BATS_TEST_TMPDIR" timeout 40 \
		"$RINGFS_BIN" mount -f "${MOUNT_OPTIONS[@]}" "$(mnt "n$k")"
}

# Print the command that $output ends a line with.
advice() {
	sed -n 's/.*run: ringfs //p' <<<"$output" | tail -n 1 | grep . ||
		fail "no advice: $output"
}

follow() { # STATUS K ADVICE [ARG...]: the shell reads it, on host K
	run "-$1" on "$2" env RINGFS_TEST="$BATS_TEST_TMPDIR" \
		sh -c "\"\$RINGFS_BIN\" $3 ${*:4}"
}

# Start nK as the package does on the first machine: no --join, no --key-file.
start_plain() { # K [ARG...]
	start_on "$1" "n$1" "${@:2}"
}

has_note() { # ID KEY
	[ "$(<"$(mnt "$1")/keys/$2")" = "note of $2" ]
}

is_whole() { # KEY: on three nodes, which all vote, and know no fourth
	local id
	for id in n1 n2 n3; do
		wait_for 20 has_note $id "$1"
		wait_for 20 voters $id 3
		wait_for 20 is_ok $id
	done
	[ "$(names n1 peers)" = "$(printf '%s\n' n1 n2 n3 self)" ]
}
