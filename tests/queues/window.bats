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

@test "an idle queue announces its keys after a pause and after a drain, beside other watched queues" {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR"
	start_node a
	export RINGFS=$PWD/a/mnt
	ringfs queue q paused=1
	mkdir a/mnt/queues/other{1..20}
	find a/mnt/queues >/dev/null
	ringfs submit -Q q k
	spawn inotifywait -m -e create,delete --format '%e %f' a/mnt/queues/q/recover >events 2>log-watch
	wait_for 20 grep -q established log-watch
	ringfs submit -Q other1 elsewhere
	ringfs queue q paused=0
	wait_for 20 grep -qx 'CREATE k' events
	ringfs drain
	wait_for 20 grep -qx 'DELETE k' events
	ringfs resume
	wait_for 20 eval '[ "$(xargs <events)" = "CREATE k DELETE k CREATE k" ]'
	kill $!
}
