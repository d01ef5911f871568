#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/lib/examples.bash VERB
# Runs the examples in the help of a verb against a new node, and prints "STATUS
# ARGUMENTS" for each call of ringfs that has ended. The examples name system
# folders and other machines, so they get namespaces of their own, with an empty
# /srv, /var, /run and /tmp, loopback alone, and stand-ins for other programs.
set -eu
if [ $$ != 1 ]; then
	exec unshare --mount --net --pid --fork --kill-child --mount-proc \
		bash -s -- "$1" <"$0" 8<"$RINGFS_BIN"
fi

main() {
	local name example
	ip link set lo up
	for name in srv var run tmp; do mount -t tmpfs none /$name; done
	mkdir -p /srv/{bin,ring,home/{mnt,scans,inbox,log}} /var/{lib/ringfs,backups}
	cat <&8 >/srv/ringfs
	chmod +x /srv/ringfs
	cat >/srv/bin/ringfs <<-'EOT'
		#!/bin/sh
		/srv/ringfs "$@"
		status=$?
		echo "$status $*" >>/srv/calls
		exit $status
	EOT
	for name in apt make systemctl ssh sudo watch ship ship-order deploy connect \
		ocr send webd backup make-thumbnail; do
		echo '#!/bin/sh' >"/srv/bin/$name"
	done
	chmod +x /srv/bin/*
	export PATH=/srv/bin:$PATH HOME=/srv/home RINGFS=/srv/ring
	cd
	touch scans/0001.tif inbox/order-1 photo-7.jpg
	ringfs mount --name n1 --state /srv/state --bind 127.0.0.1:0 /srv/ring 2>/dev/null
	ringfs claim order-42
	for name in mail ocr; do mkdir /srv/ring/queues/$name; done
	: >/srv/calls
	/srv/ringfs "$1" --help | sed '1,/^Examples:$/d' >examples
	while read -r example; do
		timeout -s KILL 1 bash -c "$example" </dev/null &>/dev/null || true
	done <examples 2>/dev/null
	cat /srv/calls
}

main "$1" </dev/null
exit
