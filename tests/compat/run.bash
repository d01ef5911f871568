#!/bin/bash
# SPDX-License-Identifier: MIT
# Test this program against its releases, which are built from the history.
#
#   tests/compat/run.bash [PART...]   by default: short long chaos changed
#
#   short    the tests of this folder with the tag compat-short
#   long     the others
#   chaos    a mixed cluster with the previous release, under random faults
#   suite    the shell tests of the previous release (suite.bash)
#   changed  of these, the ones that differ from today's
set -u -o pipefail
cd "$(dirname "$0")/../.." || exit
. tests/compat/releases.bash
export BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-600} PATIENCE=${PATIENCE:-3}
PREVIOUS=$(latest_release)
rc=0

tests_with() { # RELEASE [TAG...] FILE...: as for select.bash
	tests/compat/release.bash "$1" >/dev/null &&
		tests/runner/select.bash "${@:2}" |
		RELEASE=$1 tests/runner/parallel.bash "$(nproc)" "build/compat/$part-$1" || rc=1
}

# Node 1 creates the cluster, so it must be old.
chaos_with() { # RELEASE SEED OLD_NODES
	local old
	old=$(tests/compat/release.bash "$1" build/tests/chaos/ringfs) &&
		OLD=$old OLD_NODES=$3 tests/chaos.bash "$2" "${LASTS:-60}" </dev/null || rc=1
}

(($# > 0)) || set -- short long chaos changed
for part; do
	case $part in
	short) tests_with "$PREVIOUS" +compat-short ;;
	long) tests_with "$PREVIOUS" -compat-short tests/compat/*.bats ;;
	chaos) chaos_with "$PREVIOUS" 9 '1 2' ;;
	suite) tests/compat/suite.bash ;;
	changed) tests/compat/suite.bash --changed ;;
	*) echo "run.bash: there is no part '$part'" >&2 && false ;;
	esac || rc=1
done
exit $rc
