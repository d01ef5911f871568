#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `work` and its daemon when one of them is 1.6.0, which has no holds.
# shellcheck disable=SC2016 # commands are for other shells

load ../helper
load ../hosts
load ../cluster
load compat

# The `work` of PROGRAM finishes a key, whose command inherits a file with this mode.
inherits() { # PROGRAM MODE [ARG...]
	"$1" submit -m "$M" k
	run -0 "$1" work -m "$M" --once "${@:3}" -- \
		sh -c 'find /proc/$$/fd -lname "$RINGFS/*" -printf %m'
	output_is <<<"$2"
	[ ! -e "$M/keys/k" ]
}

@test "commands inherit the whole session until work and the feature level support a descriptor per key" {
	OLD=$("$ROOT/tests/compat/release.bash" 1.6.0)
	MEMBER_ARGS=(--weight 0)
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	echo weight 100 >"$M/ctl"
	wait_for 20 test -e "$M/take"
	inherits "$NEW" 700
	inherits "$NEW" 500 --only k
	upgrade_to n1 "$NEW"
	inherits "$NEW" 700

	upgrade_to n2 "$NEW"
	wait_for 20 jq -e '.level >= 9' "$M/status/json"
	inherits "$NEW" 500
	inherits "$OLD" 700
	inherits "$OLD" 500 --only k
}
