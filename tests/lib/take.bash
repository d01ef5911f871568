# SPDX-License-Identifier: MIT
# Helpers for tests of the file `take`. Load this file after helper.bash.
# shellcheck shell=bash disable=SC2016,SC2034 # inner shells; variables for tests

# The worker of the manual. $0 is the directory of `take`.
WORKER_LOOP='while :; do
	(cd "$0" && [ -e take ] &&
		{ IFS= read -r job && ship "$job" && rm "$job"; } <>take) || sleep 1
done'

# Set ROOTS to the top level and a new queue of the mount $M.
make_roots() {
	wait_for 20 test -e "$M/take"
	mkdir "$M/queues/q"
	ROOTS=("$M" "$M/queues/q")
}

submit() { # ROOT KEY...
	local key
	for key in "${@:2}"; do echo "note of $key" >"$1/submit/$key"; done
}

attribute() { # ROOT KEY WORD
	getfattr --absolute-names --only-values -n "user.ring.$3" "$1/keys/$2"
}

has_failures() { # ROOT KEY N
	[ "$(attribute "$1" "$2" attempts)" = "$3" ]
}

has_no_keys() { # ROOT
	[ -z "$(ls -A "$1/keys")" ]
}

# Print the path that the open file on standard input delivers without waiting.
try_read() {
	dd iflag=nonblock status=none
}

# Poll the open file on standard input once. Succeeds if it is readable.
is_readable() {
	read -r -t 0
}

# Start a process that reads a path from ROOT/take into the file NAME, and then keeps
# `take` open. Sets READER.
start_reader() { # ROOT NAME
	spawn bash -c 'exec <>"$0/take" && read -r job && echo "$job" >"$1" && exec sleep 600' \
		"$1" "$BATS_TEST_TMPDIR/$2" 2>"$BATS_TEST_TMPDIR/$2.err"
	READER=$!
}

is_reading() { # PID: it is blocked in read(2) of `take`
	[[ $(readlink "/proc/$1/fd/0") == */take ]] && in_request "$1"
}

# The same, and return when it waits for a key.
block_reader() { # ROOT NAME
	start_reader "$@"
	wait_for 10 is_reading "$READER"
}

has_read() { # NAME KEY
	grep -qsx "\.attempts/[0-9]*-[0-9]*/$2" "$BATS_TEST_TMPDIR/$1"
}

end_process() { # PID...
	kill -KILL "$@"
	wait "$@" 2>/dev/null || true
}
