# SPDX-License-Identifier: MIT
# The disk that all guests start from: Debian 13 with systemd, ssh and the libraries
# that the package needs. It is made once, and kept in $IMAGE.
# shellcheck shell=bash

IMAGE_PACKAGES=systemd-sysv,udev,dbus,kmod,e2fsprogs,procps,iproute2,openssh-server
IMAGE_PACKAGES+=,linux-image-cloud-amd64,tiny-initramfs,libeatmydata1
IMAGE_PACKAGES+=,fuse3,libcsv3,libjansson4,libsodium23,libsqlite3-0,libuv1t64,libxxhash0

# Guest K is nK at 10.7.0.K. It can reach the other guests, and nothing else.
image_network() { # ROOT
	local k
	echo '127.0.0.1 localhost' >"$1/etc/hosts"
	for k in 1 2 3; do
		echo "10.7.0.$k n$k" >>"$1/etc/hosts"
		cat >"$1/etc/systemd/network/n$k.network" <<-EOT
			[Match]
			Host=n$k
			Type=ether
			[Network]
			Address=10.7.0.$k/24
			LinkLocalAddressing=no
		EOT
	done
	rm -rf "$1"/etc/{hostname,resolv.conf,apt/sources.list,apt/apt.conf.d/99mmdebstrap}
	systemctl -q --root="$1" enable systemd-networkd
}

# Root logs in with a key of this image, from the host and from the other guests.
image_ssh() { # ROOT
	rm -f "$IMAGE"/key{,.pub}
	ssh-keygen -q -t ed25519 -N '' -C '' -f "$IMAGE/key"
	install -D -m 600 "$IMAGE/key" "$1/root/.ssh/id_ed25519"
	install -m 600 "$IMAGE/key.pub" "$1/root/.ssh/authorized_keys"
	sed 's/^/* /' "$1/etc/ssh/ssh_host_ed25519_key.pub" >"$IMAGE/known_hosts"
	cp "$IMAGE/known_hosts" "$1/root/.ssh/"
}

image_make() {
	local root=$IMAGE/root
	[ "$(cat "$IMAGE/packages" 2>/dev/null)" != "$IMAGE_PACKAGES" ] || return 0
	rm -rf --one-file-system "$root"
	mkdir -p "$IMAGE"
	bootstrap 13 "$root" "$IMAGE_PACKAGES"
	image_network "$root"
	image_ssh "$root"
	echo '/dev/vda / ext4 defaults 0 1' >"$root/etc/fstab"
	: >"$root/etc/machine-id"
	rm -f "$root/var/lib/dbus/machine-id" "$root"/etc/systemd/system/timers.target.wants/*
	chroot "$root" mktirfs -o /initrd -m no -M no --include-modules=virtio_pci,virtio_blk,ext4 \
		"$(ls "$root/usr/lib/modules")"
	mv "$root/initrd" "$IMAGE/initrd"
	cp "$root"/boot/vmlinuz-* "$IMAGE/kernel"
	mkfs.ext4 -q -F -d "$root" "$IMAGE/disk" 3G
	echo "$IMAGE_PACKAGES" >"$IMAGE/packages"
	rm -rf --one-file-system "$root"
}
