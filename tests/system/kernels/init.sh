#!/bin/busybox sh
# SPDX-License-Identifier: MIT
# The first process of a guest of boot.bash. It puts a writable layer over the host's
# files, and runs the job that is in the shared folder.
# shellcheck shell=dash
set -e
/bin/busybox --install -s /bin

mount_new() { # TYPE SOURCE DIRECTORY [OPTIONS]
	mkdir -p "$3"
	mount -t "$1" -o "${4:-rw}" "$2" "$3"
}

NINE_P=trans=virtio,version=9p2000.L,msize=262144
# A module for a feature that the processor lacks does not load, and is not needed.
for module in /modules/*; do insmod "$module" || true; done
mount_new devtmpfs dev /dev
mount_new ext4 /dev/vda /disk
mkdir /disk/upper /disk/work
mkdir -m 1777 /disk/scratch
mount_new 9p host /host "$NINE_P,ro,cache=loose"
mount_new overlay root /new lowerdir=/host,upperdir=/disk/upper,workdir=/disk/work

cd /new
mount_new none /disk/scratch scratch bind
mount_new proc proc proc
mount_new sysfs sys sys
mount_new cgroup2 cgroup sys/fs/cgroup
mount_new fusectl fusectl sys/fs/fuse/connections
mount_new devtmpfs dev dev
mount_new devpts pts dev/pts
mount_new tmpfs shm dev/shm
mount_new tmpfs run run mode=755
mount_new 9p job run/job "$NINE_P"
mount_new 9p results run/results "$NINE_P"
mount_new 9p modules usr/lib/modules "$NINE_P,ro,cache=loose"
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
chmod 666 dev/fuse
hostname localhost
ip link set lo up
exec switch_root . /bin/bash -c '
	setsid -w bash /run/job/command </dev/null >>/run/job/output 2>&1
	echo $? >/run/job/status
	busybox reboot -nf'
