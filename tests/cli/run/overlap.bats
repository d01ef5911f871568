#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# One row of the table of overlap.bash for each guard. `make check-overlap` runs all.

load ../../helper
load ../../lib/batch
load overlap

@test "no overlap after a lazy unmount, even of commands that have survived a restart" {
	check_no_overlap 'stop start detach' --restart-grace 8s
}

@test "no overlap after a forced unmount" {
	check_no_overlap force
}

@test "no overlap if a daemon is killed whose herald has never seen the mount" {
	check_no_overlap 'cover replace-herald kill'
}

@test "no overlap with a restart grace that is shorter than the lease" {
	check_no_overlap term --restart-grace 2s
}

@test "no overlap if a daemon is killed whose workers have their own /dev" {
	OWN_DEV=1 check_no_overlap kill
}
