# SPDX-License-Identifier: MIT
# Nodes with the options of the recommended setup, which repair themselves. Load this
# file after advice.bash.
# shellcheck shell=bash

# Start nK without waiting. $WRAPPER is a command that runs the daemon.
launch_listed() { # K [ARG...]
	ON="nsenter --net=/run/netns/$(host_ns "$1") ${WRAPPER-}" BIND=$(addr "$1") \
		launch_node "n$1" --new --expect 3 --key-file "$BATS_TEST_TMPDIR/key" \
		--join "$(addr 1)" --join "$(addr 2)" --join "$(addr 3)" "${@:2}"
}

listed_cluster() { # N: 3 or 5
	local k
	hosts "$1"
	ringfs keygen "$BATS_TEST_TMPDIR/key"
	for k in $(seq "$1"); do launch_listed "$k"; done
	for k in $(seq "$1"); do
		started "n$k"
		wait_for 20 voters "n$k" "$1"
	done
}

# Wait until a node that was repaired has its vote again.
votes_again() { # ID [N_VOTERS]
	started "$1"
	wait_for 20 grep -x "tolerates $((${2-3} / 2))" "$(mnt "$1")/status/quorum"
}

damage_log() { # ID...
	local id
	for id; do flip "$(segment "$id")" 0; done
}

waits_because() { # ID REASON
	wait_for 30 grep "warning: waiting to repair the damaged state: $2" "$(log_of "$1")"
}
