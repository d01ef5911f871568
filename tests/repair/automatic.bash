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

listed_cluster() { # N: 3 or more
	local k
	hosts "$1"
	ringfs keygen "$BATS_TEST_TMPDIR/key"
	for k in $(seq "$1"); do launch_listed "$k"; done
	for k in $(seq "$1"); do
		started "n$k"
		wait_for 20 voters "n$k" $(($1 < 5 ? $1 : 5))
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

# Start nK with one of the libraries in tests/shim.
launch_shimmed() { # K SHIM [VARIABLE=VALUE...]
	ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		WRAPPER="env LD_PRELOAD=$TOOLS/../shim/$2.so ${*:3}" launch_listed "$1"
}

# The daemon has ended with the reason and the usual advice, and has kept its log.
has_given_up() { # ID REASON
	has_exited 78 "$1"
	run -0 tail -n 2 "log/$1"
	# shellcheck disable=SC2154 # set by bats
	[[ $output == *"error: no automatic repair: $2"*'run: ringfs repair'* ]] || fail "$output"
	[ -e "$(segment "$1")" ]
}

has_exited() { # STATUS ID
	exits_with "$1" "$(pid_of "$2")"
	rm "$2.pid"
}
