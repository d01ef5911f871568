# SPDX-License-Identifier: MIT
# Runs the commands that health conditions print. Load this file after helper.bash.
# shellcheck shell=bash

# Print the first command of an active condition that begins with START, with its
# placeholders replaced. An empty QUEUE omits the option, as the remedies say.
remedy() { # ID CONDITION START [PLACEHOLDER=VALUE]...
	local line command pair pattern="('|intended: )($3[^')]*)"
	line=$(grep "^$2 " "$BATS_TEST_TMPDIR/$1/mnt/status/health") ||
		fail "$2 is not active" || return
	[[ $line =~ $pattern ]] || fail "no command '$3' in: $line" || return
	command=${BASH_REMATCH[2]}
	for pair in "${@:4}"; do
		[[ $command == *" ${pair%%=*}"* ]] || fail "no ${pair%%=*} in: $command" || return
		[ "$pair" != QUEUE= ] || command=${command/ -Q QUEUE/}
		command=${command/" ${pair%%=*}"/" ${pair#*=}"}
	done
	echo "$command"
}

# Run a command line as the administrator of node ID. $ON can select a host.
run_as_admin() { # ID COMMAND
	# shellcheck disable=SC2016 # the inner shell's
	${ON-} env -u RINGFS_QUEUE RINGFS="$BATS_TEST_TMPDIR/$1/mnt" RINGFS_TEST="$BATS_TEST_TMPDIR" \
		sh -c 'ringfs() { "$0" "$@"; }; '"$2" "$RINGFS_BIN" 3>&-
}

follow_remedy() { # ID CONDITION START [PLACEHOLDER=VALUE]...
	local command
	wait_for 20 remedy "$@" >/dev/null || return
	command=$(remedy "$@") || return
	run_as_admin "$1" "$command"
}
