# SPDX-License-Identifier: MIT
# Runs the transcripts of README.md, on a host of their own because the ports are fixed.
# shellcheck shell=bash disable=SC2016,SC2034

# Run a command as in a terminal: ls prints columns, and inotifywait is ready before
# the next command has been typed.
type_in() { # COMMAND
	eval "${1/#ls /ls -C -T0 }" 3>&-
	[[ $1 != inotifywait* ]] || wait_for 10 has_watch $!
}

play_readme() { # [FOLDER with another README.md]
	need fuse inotifywait getfattr
	local MAN=${1:-$ROOT} RUN_EXAMPLE=type_in
	hosts 1
	cd "$BATS_TEST_TMPDIR" || return
	mkdir build
	ln -s "$ROOT/man" man
	cat >build/ringfs <<-EOT
		#!/bin/sh
		exec nsenter --net=/run/netns/$(host_ns 1) "$RINGFS_BIN" "\$@"
	EOT
	chmod +x build/ringfs
	unset -f ringfs
	RINGFS_TEST=$BATS_TEST_TMPDIR TMPDIR=$BATS_TEST_TMPDIR play README
	wait_for 20 eval '[ -z "$(mounts)$(ours | grep -vx "$WIRE")" ]'
}
