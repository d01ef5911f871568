#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/package.bash 12|13 build/ringfs_VERSION-1_ARCH.deb
#        tests/package.bash 12|13 build/ringfs-VERSION-1.ARCH.rpm
#
# Tests a package on two clean systems of that Debian release, in containers with
# systemd as init. The package is installed, the second machine joins the first as
# in README.md, and it is upgraded while it works, then removed. This needs root,
# mmdebstrap and systemd-container, and takes minutes.
set -u
. "$(dirname "$0")/lib/debian.bash"
. "$(dirname "$0")/lib/cgroups.bash"
release=$1
package=$(realpath "$2") || exit
case $package in
*.deb)
	depends=$(dpkg-deb -f "$package" Depends | sed 's/([^)]*)//g; s/ //g')
	install='apt-get -q -y --no-install-recommends --reinstall install'
	remove='apt-get -q -y remove'
	;;
*.rpm) # It cannot know that the packages of Debian are what it requires.
	depends=rpm,fuse3
	install='rpm -U --replacepkgs --nodeps'
	remove='rpm -e'
	;;
esac
((release < 13)) || depends+=,promtool
D=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-package.XXXXXX") || exit
NET=ringfs-$$
declare -A init # the pid of each machine's init

clean_up() {
	local machine
	for machine in "${!init[@]}"; do
		kill "${init[$machine]}" 2>/dev/null
		wait "${init[$machine]}"
	done
	ip netns del "$NET" 2>/dev/null
	remove_cgroups "${D##*/}"
	rm -rf --one-file-system "$D"
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP

# Install the dependencies of the package now: the container has no network.
make_root() {
	bootstrap "$release" "$D/root" "systemd-sysv,dbus,iproute2,procps,$depends" &&
		chroot "$D/root" systemctl enable systemd-networkd
}

build() { # MACHINE NUMBER
	cp -a "$D/root" "$D/$1"
	printf '10.7.0.%s\n' "1 n1" "2 n2" >"$D/$1/etc/hosts"
	echo "$1" >"$D/$1/etc/hostname"
	: >"$D/$1/etc/machine-id"
	printf '[%s]\n%s\n' Match Name=host0 Network "Address=10.7.0.$2/24" \
		>"$D/$1/etc/systemd/network/10-host0.network"
	# With version 1 of cgroups, systemd may miss the end of a service.
	mkdir "$D/$1/etc/systemd/system.conf.d"
	printf '%s\n' '[Manager]' DefaultTimeoutStopSec=5 DefaultTimeoutStartSec=20 \
		>"$D/$1/etc/systemd/system.conf.d/timeout.conf"
}

boot() { # MACHINE
	exec_in_cgroup "${D##*/}/$1-$SECONDS" \
		nsenter --net="/run/netns/$NET" systemd-nspawn --register=no --keep-unit -q \
		-D "$D/$1" -M "$1" --boot --capability=all --bind=/dev/fuse \
		--network-bridge=br0 </dev/null >"$D/$1.log" 2>&1 &
	init[$1]=$!
	until within "$1" systemctl -q is-active multi-user.target; do
		sleep 0.2
		kill -0 "${init[$1]}" || { cat "$D/$1.log" >&3; exit 1; }
	done 3>&2 2>/dev/null
}

within() { # MACHINE COMMAND...
	nsenter -t "$(pgrep -P "${init[$1]}" -x systemd)" -m -u -i -n -p -r -w \
		env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
		"INSTALL=$install /${package##*/}" "REMOVE=$remove ringfs" "${@:2}"
}

on() { # MACHINE SENTENCE COMMAND, which a shell runs there
	if within "$1" timeout 300 sh -ec "$3" >"$D/log" 2>&1; then
		echo "ok - $1: $2"
		return
	fi
	echo "not ok - $1: $2"
	tail -n 40 "$D/log"
	within "$1" journalctl -n 40 -u 'ringfs*'
	exit 1
}

make_root >"$D/log" 2>&1 || { tail "$D/log"; exit 1; }
cp "$package" "$D/root/"
ip netns add "$NET"
ip -n "$NET" link add br0 type bridge
ip -n "$NET" link set br0 up
build n1 1
build n2 2
boot n1
boot n2
on n1 "it installs, and starts nothing" '
	$INSTALL
	[ "$(systemctl is-active ringfs)" = inactive ]
	[ "$(stat -c %a /var/lib/ringfs)" = 700 ]'
on n1 "it has the licences of the libraries that it contains" '
	for library in fuse raft unistring uthash xxhash libc6 SOURCES; do
		find /usr/share/doc/ringfs /usr/share/licenses -ipath "*/licenses/*$library*" |
			grep .
	done'
on n1 "a subcommand's name leads to its manual page" '
	zcat -f /usr/share/man/man1/ringfs-submit.1* | grep "^.TH .*RINGFS-JOBS"'
((release < 13)) || {
	cp "$(dirname "$0")/status/alerts_test.yml" "$D/n1/"
	on n1 "the rules for Prometheus raise their alerts" '
		zcat -f /usr/share/doc/ringfs/examples/alerts.yml* >alerts.yml
		promtool test rules alerts_test.yml'
}
within n1 systemctl -q add-wants sockets.target ringfs-holder.socket
within n1 systemctl reboot
wait "${init[n1]}"
boot n1
on n1 "the socket for a daemon in a container can start at boot" '
	[ -S /run/ringfs/holder ]
	[ "$(systemctl is-active ringfs)" = inactive ]
	systemctl disable --now ringfs-holder.socket'
on n1 "mount(8) mounts it by a line in fstab" '
	mkdir /mnt/ring
	echo "ring /mnt/ring ringfs state=/tmp/s,listen=127.0.0.1:7401,gid=adm,noauto" >>/etc/fstab
	mount /mnt/ring
	[ "$(stat -c %G /mnt/ring/keys)" = adm ]
	grep -x "address 127.0.0.1:7401" /mnt/ring/peers/self
	ringfs umount /mnt/ring'
on n1 "it starts, and other users see its health, but no keys" '
	systemctl enable --now ringfs
	ringfs status
	[ "$(stat -c %a /var/lib/ringfs/key)" = 600 ]
	su -s /bin/sh nobody -c "ringfs status --check"
	su -s /bin/sh nobody -c "ls /srv/ring/keys" 2>&1 | grep "Permission denied"'
on n2 "it installs" '$INSTALL'
cp "$D/n1/var/lib/ringfs/key" "$D/n2/var/lib/ringfs/"
on n2 "it joins, although the machine gets its address late" '
	printf "%s\n" "join = n1:7400" "bind = 10.7.0.22:7400" >>/etc/ringfs.conf
	systemctl enable --now --no-block ringfs
	until [ "$(systemctl show -P NRestarts ringfs)" -ge 1 ]; do sleep 0.1; done
	echo Address=10.7.0.22/24 >>/etc/systemd/network/10-host0.network
	ip address add 10.7.0.22/24 dev host0
	until systemctl is-active ringfs; do sleep 0.1; done
	ringfs members | grep "^n1 *alive"'
on n1 "a service works, also after the daemon was killed" '
	printf "#!/bin/sh\nsleep 1\n" >/usr/local/bin/convert
	chmod +x /usr/local/bin/convert
	systemctl start ringfs-work@convert
	ringfs submit a b
	kill -9 "$(cat /var/lib/ringfs/lock)"
	until ringfs status -m /srv/ring; do sleep 0.1; done
	while [ -n "$(ls /srv/ring/keys)" ]; do sleep 0.1; done'
for machine in n1 n2; do
	on "$machine" "it stands for an election, and serves requests" '
		printf "#!/bin/sh\nexec sleep infinity\n" >/usr/local/bin/deploy
		printf "#!/bin/sh\nexec hostname\n" >/usr/local/bin/where
		chmod +x /usr/local/bin/*
		systemctl enable --now ringfs-lead@deploy ringfs-serve@where
		until grep "^leader n1" /srv/ring/leaders/deploy; do sleep 0.1; done'
done
on n1 "all machines answer" '
	ringfs call --all where </dev/null >answers
	[ "$(sort answers | tr "\n" " ")" = "n1: n1 n2: n2 " ]'
on n1 "a service that is stopped goes on elsewhere" '
	systemctl stop ringfs-lead@deploy
	[ "$(systemctl is-active ringfs-lead@deploy)" = inactive ]
	until grep "^leader n2" /srv/ring/leaders/deploy; do sleep 0.1; done'
on n2 "a ring that is stopped stays so, and its services wait" '
	tries() { systemctl show -P NRestarts ringfs-serve@where; }
	systemctl stop ringfs
	until [ "$(tries)" -ge 2 ]; do sleep 0.1; done
	[ "$(systemctl is-active ringfs)" = inactive ]
	df /srv/ring
	ls /srv/ring 2>&1 | grep "not connected"
	systemctl start ringfs
	until systemctl is-active ringfs-serve@where; do sleep 0.1; done'
on n2 "one command gives a queue a worker that is not root" '
	printf "#!/bin/sh\ntrap \"echo TERM >/var/tmp/told; exit 143\" TERM\nsleep 1000 & wait\n" \
		>/usr/local/bin/long
	chmod +x /usr/local/bin/long
	until ringfs queue long attempts=1; do sleep 0.1; done
	systemctl start ringfs-queue@long
	ringfs submit -Q long job
	until pgrep -u ringfs -x sleep; do sleep 0.1; done'
within n2 systemctl reboot
wait "${init[n2]}"
boot n2
on n2 "a reboot has stopped its job with SIGTERM, and counted no failure" '
	[ -s /var/tmp/told ]
	until [ -e /srv/ring/queues/long/recover/job ]; do sleep 0.1; done'
on n2 "after a reboot it joins again, with its services" '
	for unit in ringfs ringfs-serve@where ringfs-lead@deploy; do
		until systemctl is-active $unit; do sleep 0.1; done
	done
	ringfs members | grep "^n1 *alive"'
within n1 systemctl stop ringfs
within n2 systemctl reboot
wait "${init[n2]}"
boot n2
on n2 "without a majority the machine boots, and the daemon outlasts the start time-out" '
	until [ "$(systemctl show -P SubState ringfs)" = start ] && sleep 2 &&
		pid=$(pgrep -f "^/usr/bin/ringfs mount"); do sleep 0.1; done
	sleep 25
	[ "$(systemctl show -P MainPID ringfs)" = "$pid" ]'
on n1 "the cluster goes on when the majority is back" '
	systemctl start ringfs
	until ringfs status -m /srv/ring; do sleep 0.1; done
	until systemctl is-active ringfs-work@convert; do sleep 0.1; done'
on n1 "an upgrade interrupts nobody" '
	ringfs submit c
	until [ -e /srv/ring/owned/c ]; do sleep 0.1; done
	pids=$(systemctl show -P MainPID ringfs ringfs-work@convert)
	$INSTALL
	[ "/proc/$(cat /var/lib/ringfs/lock)/exe" -ef /usr/bin/ringfs ]
	while [ -n "$(ls /srv/ring/keys)" ]; do sleep 0.1; done
	[ "$pids" = "$(systemctl show -P MainPID ringfs ringfs-work@convert)" ]'
on n1 "a refused upgrade says why, and fails neither the daemon nor the installation" '
	pid=$(systemctl show -P MainPID ringfs)
	mv /var/lib/ringfs/key /var/tmp/key
	$INSTALL >said 2>&1
	mv /var/tmp/key /var/lib/ringfs/key
	grep "continues as before.*key" said
	grep "still runs the former version" said
	touch /srv/ring/keys/refused
	systemctl reload ringfs
	[ "/proc/$pid/exe" -ef /usr/bin/ringfs ]'
on n1 "the mount outlives a crash, and a restart of the service" '
	holder=$(systemctl show -P MainPID ringfs-holder)
	[ "$holder" != 0 ]
	cd /srv/ring/keys
	kill -9 "$(cat /var/lib/ringfs/lock)"
	until touch after-crash; do sleep 0.1; done
	systemctl restart ringfs
	until touch after-restart; do sleep 0.1; done
	[ "$(systemctl show -P MainPID ringfs-holder)" = "$holder" ]
	systemctl kill -s KILL ringfs-holder
	until ls -l "/proc/$(systemctl show -P MainPID ringfs-holder)/fd" | grep /dev/fuse &&
		[ "$(systemctl show -P MainPID ringfs-holder)" != "$holder" ]; do sleep 0.1; done
	systemctl restart ringfs
	until touch after-holder; do sleep 0.1; done'
on n1 "removed, it is stopped, and leaves its state" '
	cd /srv/ring/keys
	$REMOVE
	[ -z "$(grep " /srv/ring " /proc/mounts)" ]
	[ -z "$(pgrep -x "ringfs(-holder)?")" ]
	[ -e /var/lib/ringfs/key ]'
on n2 "an upgrade keeps the configuration, and so does a removal" '
	$INSTALL
	grep "^join" /etc/ringfs.conf
	$REMOVE
	grep "^join" /etc/ringfs.conf*'
[[ $package == *.rpm ]] || on n1 "purged, it leaves nothing" '
	apt-get -q -y purge ringfs
	[ -z "$(find /etc /var /srv /lib /usr/bin /usr/sbin -name "*ringfs*" ! -path "/var/log/*" ! -path "/var/cache/*")" ]
	[ ! -e /srv/ring ]'
