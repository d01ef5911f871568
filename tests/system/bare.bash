#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/bare.bash 12|13|unstable COMMAND
#
# Does what a new user does: clones the committed HEAD on a bare Debian that has only
# git and make, and runs the shell command COMMAND there, as root. A vendor's source
# is the first that apt knows; afterwards the sources must be the same, and work.
#
# The system is a temporary folder, with mounts and processes of its own: all three
# are gone at the end, also after an interrupt. This needs root and mmdebstrap.
# If RESULTS names a folder, the command can write to it, as /run/results.
set -u
cd "$(dirname "$0")/../.." || exit
. tests/lib/debian.bash
(($# == 2)) || { sed -n 's/^# Usage/Usage/p' "$0" >&2; exit 64; }
release=$1 command=$2
suite=$(codename "$release") || exit 64
D=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-bare.XXXXXX") || exit
ROOT=$D/root

say() {
	printf 'bare: Debian %s, %d:%02d: %s\n' "$release" $((SECONDS / 60)) \
		$((SECONDS % 60)) "$*"
}

# Each step is a job with a process group of its own. The group has the first
# process of a pid namespace, whose end kills all the others.
clean_up() {
	local job
	for job in $(jobs -p); do kill -KILL -- "-$job"; done 2>/dev/null
	wait 2>/dev/null
	rm -rf --one-file-system "$D" 2>/dev/null ||
		{ sleep 2 && rm -rf --one-file-system "$D"; } # they were still writing
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP

step() { # SENTENCE COMMAND...
	say "$1"
	set -m
	"${@:2}" </dev/null &
	set +m
	wait $! || { say "FAILED: $1"; exit 1; }
}

# Not by chroot alone, below which nobody may make a user namespace. The shell
# stays, to reap the daemons whose parents have ended.
within() { # COMMAND
	# shellcheck disable=SC2016  # the inner shell's
	unshare --mount --pid --kill-child sh -ec '
		mount --bind "$0" "$0"
		cd "$0"
		mount -t proc proc proc
		mount --rbind /sys sys
		mount --rbind /dev dev
		mount -t tmpfs tmpfs dev/shm
		mount -t tmpfs -o mode=755 tmpfs run
		[ -z "${RESULTS-}" ] || mount --bind --mkdir "$RESULTS" run/results
		mount --move . /
		exec chroot . env -i HOME=/root STRICT=1 \
			PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
			bash -c "cd /root/ringfs && { $1
			}; exit"' "$ROOT" "$1"
}

add_vendor() {
	local dist=$ROOT/opt/vendor/dists/$suite index
	index=main/binary-$(dpkg --print-architecture)/Packages
	# Without a Release file, newer versions of apt warn of each compression they try.
	mkdir -p "$dist/${index%/*}" && touch "$dist/$index" &&
		printf '%s\n' "Suite: $suite" "Date: $(date -Ru)" SHA256: \
			" $(sha256sum </dev/null | cut -c 1-64) 0 $index" >"$dist/Release" &&
		printf '%s\n' 'Types: deb' 'URIs: file:/opt/vendor' "Suites: $suite" \
			'Components: main' 'Trusted: yes' \
			>"$ROOT/etc/apt/sources.list.d/a-vendor.sources"
}

furnish() {
	# A system that has booted has /etc/mtab, which fusermount3 reads.
	ln -sf ../proc/self/mounts "$ROOT/etc/mtab" &&
		cp /etc/hosts "$ROOT/etc/" && add_vendor &&
		git clone -q --no-local . "$ROOT/root/ringfs" &&
		cp -a "$ROOT/etc/apt" "$D/apt"
}

step "making the system" bootstrap "$release" "$ROOT" git,make
step "cloning $(git log -1 --format='%h %s')" furnish
step "$command" within "$command"
[ "$release" != unstable ] ||
	step "the tools of uutils" within \
		'fs/packaging/deps uutils && make -s all tools && bats tests/system/uutils.bats'
step "apt's configuration is as it was" diff -r "$D/apt" "$ROOT/etc/apt"
step "apt's sources work" within 'apt-get -qq update --error-on=any'
say passed
