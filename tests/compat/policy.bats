#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The policies that need feature level 9, beside 1.6.0.

load ../helper
load ../hosts
load ../cluster
load compat

@test "the new policies wait for level 9, and the top level keeps its patience" {
	OLD=$("$ROOT/tests/compat/release.bash" 1.6.0)
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	wait_for 20 test -e "$M/take"
	for args in / '/ attempts=9' 'q heartbeat=1m' 'q max_age=1m'; do
		# shellcheck disable=SC2086
		run ! "$NEW" queue -m "$M" $args
		[[ $output == *"the daemon is older"*"ringfs upgrade"* ]]
	done
	upgrade_to n1 "$NEW"
	echo patience 1h >"$M/ctl"
	run ! ringfs queue -m "$M" /
	run ! ringfs queue -m "$M" / attempts=9
	[[ $output != *"the daemon is older"* ]]
	run ! ringfs queue -m "$M" q heartbeat=1m
	run ! ringfs queue -m "$M" q max_age=1m
	ringfs once -m "$M" job -- true
	upgrade_to n1 "$OLD"

	upgrade_to n1 "$NEW"
	upgrade_to n2 "$NEW"
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT ringfs queue -m "$M" / attempts=9
	run -0 ringfs queue -m "$(mnt n2)" /
	[[ $output == 'attempts 9'*'patience 1h'* ]]
}
