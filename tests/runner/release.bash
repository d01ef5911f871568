#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/release.bash [STAGE...]
# `make check-release`: runs the checks that a release must pass, and prints one table.
# With names, only those stages run. The status is 0 only if every stage has passed.
#
# The result and the output of each stage stay in build/release/TREE, where TREE is git's
# hash of the committed files. A stage that has passed for that tree is not run again.
set -u
cd "$(dirname "$0")/../.." || exit

NAMES=()
declare -A ARGUMENTS

stage() { # NAME MAKE_ARGUMENT...
	NAMES+=("$1")
	ARGUMENTS[$1]=${*:2}
}

stage all check-all STRICT=1
stage shared check STRICT=1 SHARED_COMMITS=1
for part in tests chaos suite; do stage "compat-$part" check-compat "PARTS=$part"; done
stage systemd check-systemd
stage deb check-deb
stage rpm check-rpm
stage ssh check-ssh
stage containers check-containers
stage fleet check-fleet
stage machines check-machines
. tests/system/kernels/packages.bash
for kernel in $(kernel_names); do
	stage "linux-$kernel" check-kernels "KERNELS=$kernel"
	stage "shared-$kernel" check-kernels "KERNELS=$kernel" SHARED_COMMITS=1
done
for release in 12 13 unstable; do stage "bare-$release" check-bare "RELEASE=$release"; done

# A stage gets only the variables that describe this machine. Others, such as TRIALS, could
# make it pass with a part of its tests.
INHERITED=(PATH HOME USER LOGNAME TERM TMPDIR {http,https,no}_proxy MIRROR RAFT_ARCHIVE
	RINGFS_RELEASES IMAGE KERNEL_CACHE ACCEL CLOCK_RATE LIMIT)

die() {
	echo "check-release: $*" >&2
	exit 1
}

# Some stages test the working tree and others the last commit, so the two must be equal.
committed_tree() {
	local changes
	changes=$(git status --porcelain --untracked-files=normal) && [ -z "$changes" ] &&
		git rev-parse 'HEAD^{tree}'
}

has_passed() { # NAME
	grep -qs '^passed ' "$RECORDS/$1.result"
}

# The stage has its own process group, so that all of it can be stopped.
start_stage() { # NAME
	local name variables=()
	for name in "${INHERITED[@]}"; do
		[ ! -v "$name" ] || variables+=("$name=${!name}")
	done
	# shellcheck disable=SC2086 # a list of words
	setsid env -i --default-signal "${variables[@]}" make ${ARGUMENTS[$1]} \
		</dev/null >"$RECORDS/$1.log" 2>&1 9>&- &
}

run_stage() { # NAME
	local began=$SECONDS result=passed
	echo "check-release: make ${ARGUMENTS[$1]} >$RECORDS/$1.log"
	echo unfinished >"$RECORDS/$1.result" || exit
	start_stage "$1"
	wait $! || result=FAILED
	[ "$(committed_tree)" = "$TREE" ] ||
		die "the files changed during the stage $1, so its result does not count"
	echo "$result $((SECONDS - began))" >"$RECORDS/$1.result" || exit
	[ $result = passed ] || tail -n 20 "$RECORDS/$1.log"
}

print_row() { # NAME
	local result='not run' seconds=''
	[ ! -s "$RECORDS/$1.result" ] || read -r result seconds <"$RECORDS/$1.result"
	printf '%-15s %-10s %7s  make %s\n' "$1" "$result" "$seconds" "${ARGUMENTS[$1]}"
}

# Fails unless all stages have passed.
print_table() {
	local name n_passed=0
	printf '\n%-15s %-10s %7s  %s\n' STAGE RESULT SECONDS COMMAND
	for name in "${NAMES[@]}"; do
		print_row "$name"
		! has_passed "$name" || n_passed=$((n_passed + 1))
	done
	echo "$n_passed of ${#NAMES[@]} stages have passed for $COMMIT; the logs are in $RECORDS"
	((n_passed == ${#NAMES[@]}))
}

interrupted() {
	local job
	trap '' INT TERM HUP
	for job in $(jobs -p); do kill -TERM -- "-$job"; done
	wait
	print_table
	exit 130
}

(($#)) || set -- "${NAMES[@]}"
for name; do
	[[ -n $name && -n ${ARGUMENTS[$name]-} ]] || die "the stages are: ${NAMES[*]}"
done
TREE=$(committed_tree) || die "commit or remove the changes that 'git status' shows"
COMMIT=$(git rev-parse --short HEAD)
RECORDS=build/release/${TREE:0:12}
mkdir -p "$RECORDS" && exec 9>build/release/lock || exit
flock -n 9 || die "another run is in progress"
trap interrupted INT TERM HUP
for name; do has_passed "$name" || run_stage "$name"; done
print_table
