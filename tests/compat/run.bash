#!/bin/bash
# SPDX-License-Identifier: MIT
# Test this program against its releases, which are built from the history.
#
#   tests/compat/run.bash [PART...]   by default: tests chaos changed
#
#   short    the tests of this folder whose names begin with "short:"; they need
#            only the latest release
#   tests    all of them, with all releases
#   chaos    mixed clusters under load and random faults
#   suite    the shell tests of each release (suite.bash)
#   changed  of these, each distinct test once, unless today's tests include it
#   timed    of those, the ones that measure time
set -u
cd "$(dirname "$0")/../.." || exit
. tests/compat/releases.bash
export BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-600}
rc=0

# Print "RELEASE SEED OLD_NODES" for each run. Node 1 creates the cluster, so it must be
# old. Some of these seeds make the nodes take many snapshots, and send them to each other.
chaos_runs() {
	local release
	echo 1.0.0 3 1
	echo 1.0.0 14 1 2 4 7
	for release in $(release_versions); do echo "$release" 10 1 3 5; done
	for release in 1.0.0 "$(latest_release)"; do echo "$release" 9 1 2; done
}

chaos() {
	local old release seed nodes
	while read -r release seed nodes; do
		old=$(tests/compat/release.bash "$release" build/tests/chaos/ringfs) || return
		OLD=$old OLD_NODES=$nodes tests/chaos.bash "$seed" "${LASTS:-60}" \
			</dev/null || return
	done < <(chaos_runs)
}

files_for() { # RELEASE: prints the tests that run with it
	case $1 in
	"$(latest_release)") echo tests/compat ;;
	1.0.0) echo tests/compat/{mixed,upgrade}.bats ;;
	1.1.0) echo tests/compat/queues.bats ;;
	1.2.0) echo tests/compat/{queues,results}.bats ;;
	*) echo tests/compat/{queues,restart,upgrade,voters}.bats ;;
	esac
}

all_tests() {
	local release rc=0
	for release in $(release_versions | tac); do
		# shellcheck disable=SC2046 # a list of paths
		RELEASE=$release bats --tap $(files_for "$release") || rc=1
	done
	return $rc
}

suites() { # [OPTION...]
	local release rc=0
	for release in $(release_versions); do
		tests/compat/suite.bash "$@" "$release" || rc=1
	done
	return $rc
}

(($# > 0)) || set -- tests chaos changed
for part; do
	case $part in
	short) bats --tap --filter '^short:' tests/compat ;;
	tests) all_tests ;;
	chaos) chaos ;;
	suite) suites ;;
	changed) suites --changed ;;
	timed) suites --changed --timed ;;
	*) echo "run.bash: there is no part '$part'" >&2 && false ;;
	esac || rc=1
done
exit $rc
