#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/kernels/boot.bash KERNEL COMMAND [ARG...]
#
# Runs a command as root on one of Debian's kernels, under qemu, and exits with its
# status, or with 125 if the guest failed. packages.bash has the kernels. This needs root
# and x86-64.
#
# The guest sees the files of this machine, but its changes to them are discarded. It caches
# them, so do not rebuild while it runs. It has no standard input.
#
# GUEST_ROOT    the folder that the guest sees instead of /; the kernel arm64 needs one
# TAP           a tap device that becomes the guest's eth0; by default it has no network
# RESULTS       a folder that the guest can write to, as /run/results
# KERNEL_CACHE  where the kernels are kept; build/kernels/cache by default
# ACCEL         kvm or tcg; by default KVM if it works
# CLOCK_RATE    the speed of an emulated guest's clocks; 0.25 by default, less for a busy host
# LIMIT         after how many seconds the guest is stopped; 7200 by default
set -eu -o pipefail
HERE=$(realpath "$(dirname "$0")")
. "$HERE/../../lib/debian.bash"
. "$HERE/../../lib/qemu.bash"
. "$HERE/packages.bash"

LIBFAKETIME=/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1
MODULES=(virtio_pci virtio_blk 9pnet_virtio 9p ext4 overlay fuse loop ${TAP:+virtio_net})
# The options after the first line make emulation faster. With random addresses, qemu
# would translate the same code again for each process.
BOOT=(quiet panic=-1
	norandmaps mitigations=off init_on_alloc=0 cryptomgr.notests no_timer_check tsc=reliable
	audit=0 cgroup_disable=memory hardened_usercopy=off transparent_hugepage=never)

make_initrd() {
	local root=$D/initramfs file n
	install -D "$HERE/init.sh" "$root/init"
	install -D "$KERNEL/busybox" "$root/bin/busybox"
	mkdir "$root/modules"
	modprobe -d "$KERNEL" -S "$(<"$KERNEL/release")" -C /dev/null -a --show-depends \
		"${MODULES[@]}" | awk 'sub(/^insmod /, "") && !seen[$0]++ { print 100 + NR, $0 }' |
		while read -r n file; do xz -dcf "$file" >"$root/modules/$n.ko"; done
	(cd "$root" && find . | cpio --quiet -o -H newc) >"$D/initrd"
}

make_job() { # COMMAND...
	mkdir -p "$D/job" "$RESULTS"
	: >"$D/job/output"
	cat >"$D/job/command" <<-EOT
		export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root USER=root TMPDIR=/scratch
		export PATIENCE=${PATIENCE:-3} BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-600}
		cd ${PWD@Q} && ${*@Q}
	EOT
}

# Set QEMU to the command that starts a machine for the kernel.
choose_machine() { # KERNEL
	if [ "$1" = arm64 ]; then
		: "${GUEST_ROOT:?arm64.bash makes one}"
		ACCEL=tcg
		QEMU=(qemu-system-aarch64 -machine virt -cpu cortex-a76)
		BOOT+=(console=ttyAMA0)
	else
		choose_accelerator "$KERNEL/vmlinuz"
		QEMU=(qemu-system-x86_64 -machine q35 -cpu 'qemu64,+rdrand')
		[ "$ACCEL" != kvm ] || QEMU[-1]=host
		BOOT+=(console=ttyS0)
	fi
	[ -z "${TAP-}" ] || QEMU+=(-netdev "tap,id=net,ifname=$TAP,script=no,downscript=no"
		-device 'virtio-net-pci,netdev=net,romfile=')
}

# An emulated processor is about 15 times slower than the host's. Its clocks are slowed
# down too, so that leases and timeouts do not expire. The option -icount of qemu would
# do the same, but takes much more processor time.
start_guest() {
	local share=local,security_model=none,multidevs=remap clock=()
	[ "$ACCEL" = kvm ] || clock=(env "LD_PRELOAD=$LIBFAKETIME" "FAKETIME=+0 x${CLOCK_RATE:-0.25}")
	timeout "${LIMIT:-7200}" "${clock[@]}" "${QEMU[@]}" -accel "$ACCEL" -m 2048 \
		-nodefaults -display none -no-reboot -serial "file:$D/console" \
		-kernel "$KERNEL/vmlinuz" -initrd "$D/initrd" -append "${BOOT[*]}" \
		-drive "file=$D/disk,format=raw,if=virtio,cache=unsafe" \
		-virtfs "$share,mount_tag=host,path=${GUEST_ROOT:-/},readonly=on" \
		-virtfs "$share,mount_tag=modules,path=$KERNEL/lib/modules,readonly=on" \
		-virtfs "$share,mount_tag=job,path=$D/job" \
		-virtfs "$share,mount_tag=results,path=$RESULTS" </dev/null &
}

clean_up() {
	local pid
	trap '' INT TERM HUP
	for pid in $(jobs -p); do kill "$pid" 2>/dev/null || true; done
	wait
	rm -rf "$D"
}

(($# >= 2)) || { sed -n 's/^# \(Usage\)/\1/p' "$0" >&2 && exit 64; }
check_kernel_name "$1"
cache_kernel "$1"
KERNEL=$KERNEL_CACHE/$1
D=$(mktemp -d "${TMPDIR:-/var/tmp}/ringfs-kernel.XXXXXX")
RESULTS=${RESULTS:-$D/results}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP

choose_machine "$1"
make_initrd
make_job "${@:2}"
mkfs.ext4 -q -O ^has_journal "$D/disk" 16G >/dev/null
start_guest
tail -f -n +1 -s 0.2 --pid $! "$D/job/output" &
wait
[ ! -s "$D/job/status" ] || exit "$(<"$D/job/status")"
echo "the guest stopped before the command had finished; its console:" >&2
tail -n 40 "$D/console" >&2
exit 125
