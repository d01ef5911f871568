# SPDX-License-Identifier: MIT
# The state of `up` when files are cleaned away or damaged, or the hostname changes.
load ../../helper
load ../../hosts
load ../../lib/logins

IN_HOME=/home/ann/.local/state/ringfs-up/n1
IN_TMP=/var/tmp/ringfs-$ANN-n1-up

# Like NFS, ramfs does not count as a local disk.
network_home() {
	BEFORE_SSHD=([1]='mount -t ramfs none /home/ann/.local; chown ann /home/ann/.local')
	mkdir -p "$BATS_TEST_TMPDIR/shared/skel/.local"
	logins 1
}

# Give n1 this machine id. The file may not exist, so an overlay adds it.
set_machine_id() { # NUMBER
	root_on 1 sh -ec "mkdir /run/etc$1; cp /etc/passwd /etc/hosts /run/etc$1
		printf '%032x\n' $1 >/run/etc$1/machine-id
		! mountpoint -q /etc || umount -l /etc
		mount -t overlay -o lowerdir=/run/etc$1:/etc none /etc"
}

has_key() {
	[ "$(ann_on 1 ringfs list)" = k ]
}

@test "up warns of a state in /var/tmp, locks it, and reports when it is gone" {
	network_home
	run -0 --separate-stderr ann_on 1 ringfs up
	output_is <<<"$IN_TMP/mnt"
	[[ $stderr == *'may delete'* && $stderr != *gone* ]]
	run -1 ann_on 1 flock -n "$IN_TMP" true
	ann_on 1 ringfs submit k
	ann_on 1 rm -r "$IN_TMP/state"
	for verb in up down; do
		run -1 as_ann ringfs $verb n1
		[[ $output == *'the state of this running node is gone'* ]]
	done
	run -78 ann_on 1 ringfs repair
	[[ $output == *"$IN_TMP/state"* ]]
	run -0 --separate-stderr ann_on 1 ringfs up
	ann_on 1 sh -c "${stderr#*otherwise run: }"
	has_key

	ann_on 1 ringfs down
	ann_on 1 rm -r "$IN_TMP"
	ann_on 1 ringfs down
	run -0 ann_on 1 ringfs up
	[[ $output == *"the state in $IN_TMP is gone"* ]]

	ann_on 1 rm -r "$IN_TMP/state"
	run -1 ann_on 1 ringfs down --remove
	ann_on 1 ringfs down --remove --force
	run -0 ann_on 1 ringfs up
	[[ $output != *gone* ]]
}

@test "up keeps a Raft log whose small state files were deleted, and the state directory can be moved" {
	network_home
	ann_on 1 sh -ec 'ringfs up; ringfs submit k; ringfs down'
	ann_on 1 rm "$IN_TMP"/{facts,options,state/{identity,boot,place,started}}
	run -1 ann_on 1 ringfs up
	[[ $output == *'ringfs repair'* ]]
	run -0 ann_on 1 ringfs repair
	ann_on 1 sh -c "${lines[-1]}"
	has_key

	ann_on 1 sh -ec "ringfs down; mkdir -p ~/disk/ringfs-up; mv $IN_TMP ~/disk/ringfs-up/n1"
	run -0 ann_on 1 env XDG_STATE_HOME=/home/ann/disk ringfs up
	output_is <<</home/ann/disk/ringfs-up/n1/mnt
	has_key
}

@test "up finds its state after the hostname has changed" {
	logins 1
	set_machine_id 1
	ann_on 1 sh -ec 'ringfs up; ringfs submit k'
	root_on 1 hostname renamed
	ann_on 1 ringfs down
	run -0 ann_on 1 ringfs up
	[[ $output == *'the hostname has changed'* ]]
	has_key
	ann_on 1 ringfs down
	run -0 ann_on 1 ringfs up
	output_is <<<"$IN_HOME/mnt"
	ann_on 1 ringfs down --remove --force
	ann_on 1 test ! -e /home/ann/.local
}

@test "up finds a renamed host's state in a directory whose name looks like a pattern" {
	local state='XDG_STATE_HOME=/home/ann/disk[1]'
	logins 1
	set_machine_id 1
	ann_on 1 env "$state" sh -ec 'ringfs up; ringfs submit k; ringfs down'
	root_on 1 hostname renamed
	ann_on 1 env "$state" ringfs up
	has_key
}

@test "up ignores the state of another machine ID, and prints a command that adopts it" {
	logins 1
	set_machine_id 1
	ann_on 1 sh -ec 'ringfs up; ringfs submit k; ringfs down'
	root_on 1 hostname other
	set_machine_id 2
	run -0 --separate-stderr ann_on 1 ringfs up
	output_is <<<"${IN_HOME%n1}other/mnt"
	ann_on 1 sh -c "${stderr#*run on it: }"
	has_key
}

@test "a renamed host without ringfs keeps its node, and the advice to restore it works there" {
	network_home
	as_ann ringfs up n1
	ann_on 1 sh -ec 'ringfs submit k; ringfs backup FILE; ringfs down'
	root_on 1 hostname renamed
	as_ann ringfs up n1
	has_key

	as_ann ringfs down n1
	flip "$BATS_TEST_TMPDIR/h1/var-tmp/${IN_TMP##*/}/state/wal/0000000000000001.seg" 4200
	run -1 as_ann ringfs up n1
	run -0 as_ann ssh n1 "${output##*run: } --force"
	as_ann ssh n1 "cd /mnt/work; $(grep '^  .*--restore' <<<"$output")"
	has_key
}

@test "a client of up is repaired without options, and stays a client" {
	logins 2
	as_ann ringfs up n1 n2
	ann_on 2 sh -ec 'ringfs submit k; ringfs down'
	flip "$BATS_TEST_TMPDIR/h2${IN_HOME%n1}n2/state/wal/0000000000000001.seg" 100
	run -0 ann_on 2 ringfs repair
	run -0 ann_on 2 sh -c "${lines[-1]}"
	[[ $output == *' client '* ]]
	[ "$(ann_on 2 ringfs list)" = k ]
}
