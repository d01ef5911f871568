#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/kernels/run.bash [KERNEL...]
#
# Runs shell tests on each KERNEL, by default on all of packages.bash, with the programs
# that were built on this machine. The logs stay in build/kernels/logs.
#
# LIST   the list in tests/runner/lists that selects the tests; kernels by default
# FILES  only the tests of that list that are in these bats files
# JOBS   how many tests run at a time; 3 by default
#
# SHARED_COMMITS is passed on to the tests. boot.bash has more variables.
HERE=$(realpath "$(dirname "$0")")
. "$HERE/packages.bash"
. "$HERE/../../run.bash"
LOG=build/kernels/logs

# shellcheck disable=SC2016,SC2046,SC2086 # the guest's variables, and lists of paths
tests_on() { # KERNEL
	rm -rf "$JOB_LOGS"
	mkdir -p "$JOB_LOGS"
	tests/runner/select.bash "+${LIST:-kernels}" -virtual -separate \
		${FILES:-$(bats_files)} >"$JOB_LOGS/tests" || return
	export LIMIT=${LIMIT:-$((1800 + 60 * $(wc -l <"$JOB_LOGS/tests")))}
	RESULTS=$JOB_LOGS "$HERE/boot.bash" "$1" env "SHARED_COMMITS=${SHARED_COMMITS-}" bash -c '
		echo "# Linux $(uname -rv)"
		tests/runner/parallel.bash "$0" /run/results </run/results/tests' "${JOBS:-3}"
}

# Each job has its own process group, so that no subshell is left to start a guest.
stop_jobs() {
	local job
	for job in $(jobs -p); do kill -TERM -- "-$job"; done
	interrupted
}

# shellcheck disable=SC2046 # a list of words
(($#)) || set -- $(kernel_names)
for kernel; do check_kernel_name "$kernel"; done
rm -rf "$LOG/tally"
mkdir -p "$LOG/tally"
trap stop_jobs INT TERM HUP
for kernel; do
	set -m
	part "linux $kernel" tap tests_on "$kernel" </dev/null &
	set +m
	wait $! # so that a signal is handled at once
	grep -aE '^# Linux |^ok .*# skip' "$LOG/linux-$kernel.log"
done
summary
