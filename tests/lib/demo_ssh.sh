#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/lib/demo_ssh.sh
#
# `map -S` on three "hosts": each is an sshd on this machine that ssh starts through
# a pipe, with keys and a TMPDIR of its own. No port is opened but on loopback.
# Without an sshd that lets this user in, it says so, and shows nothing.
set -u
cd "$(dirname "$0")/../.." || exit
RINGFS_BIN=$(realpath -m "${RINGFS_BIN:-build/ringfs}")
SSHD=$(PATH=$PATH:/usr/sbin command -v sshd)
D=$(mktemp -d)
MADE=
trap 'rm -rf "$D"; [ -z "$MADE" ] || rmdir "$MADE"' EXIT

prepare() {
	local host
	mkdir "$D"/{bin,n1,n2,n3}
	# The sshd of root needs the empty directory that its service makes.
	((EUID != 0)) || ! mkdir /run/sshd || MADE=/run/sshd
	ssh-keygen -q -t ed25519 -N '' -f "$D/key" || return
	echo "n? $(<"$D/key.pub")" >"$D/known_hosts"
	printf '%s\n' "HostKey $D/key" "AuthorizedKeysFile $D/key.pub" 'StrictModes no' \
		'UsePAM no' 'AcceptEnv TMPDIR RINGFS_ADDRESS' >"$D/sshd_config"
	for host in n1 n2 n3; do
		printf '%s\n' "Host $host" "SetEnv TMPDIR=$D/$host RINGFS_ADDRESS=127.0.0.1" \
			"ProxyCommand $SSHD -i -f $D/sshd_config" "IdentityFile $D/key" \
			"UserKnownHostsFile $D/known_hosts" 'IdentitiesOnly yes'
	done >"$D/ssh_config"
	printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$D/ssh_config" >"$D/bin/ssh"
	# shellcheck disable=SC2016 # the script's own variables
	printf '#!/bin/sh\nsleep 0.3\necho "$1 squared is $(($1 * $1)), says $RINGFS_NODE"\n' \
		>"$D/square"
	chmod +x "$D/bin/ssh" "$D/square"
	ln -s "$RINGFS_BIN" "$D/bin/ringfs"
	"$D/bin/ssh" -o BatchMode=yes n1 true
}

run() { # COMMAND
	printf '$ %s\n' "$1"
	(cd "$D" && PATH=$D/bin:$PATH bash -c "$1")
}

if [ -z "$SSHD" ] || ! prepare </dev/null >/dev/null 2>&1; then
	printf "\n# With OpenSSH's server at hand, this would also show ringfs map -S.\n"
	exit 0
fi
printf '\n# None of that set-up is needed for a batch: ssh to the hosts is enough.\n'
# ^C reaches the batch, whose hosts must be cleared before their folders go.
trap : INT TERM
run 'seq 6 | ringfs map -S n1,n2,n3 -j1 -k -- ./square'
status=$?
for place in "$D"/n?/ringfs-*; do
	[ ! -e "$place" ] || ((status == 0)) || run "ringfs down --batch ${place##*-} n1 n2 n3"
done
((status == 0)) || exit "$status"
printf '\n# Nothing is left on the hosts.\n'
run 'find n1 n2 n3 -mindepth 1 | wc -l'
