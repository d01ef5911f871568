#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/kernels/run.bash [KERNEL...]
#
# Runs shell tests on each KERNEL, by default on all for x86-64, with the programs that
# were built on this machine. The logs stay in build/kernels/logs.
#
# LIST   a tag of tests/README.md that selects the tests, instead of those below
# FILES  with LIST, only the tests that are in these bats files
# JOBS   how many tests run at a time; 3 by default
#
# With LIST, SHARED_COMMITS is passed on to the tests. boot.bash has more variables.
HERE=$(realpath "$(dirname "$0")")
. "$HERE/packages.bash"
. "$HERE/../../run.bash"
LOG=build/kernels/logs

# For each kernel, the tag that runs with the defaults, and the value of shared-commits with
# which kernels-commits runs.
# What works on the oldest and on the newest kernel is tested between them only where Linux
# is known to have changed. 6.12-old differs from 6.12 only in its reads.
declare -A LISTS=(
	[5.10]='kernels no'
	[6.1]='kernels-changed yes'
	[6.12-old]='kernels-reads'
	[6.12]='kernels no'
	[arm64]='kernels'
)
# The other checks run all tests on this machine, whose kernel may be the newest.
! printf '%s\n' 6.12 "$(uname -r)" | sort -CV || LISTS[6.12]=${LISTS[6.1]}

# shellcheck disable=SC2016,SC2046,SC2086 # the guest's variables, and lists of paths
tests_on() { # KERNEL SHARED_COMMITS TAG...
	rm -rf "$JOB_LOGS"
	mkdir -p "$JOB_LOGS"
	tests/runner/select.bash "${@:3}" ${FILES:-$(bats_files)} >"$JOB_LOGS/tests" || return
	export LIMIT=${LIMIT:-$((1800 + 60 * $(wc -l <"$JOB_LOGS/tests")))}
	RESULTS=$JOB_LOGS "$HERE/boot.bash" "$1" env "SHARED_COMMITS=$2" bash -c '
		echo "# Linux $(uname -rvm), pages of $(getconf PAGESIZE) bytes"
		tests/runner/parallel.bash "$0" /run/results </run/results/tests' "${JOBS:-3}"
}

run_part() { # NAME KERNEL SHARED_COMMITS TAG...
	set -m
	part "$1 $2" tap tests_on "${@:2}" </dev/null &
	set +m
	wait $! # so that a signal is handled at once
	grep -aE '^# Linux |^ok .*# skip' "$LOG/$1-$2.log"
}

# Each job has its own process group, so that no subshell is left to start a guest.
stop_jobs() {
	local job
	for job in $(jobs -p); do kill -TERM -- "-$job"; done
	interrupted
}

# shellcheck disable=SC2046 # a list of words
(($#)) || set -- $(x86_kernel_names)
for kernel; do check_kernel_name "$kernel"; done
rm -rf "$LOG/tally"
mkdir -p "$LOG/tally"
trap stop_jobs INT TERM HUP
for kernel; do
	read -r plain shared <<<"${LISTS[$kernel]}"
	if [ -n "${LIST-}" ]; then
		run_part linux "$kernel" "${SHARED_COMMITS-}" "+$LIST" -virtual
	else
		run_part linux "$kernel" '' "+$plain"
		[ -z "$shared" ] || run_part commits "$kernel" "$shared" +kernels-commits
	fi
done
summary
