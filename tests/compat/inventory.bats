#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The public names of all releases still exist. tests/golden/RELEASE.inventory has those
# that the release added. Those of 1.x also have abbreviations of options, which may change.

load ../helper
load releases

# bats test_tags=compat-short
@test "no subcommand, option, path, attribute, field or metric was removed" {
	need fuse getfattr jq
	cd "$BATS_TEST_TMPDIR"
	for release in $(release_versions); do cat "$ROOT/tests/golden/$release.inventory"; done |
		awk '!($1 == "option" && $3 ~ /^--/ && $3 != $4)' >old
	start_node n1
	"$ROOT/tests/compat/inventory.bash" "$RINGFS_BIN" "$PWD/n1/mnt" >new
	run -0 comm -23 <(sort old) new
	[ -z "$output" ] || fail "gone: $output"
}
