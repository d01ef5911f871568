#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A job that eats all memory. It needs root and a memory cgroup, which few
# containers have, so no stage of run.bash includes it.
# shellcheck disable=SC2016 # the commands' own variables

load helper
load batch

# A cgroup of our own stands in for a small machine.
small_machine() { # MIB
	local v1 v2
	v1=$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup) v2=$(sed -n 's/^0:://p' /proc/self/cgroup)
	[ -z "$v1" ] || CGROUP=/sys/fs/cgroup/memory$v1/ringfs-test-$$
	[ -n "$v1" ] || CGROUP=/sys/fs/cgroup${v2%/*}/ringfs-test-$$
	mkdir "$CGROUP"
	if [ -n "$v1" ]; then
		echo "$1M" >"$CGROUP/memory.limit_in_bytes"
		echo 0 >"$CGROUP/memory.swappiness"
	else
		echo "$1M" >"$CGROUP/memory.max"
		[ ! -e "$CGROUP/memory.swap.max" ] || echo 0 >"$CGROUP/memory.swap.max"
	fi
}

local_teardown() {
	[ -d "${CGROUP-}" ] || return 0
	stop_nodes
	wait_for 10 rmdir "$CGROUP"
}

@test "a job that eats all memory is parked alone, and says why" {
	need root
	small_machine 64
	batch_node
	ringfs queue q attempts=2 backoff=10ms
	ringfs submit -Q q neighbour hog
	pid_of a >"$CGROUP/cgroup.procs"
	spawn sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$CGROUP" "$RINGFS_BIN" work -Q q -j2 -- \
		sh -c 'cat /proc/self/oom_score_adj >>ran; [ "$0" != hog ] || exec tail /dev/zero; read -r _ <never' \
		</dev/null 2>w.err
	local worker=$!
	wait_for 60 counts q parked 1
	[[ $(getfattr --only-values -n user.ring.error "$M/queues/q/parked/hog") == 'out of memory' ]]
	(($(awk '/^VmLck/ { print $2 }' "/proc/$(pid_of a)/status") > 0))
	echo >never
	ringfs wait -Q q neighbour
	[ "$(xargs <ran)" = '500 500 500' ]
	kill $worker
	wait $worker || true
}
