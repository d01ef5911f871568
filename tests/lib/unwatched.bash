# SPDX-License-Identifier: MIT
# Helpers for tests of who watches recover/. Load this file after helper.bash.
# shellcheck shell=bash

need_prune() {
	printf '%s\n' 6.18 "$(uname -r)" | sort -CV || skip "Linux does not tell when a watch ends"
}

is_unwatched() { # ID
	grep -qx 'ringfs_recover_watched 0' "$BATS_TEST_TMPDIR/$1/mnt/status/metrics.prom"
}
