#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The tests of the manual's examples and of the golden files fail when the program
# differs from them.

load ../../helper
load guards

@test "an example in the manual that prints something else fails" {
	need fuse
	small_tree man tests/helper.bash tests/fs/man.bats tests/lib/transcript.bash
	played=(without_bats bats -f '^ringfs-mount\(8\)$' tests/fs/man.bats)
	run -0 "${played[@]}"
	says 'ok 1'
	printf '\n```console\n$ ringfs version\nringfs 0.0\n```\n' >>man/ringfs-mount.8.md
	run -1 "${played[@]}"
	says '-ringfs 0.0'
}

@test "a message that differs from its golden bytes fails, and so does a missing one" {
	small_tree tests/golden/packets
	program=${RINGFS_BIN%/*}/tests/unit/node/message_test
	run -0 "$program"
	sed -i 's/^join .*/&00/' tests/golden/packets
	run ! "$program"
	says 'join is not what'
	sed -i '/^join /d' tests/golden/packets
	run ! "$program"
	says 'join is not what'
}

@test "a golden state that has lost a key fails" {
	need fuse
	small_tree tests/golden/state-1.tgz tests/helper.bash tests/fs/mount.bats
	opened=(without_bats bats -f 'state of release 1 is read' tests/fs/mount.bats)
	run -0 "${opened[@]}"
	says 'ok 1'
	mkdir -p ../a/state
	tar -xzf tests/golden/state-1.tgz --strip-components=1 -C ../a/state
	start_node a --name n1 --insecure
	rm ../a/mnt/keys/claimed
	stop_node a
	tar -czf tests/golden/state-1.tgz -C ../a state
	run -1 "${opened[@]}"
	says '-recover/claimed:two of three packed'
}
