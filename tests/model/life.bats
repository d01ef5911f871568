#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Three real nodes against the table of a key's life; see README.md.

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse root python3
	cd "$BATS_TEST_TMPDIR" || return
	chmod a+x "$BATS_RUN_TMPDIR" # the other users need to get through
	cp "$RINGFS_BIN" ringfs
}

isolate() { # K OTHER...
	split "$1" "${*:2}"
}

begin_to_stop() { # ID
	kill -TERM "$(pid_of "$1")"
	wait_for 10 has_begun_to_stop "$1"
}

stop_for_restart() { # ID
	local before
	before=$(wc -l <"$(log_of "$1")")
	kill -USR2 "$(pid_of "$1")"
	exits_with 0 "$(pid_of "$1")"
	rm "$1.pid"
	awk -v before="$before" 'NR > before && /although workers/ { exit 1 }' "$(log_of "$1")"
}

has_begun_to_stop() { # ID
	gone "$(pid_of "$1")" || ! is "$1" ready
}

# Run the driver, and the commands that it sends.
drive() { # ARG...
	local requests replies request driver
	MEMBER_ARGS=(--group 23456)
	cluster 3
	mkfifo requests replies
	spawn python3 -B "$BATS_TEST_DIRNAME/driver.py" "$@"
	driver=$!
	exec {requests}<requests {replies}>replies
	while read -ra request -u "$requests"; do
		"${request[@]}" {requests}<&- {replies}>&-
		echo ok >&"$replies"
	done
	wait "$driver"
}

# bats test_tags=check,timed
@test "random calls and faults have the results in the table" {
	drive short "${SEED:-1}"
}

# bats test_tags=timed
@test "more calls, and faults in any order, have the results in the table" {
	drive long "${SEED:-2}"
}

# bats test_tags=timed
@test "so have those of another seed" {
	drive long $((${SEED:-2} + 1))
}

@test "the given steps have the results in the table" {
	drive replay "${STEPS:-top level; touch keys/K, 0, ann; rm keys/K, 1, root}"
}

# bats test_tags=manual
@test "the manual shows the marked rows of the table" {
	python3 -B "$BATS_TEST_DIRNAME/table.py" >want
	sed -n '/^| call or event |/,/^$/{/./p}' "$ROOT/man/ringfs-tree.5.md" | diff want -
}

@test "a worker stays lost if a user has closed its key while its node was cut off" {
	local steps='queue; flock keys/K, 0, bob; flock -u FD, 0, worker; mv recover/K owned/, 0, bob; '
	steps+='mv owned/K recover/, 0, bob; the backoff ends, 0, bob; flock recover/K, 0, bob; '
	steps+='the node is cut off, 0, root; mv parked/K done/, 2, bob; the node returns, 0, root; '
	steps+='rm done/K, 1, root; echo >submit/K, 2, root; mv recover/K owned/, 0, root; '
	steps+='mv owned/K recover/, 0, lost worker'
	drive replay "$steps"
}
