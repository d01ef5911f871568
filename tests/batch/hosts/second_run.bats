# SPDX-License-Identifier: MIT
# Rows of second_run.bash that cover each place and each ending.
# `make check-second-runs` runs all rows.
load ../../helper
load ../../hosts
load ../../lib/logins
load second_run

@test "after ^C, a second run uses the new PATH" {
	check_second_run local INT path
}

@test "after a detached run, a second run uses the new login's variables" {
	check_second_run ssh KILL variable
}

@test "after --halt in a ring of up, a second run uses the new variables" {
	check_second_run up halt variable
}

@test "after a closed pipe, an edited program runs for all items" {
	check_second_run local pipe program
}

@test "after a failure, --retry-failed keeps the other results" {
	check_second_run local failure resume
}

@test "after a success on a mount, an edited input runs again" {
	check_second_run mount success input
}

@test "after SIGTERM on a mount, a second run does not run the items that are left" {
	check_second_run mount TERM fewer
}

@test "after SIGHUP on a mount, a deleted output is written again" {
	check_second_run mount HUP output
}
