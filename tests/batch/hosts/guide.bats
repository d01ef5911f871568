# SPDX-License-Identifier: MIT
# The guide and ringfs-migration(7), as they are printed, by a user who is not root.
load ../../helper
load ../../hosts
load ../../lib/logins
load ../../lib/transcript

on_n1() { # COMMAND
	ann_on 1 bash -c "$1" </dev/null
}

@test "ringfs-guide(7)" {
	local MAN=$ROOT/man RUN_EXAMPLE=on_n1 HOME=/home/ann
	local EXAMPLE_FILES=$BATS_TEST_TMPDIR/shared/work
	logins 3
	play ringfs-guide.7
	are_bare 1 2 3
}

@test "ringfs-migration(7)" {
	local MAN=$ROOT/man RUN_EXAMPLE=on_n1 HOME=/home/ann
	logins 1
	play ringfs-migration.7
}
