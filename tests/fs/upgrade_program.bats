# SPDX-License-Identifier: MIT
# Which program `ringfs upgrade` starts.
load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	install -D "$RINGFS_BIN" v1/ringfs
	install -D "$RINGFS_BIN" v2/ringfs
	ln -s v1 current
}

upgrades_to() { # FILE
	run -0 ringfs upgrade
	[ -z "$output" ]
	[ "/proc/$(pid_of a)/exe" -ef "$1" ]
}

@test "an upgrade starts the installed program, not the old one under its new name" {
	RINGFS_BIN=$PWD/v1/ringfs one_node
	mv v1/ringfs v1/ringfs.old
	run -1 ringfs upgrade
	mv v2/ringfs v1/
	upgrades_to v1/ringfs
}

@test "each upgrade follows a symbolic link in a relative path, as long as it exists" {
	RINGFS_BIN=current/ringfs one_node
	ln -sfn v2 current
	upgrades_to v2/ringfs
	ln -sfn v1 current
	upgrades_to v1/ringfs
	rm current
	upgrades_to v1/ringfs
}

@test "a symbolic link that was missing during upgrades is followed again when it is back" {
	RINGFS_BIN=current/ringfs one_node
	rm current
	upgrades_to v1/ringfs
	upgrades_to v1/ringfs
	ln -s v2 current
	upgrades_to v2/ringfs
	rm current
	upgrades_to v2/ringfs
}

@test "an upgrade is refused while a link's new target lacks the program" {
	local target
	RINGFS_BIN=current/ringfs one_node
	mkdir empty
	for target in empty absent; do
		ln -sfn "$target" current
		run -1 ringfs upgrade
		[[ $output == *"$PWD/current/ringfs"* ]]
		touch "$M/keys/$target"
	done
	ln -sfn v2 current
	upgrades_to v2/ringfs
}

@test "an upgrade uses the former target of a link that was removed from a linked directory" {
	ln -s ../v2/ringfs v1/link
	RINGFS_BIN=current/link one_node
	rm v1/link
	upgrades_to v2/ringfs
}

@test "an upgrade does not need a link that was only the working directory" {
	cd current
	RINGFS_BIN=../v2/ringfs one_node
	cd ..
	rm -r v1
	upgrades_to v2/ringfs
}

@test "a link is still followed after an upgrade through a wrapper script" {
	RINGFS_BIN=current/ringfs one_node
	install -D /dev/stdin wrapped/ringfs <<-EOF
		#!/bin/sh
		exec "$PWD/v2/ringfs" "\$@"
	EOF
	ln -sfn wrapped current
	upgrades_to v2/ringfs
	ln -sfn v1 current
	upgrades_to v1/ringfs
}

@test "upgrade warns if the daemon then has another version" {
	local version
	RINGFS_BIN=$PWD/v1/ringfs one_node
	version=$(<"$M/status/version")
	sed -i "s/${version//./\\.}\x00/9${version:1}\x00/g" v1/ringfs
	run -0 ringfs upgrade
	[[ $output == *"runs version 9${version:1}, but this command is version $version;"* ]]
}
