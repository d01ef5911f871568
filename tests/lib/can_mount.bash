# SPDX-License-Identifier: MIT
# Explains the usual reasons why nothing can be mounted, for the demo and the tests.
# shellcheck shell=bash

# If FUSE cannot work here, call the caller's die() with the reason and the remedy.
require_fuse() {
	[ -c /dev/fuse ] ||
		die "/dev/fuse is missing: the kernel has no FUSE here, or this container was not given the device (--device /dev/fuse --cap-add SYS_ADMIN)"
	# Bit 21 is CAP_SYS_ADMIN. Outside the bounding set, not even fusermount3 gets it.
	((0x$(awk '/^CapBnd:/ { print $2 }' /proc/self/status) >> 21 & 1)) ||
		die "mounting needs the capability SYS_ADMIN; start this container with --cap-add SYS_ADMIN"
	{ : <>/dev/fuse; } 2>/dev/null || die "/dev/fuse cannot be opened by $(id -un)"
}
