# SPDX-License-Identifier: MIT
# Three guests of qemu, n1 to n3. Their bridge is in a network namespace of its own,
# which has no other interface. $D has their disks and pids, $LOGS their consoles.
# shellcheck shell=bash

GUESTS=(n1 n2 n3)
NET=ringfs-machines-$$
# The options after the first line only matter when the processor is emulated.
BOOT=(root=/dev/vda rw console=ttyS0 quiet
	mitigations=off cryptomgr.notests no_timer_check systemd.default_timeout_start_sec=900
	norandmaps init_on_alloc=0 audit=0 hardened_usercopy=off systemd.ssh_auto=no
	systemd.mask={ldconfig,e2scrub_reap,getty@tty1,getty-static,serial-getty@ttyS0}.service
	systemd.mask=systemd-{hwdb-update,journal-catalog-update}.service)

make_network() {
	local guest
	ip netns add "$NET"
	ip -n "$NET" -batch - <<-EOT
		link add bridge type bridge
		address add 10.7.0.100/24 dev bridge
		link set bridge up
	EOT
	for guest in "${GUESTS[@]}"; do
		ip -n "$NET" tuntap add "$guest" mode tap
		ip -n "$NET" link set "$guest" master bridge up
	done
}

# Run a script on a guest; it fails at its first failure. Standard input is passed on.
on() { # GUEST SCRIPT
	nsenter --net="/run/netns/$NET" ssh -F /dev/null -i "$IMAGE/key" \
		-o "UserKnownHostsFile $IMAGE/known_hosts" -o 'BatchMode yes' \
		-o 'LogLevel error' -o 'ConnectTimeout 20' -o 'ServerAliveInterval 20' \
		-o 'ControlMaster auto' -o "ControlPath $D/$1.ssh" -o 'ControlPersist 300' \
		"root@10.7.0.${1#n}" "set -e; export RINGFS=/srv/ring; $2"
}

on_all() { # SCRIPT
	local guest pid pids=() status=0
	for guest in "${GUESTS[@]}"; do
		on "$guest" "$1" </dev/null &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || status=1; done
	return $status
}

# A guest that reboots ends its qemu, so that the end of its shutdown can be seen.
switch_on() { # GUEST...
	local guest
	for guest; do
		[ -e "$D/$guest.disk" ] ||
			qemu-img create -q -f qcow2 -F raw -b "$IMAGE/disk" "$D/$guest.disk"
		nsenter --net="/run/netns/$NET" qemu-system-x86_64 \
			-machine "q35,accel=$ACCEL" -m 512 -nodefaults -display none \
			-no-reboot -kernel "$IMAGE/kernel" -initrd "$IMAGE/initrd" \
			-append "${BOOT[*]} systemd.hostname=$guest" \
			-drive "file=$D/$guest.disk,if=virtio" -device virtio-rng \
			-nic "tap,ifname=$guest,script=no,downscript=no,model=virtio-net-pci,mac=02:00:00:00:07:0${guest#n}" \
			-chardev "file,id=console,path=$LOGS/$guest.console,append=on" \
			-serial chardev:console -daemonize -pidfile "$D/$guest.pid" 3>&-
	done
	for guest; do within 900 on "$guest" true; done
}

pid_of() { # GUEST: fails if it is off
	local pid
	pid=$(cat "$D/$1.pid" 2>/dev/null) && grep -qsF "$D/$1.disk" "/proc/$pid/cmdline" &&
		echo "$pid"
}

# The lock of the disk is the last thing that qemu gives up.
is_off() { # GUEST
	! pid_of "$1" && { [ ! -e "$D/$1.disk" ] || qemu-img info "$D/$1.disk"; }
}

await_off() { # GUEST...
	local guest
	for guest; do
		within 300 is_off "$guest"
		ssh -F /dev/null -S "$D/$guest.ssh" -O exit "$guest" 2>/dev/null || true
		rm -f "$D/$guest".{ssh,pid}
	done
}

# All that the guests' kernels have not written is lost.
cut_power() {
	local guest pids
	mapfile -t pids < <(for guest in "${GUESTS[@]}"; do pid_of "$guest" || true; done)
	((${#pids[@]} == 0)) || kill -KILL "${pids[@]}"
	await_off "${GUESTS[@]}"
}

# Switch on three machines that have nothing installed.
new_guests() {
	cut_power
	rm -f "$D"/*.disk
	switch_on "${GUESTS[@]}"
}
