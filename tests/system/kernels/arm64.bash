#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/kernels/arm64.bash [PART...]
#
# Tests the arm64 package of the committed HEAD, on an emulated machine with 16 KiB pages.
# This needs root and x86-64. By default all parts run. Each needs the results of the first
# two, which stay in build/arm64.
#
#	package  build it on a bare Debian 12, with the commands of the manual
#	system   unpack a Debian 13 for the guest, with the package and the tests
#	kernel   run the tests that depend on the kernel; run.bash has the variables
#	ring     run arm64.bats, a cluster with nodes of this machine
set -eu -o pipefail
cd "$(dirname "$0")/../../.."
. tests/lib/debian.bash
. tests/system/kernels/packages.bash
OUT=$PWD/build/arm64
export GUEST_ROOT=$OUT/root
PACKAGES=attr,bats,busybox,cpio,ed,inotify-tools,iproute2,jq,mawk,mount,patch,perl,procps
PACKAGES+=,python3,rsync,sqlite3,strace,unzip,vim

part_package() {
	local recipe
	recipe=$(sed -n '/^    dpkg --add-architecture/,/^$/p' man/ringfs-operating.7.md)
	rm -rf "$OUT"
	mkdir -p "$OUT"
	RESULTS=$OUT tests/system/bare.bash 12 "set -e
		export DEBIAN_FRONTEND=noninteractive
		${recipe:?the manual has no recipe}
		cp build/ringfs_*_arm64.deb /run/results
		cd build/deb/ringfs
		make -s -j$(nproc) tools BUNDLED='fuse3 unistring' \
			CC=\"\$(fs/packaging/deps --compiler aarch64-linux-gnu)\" \
			PKG_CONFIG=aarch64-linux-gnu-pkg-config
		cp -r --parents build/tests/{tools,shim} /run/results"
}

# The packages' own scripts cannot run on this machine, so do what the tests need of them.
configure_system() (
	cd "$GUEST_ROOT"
	cp usr/share/base-passwd/passwd.master etc/passwd
	cp usr/share/base-passwd/group.master etc/group
	echo 127.0.0.1 localhost >etc/hosts
	mkdir -p mnt srv
	ln -s ../proc/self/mounts etc/mtab
	ln -s mawk usr/bin/awk
	ln -s vim.basic usr/bin/vim
	chmod u+s usr/bin/fusermount3
)

part_system() {
	local tree=$GUEST_ROOT$PWD depends
	depends=$(dpkg-deb -f "$OUT"/ringfs_*.deb Depends | sed 's/([^)]*)//g; s/ //g')
	rm -rf "$GUEST_ROOT"
	bootstrap 13 "$GUEST_ROOT" "$PACKAGES,$depends" --include='?essential' --variant=extract \
		--arch=arm64
	configure_system
	dpkg-deb -x "$OUT"/ringfs_*.deb "$OUT/package"
	mkdir -p "$tree"
	git archive HEAD | tar -x -C "$tree"
	cp -r "$OUT/build" "$tree"
	cp "$OUT"/package/usr/{bin/ringfs,lib/ringfs/ringfs-static} "$tree/build"
}

part_kernel() { tests/system/kernels/run.bash arm64; }

part_ring() {
	cache_kernel arm64 # while there is a network
	STRICT=1 PATIENCE=3 BATS_TEST_TIMEOUT=1200 \
		unshare --mount --net bats --timing tests/system/kernels/arm64.bats
}

(($#)) || set -- package system kernel ring
for part; do
	declare -F "part_$part" >/dev/null || { echo "there is no part $part" >&2 && exit 64; }
done
for part; do
	"part_$part"
	echo "arm64: the part $part has passed, after $SECONDS s in all"
done
