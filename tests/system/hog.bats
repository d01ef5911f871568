#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A job that eats all memory. It needs root and a memory cgroup, which few
# containers have, so no stage of run.bash includes it.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

# Make a cgroup of our own with this controller, and print its folder.
make_cgroup() { # V1_CONTROLLER
	local v1 v2 dir
	v1=$(sed -n "s/^[0-9]*:$1://p" /proc/self/cgroup) v2=$(sed -n 's/^0:://p' /proc/self/cgroup)
	[ -z "$v1" ] || dir=/sys/fs/cgroup/$1$v1/ringfs-test-$$
	[ -n "$v1" ] || dir=/sys/fs/cgroup${v2%/*}/ringfs-test-$$
	mkdir -p "$dir" && echo "$dir" | tee -a cgroups
}

# It stands in for a small machine.
small_machine() { # MIB
	CGROUP=$(make_cgroup memory)
	if [ -e "$CGROUP/memory.limit_in_bytes" ]; then
		echo "$1M" >"$CGROUP/memory.limit_in_bytes"
		echo 0 >"$CGROUP/memory.swappiness"
	else
		echo "$1M" >"$CGROUP/memory.max"
		[ ! -e "$CGROUP/memory.swap.max" ] || echo 0 >"$CGROUP/memory.swap.max"
	fi
}

# Give the machine a disk with the program, its libraries and the state of c.
# The script `there` runs the program on that machine.
own_disk() {
	truncate -s 512M disk.img
	mkfs.ext4 -q disk.img
	mkdir -p c/state
	mount -o loop disk.img c/state
	chmod 700 c/state
	mkdir c/state/usr
	ldd "$RINGFS_BIN" | awk '$3 ~ /^\// { print $3 }' | xargs cp -t c/state/usr "$RINGFS_BIN"
	umount c/state && mount -o loop disk.img c/state # nothing is cached
	IO=$(make_cgroup blkio)
	cat >there <<-END
		#!/bin/sh
		echo \$\$ >"$CGROUP/cgroup.procs" && echo \$\$ >"$IO/cgroup.procs" &&
			LD_LIBRARY_PATH="$PWD/c/state/usr" exec "$PWD/c/state/usr/ringfs" "\$@"
	END
	chmod +x there
}

limit_reads() { # PER_SECOND
	if [ -e "$IO/io.max" ]; then
		echo "$(mountpoint -d c/state) riops=$1" >"$IO/io.max"
	else
		echo "$(mountpoint -d c/state) $1" >"$IO/blkio.throttle.read_iops_device"
	fi
}

# What a hog does to the others before it is killed: they lose all their pages.
reclaim() {
	if [ -e "$CGROUP/memory.reclaim" ]; then
		echo 1G 2>/dev/null >"$CGROUP/memory.reclaim" || true # it finds less
	else
		echo 1 >"$CGROUP/memory.force_empty"
	fi
}

local_teardown() {
	local dir
	[ -e cgroups ] || return 0
	unmount_nodes
	[ ! -e disk.img ] || umount -l c/state
	for dir in $(sort -u cgroups); do retry_on EBUSY,ENOTEMPTY rmdir "$dir"; done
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

@test "a node keeps its lease, and its job, while its machine thrashes" {
	local i
	need root loop mkfs.ext4
	small_machine 256
	own_disk
	batch_node
	join_node b a
	RINGFS_BIN=$PWD/there join_node c a
	wait_for 20 grep -qx 'voters 3' c/mnt/status/quorum
	ringfs submit -Q q long
	RINGFS_BIN=$PWD/there start c work -m c/mnt -Q q -- sh -c 'echo >>ran; read -r _ <never'
	wait_for 20 ran 1
	limit_reads 2
	for i in {1..60}; do
		reclaim
		ringfs submit -Q other "$i"
		pause 0.25
	done
	limit_reads 100000
	[ -z "$(<c.err)" ] # it would say that it has stopped the command
	echo >never
	ringfs wait -Q q long
	ran 1
	kill "${PID[c]}"
	ends c 0
}
