#!/bin/bash
# SPDX-License-Identifier: MIT
# Build a release from this repository's history, once, and print the path of
# its program. Its sources, with its tests, are two folders above that.
#
#   tests/compat/release.bash NAME [MAKE_TARGET]...
#   tests/compat/release.bash NAME --sources   only unpack it, and print its folder
#   tests/compat/release.bash NAME --tools     the same, and build the tools of its tests
#   tests/compat/release.bash NAME --deb       build its package, and print that path
#
# NAME is in releases.tsv, or is "latest". The version in the Makefile means HEAD until
# the table has it.
#
# Releases are kept in build/releases, or in RINGFS_RELEASES. They are built
# without optimization, which takes a third of the time, unless
# RINGFS_RELEASE_OPT is a flag such as -O2.
set -euo pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
. "$top/tests/compat/releases.bash"

die() {
	echo "release.bash: $*" >&2
	exit 1
}

name=${1:-none}
[ "$name" != latest ] || name=$(latest_release)
if ! commit=$(release_commit "$name"); then
	grep -qxF "VERSION = $name" "$top/Makefile" || die "$name is not in $RELEASE_TABLE"
	commit=$(git -C "$top" rev-parse --short HEAD)
fi
releases=${RINGFS_RELEASES:-$top/build/releases}
dir=$releases/$name-$commit${RINGFS_RELEASE_OPT-}

# Tests that run side by side ask for the same release.
mkdir -p "$releases"
exec 9>"$dir.lock"
flock 9

if [ ! -d "$dir" ]; then
	git -C "$top" cat-file -e "$commit^{commit}" 2>/dev/null ||
		die "the history lacks $commit; run 'git fetch --unshallow'"
	rm -rf "$dir.new"
	mkdir "$dir.new"
	git -C "$top" archive "$commit" | tar -x -C "$dir.new"
	mv "$dir.new" "$dir"
fi
[ "${2-}" != --sources ] || { echo "$dir" && exit; }
if [ "${2-}" = --deb ]; then
	# From 1.7.0 on, a Debian revision follows the version.
	pattern="$dir/build/ringfs_$name*_$(dpkg --print-architecture).deb"
	compgen -G "$pattern" >/dev/null || env -u MAKEFLAGS -u MAKELEVEL make -s -C "$dir" deb >&2
	compgen -G "$pattern"
	exit
fi
if [ -e "$top/build/raft/raft.pc" ]; then
	export PKG_CONFIG_PATH=$top/build/raft LIBRARY_PATH=$top/build/raft CPATH=$top/build/raft
	# From 1.4.0 on, a release would download and build the same library.
	mkdir -p "$dir/build"
	[ -e "$dir/build/raft" ] || cp -r "$top/build/raft" "$dir/build/"
fi
# The caller's make must not pass its variables on, and a newer compiler's
# warnings are no errors in an old release.
build() { # TARGET...
	env -u MAKEFLAGS -u MAKELEVEL make -s -j"$(nproc)" -C "$dir" \
		CFLAGS="${RINGFS_RELEASE_OPT:--O0} -w" "$@" >&2 || die "$name cannot be built"
}

if [ "${2-}" = --tools ]; then
	mapfile -t tools < <(cd "$dir" && printf 'build/%s\n' tests/{tools,shim}/*.c |
		sed '/shim/s/c$/so/; s/\.c$//')
	build "${tools[@]}"
	echo "$dir" && exit
fi
if [ ! -x "$dir/build/ringfs" ] || (($# > 1)); then
	build all "${@:2}"
fi
echo "$dir/build/ringfs"
