#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The events of a queue's recover/, which lists only the next 256 keys.
# shellcheck disable=SC2016 # eval expands it
load ../helper

@test "a key that leaves the listing of recover/ gets DELETE, although it can be opened" {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR"
	start_node a
	export RINGFS=$PWD/a/mnt
	ringfs queue q attempts=1
	spawn inotifywait -m -e create,delete --format '%e %f' a/mnt/queues/q/recover >events 2>log-watch
	wait_for 20 grep -q established log-watch
	seq 256 | xargs "$RINGFS_BIN" submit -Q q
	wait_for 20 grep -qx 'CREATE 256' events
	ringfs submit -Q q --priority 9 urgent
	wait_for 20 grep -qx 'DELETE 256' events
	[ -e a/mnt/queues/q/recover/256 ]
	[ -z "$(find a/mnt/queues/q/recover -name 256)" ]
	ringfs cancel -Q q urgent
	wait_for 20 eval '[ "$(grep " 256" events | tail -n 1)" = "CREATE 256" ]'
	[ "$(grep ^DELETE events | grep -v urgent)" = 'DELETE 256' ]
	kill $!
}
