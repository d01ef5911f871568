#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# route/ in a queue.
load ../helper
load ../hosts
load ../cluster
load ../lib/take

@test "a queue's route/K leads to the member that runs K, and is missing otherwise" {
	need fuse
	cluster 3
	mkdir "$(mnt n1)"/queues/{q,other}
	submit "$(mnt n1)/queues/q" ann
	[ ! -L "$(mnt n1)/queues/q/route/ann" ]
	for holder in n2 n3; do
		sync "$(mnt $holder)/status"
		start_reader "$(mnt $holder)/queues/q" "job-$holder"
		wait_for 20 has_read "job-$holder" ann
		for node in n1 n2 n3; do
			M=$(mnt $node)
			sync "$M/status"
			[ "$M/queues/q/route/ann" -ef "$M/peers/$holder" ]
			[ ! -L "$M/queues/q/route/bob" ]
			[ ! -L "$M/queues/other/route/ann" ]
			[ -z "$(ls -A "$M/queues/q/route")" ]
		done
		run -1 rm "$M/queues/q/route/ann"
		end_process "$READER"
		wait_for 20 test ! -L "$M/queues/q/route/ann"
	done
}
