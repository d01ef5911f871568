# SPDX-License-Identifier: MIT
# Makes real daemons roll back a change of the voters (holes 45). Load this file after
# cluster.bash.
# shellcheck shell=bash disable=SC2154 # used by bats and tests

with_disk_shim() { # COMMAND...
	RINGFS_DISK=$PWD/disk LD_PRELOAD=$TOOLS/../shim/disk.so "$@"
}

# n3 receives two committed promotions together with a demotion that no other node
# stores. Afterwards, n1 to n4 run, and must have five voters.
roll_back_demotion() { # PROGRAM_OF_N3 PROGRAM_OF_THE_OTHERS
	local k RINGFS_BIN=$2
	hosts 5
	for k in 1 2; do with_disk_shim member $k; done
	RINGFS_BIN=$1 member 3
	wait_for 20 voters n3 3
	with_disk_shim member 4
	member 5
	kill -STOP "$(pid_of n3)"
	wait_for 30 voters n1 5
	can_claim n1 before

	echo stuck >disk
	run -1 touch "$(mnt n1)/keys/blocks-the-disks"
	spawn "$RINGFS_BIN" leave -m "$(mnt n5)"
	wait_for 30 voters n1 4
	crash_node n5
	kill -CONT "$(pid_of n3)"
	wait_for 30 voters n3 4

	kill -STOP "$(pid_of n3)"
	cut_power n1 n2 n4
	rm disk
	for k in 1 2 4; do launch_again $k; done
	for k in 1 2 4; do started n$k; done
	can_claim n1 after
	kill -CONT "$(pid_of n3)"
	wait_for 30 shows n3 keys after
}
