# SPDX-License-Identifier: MIT
# Helpers for tests of the record of ended keys. They use the mount in $RINGFS.
# shellcheck shell=bash disable=SC2154 # output is set by bats

succeed() { # KEY..., or - for names on stdin
	local names
	if [ "$1" = - ]; then names=$(cat); else names=$(printf '%s\n' "$@"); fi
	ringfs claim - <<<"$names"
	ringfs finish - <<<"$names"
}

discard() { # KEY
	ringfs claim "$1"
	mv "$RINGFS/owned/$1" "$RINGFS/parked/"
	rm "$RINGFS/parked/$1"
}

ends() { # ARG...: prints STATE:RESULT for each end that history lists
	ringfs history --json "$@" | jq -r '[.ends[] | "\(.state):\(.result)"] | join(" ")'
}

# wait must refuse to guess the result of KEY, but trust an end that follows the gap.
is_unknown() { # KEY
	run -1 ringfs wait "$1"
	[[ $output == *'its result is unknown'*'has a gap'* ]] || fail "wait says: $output"
	succeed after-gap
	ringfs wait after-gap
	run -1 ringfs wait "$1"
}

# Write to the log of node ID until it has dropped its present entries.
pass_snapshot() { # ID
	local segments=("$1"/state/wal/[0-9]*.seg) i
	ringfs claim filler
	for ((i = 0; i < 3000; i++)); do
		[ -e "${segments[0]}" ] || return 0
		dd if=/dev/urandom of="$RINGFS/owned/filler" bs=65000 count=1 status=none
	done
	wait_for 20 test ! -e "${segments[0]}"
}
