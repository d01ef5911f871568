#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A note is a checkpoint: if a new one is refused, the old one stays.
load ../helper

local_setup() {
	need fuse
	one_node
	cd "$BATS_TEST_TMPDIR" || return
	head -c 65537 /dev/urandom >big
	echo checkpoint >"$M/owned/k"
}

local_teardown() {
	cd /
}

is_refused() { # MESSAGE COMMAND: and the checkpoint is still there
	run ! bash -c "$2" - "$M/owned/k"
	[[ $output == *"$1"* ]] || fail "$2: $output"
	[ "$(<"$M/keys/k")" = checkpoint ] || fail "$2 has damaged the note"
}

# shellcheck disable=SC2016 # for the inner shell
@test "the old note is kept if the new one is too long, however it is written" {
	is_refused 'too large' 'cp big "$1"'
	is_refused 'too large' 'cat big >"$1"'
	is_refused 'too large' 'dd if=big of="$1" bs=4096'
	is_refused 'too large' '{ echo head; cat big; echo tail; } >"$1"'
	is_refused 'too large' 'truncate -s 70000 big && cp --sparse=always big "$1"'
	is_refused 'too large' 'perl -e "open F, q(+<), shift; truncate F, 0;
		syswrite F, q(x) x 65537 or die \$!" "$1"'
	stop_node a
	start_node a
	[ "$(<"$M/keys/k")" = checkpoint ]
}

# shellcheck disable=SC2016
@test "the old note is kept if the new one exceeds the memory limit" {
	echo memory 1 >"$M/ctl"
	for i in {1..20}; do head -c 65536 big >"$M/owned/fill-$i" || break; done
	is_refused 'No space' 'head -c 65536 big >"$1"'
	is_refused 'No space' 'dd if=big of="$1" bs=4096 count=16'
}

@test "a claim whose note is too long keeps no part of it, unless it appends" {
	for dir in keys owned; do
		run ! dd if=big of="$M/$dir/$dir" bs=4096
		[ "$(wc -c <"$M/keys/$dir")" = 0 ]
	done
	run ! dd if=big of="$M/keys/log" bs=4096 oflag=append conv=notrunc
	[ "$(wc -c <"$M/keys/log")" = 65536 ]
}

@test "a rejected write does not undo synced or appended data, or a write through another open file" {
	run ! perl -MIO::Handle -e 'open F, ">", shift; syswrite F, "synced";
		F->sync; syswrite F, "x" x 65537 or die $!' "$M/owned/k"
	[ "$(<"$M/keys/k")" = synced ]
	{ printf +; cat big || true; } >>"$M/owned/k"
	[ "$(<"$M/keys/k")" = synced+ ]
	{ echo newer >"$M/owned/k"; cat big || true; } >"$M/owned/k"
	[ "$(<"$M/keys/k")" = newer ]
}
