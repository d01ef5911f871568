#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Runs the transcripts of README.md, and follows its advice.
load ../helper
load ../hosts
load ../lib/persistent
load ../lib/transcript
load ../lib/readme

@test "the transcripts of the README run as printed" {
	play_readme
}

@test "a watcher survives a restart on a mount without options" {
	need fuse inotifywait
	one_node
	watch_dirs recover
	touch "$M/keys/order"
	kill_node a
	start_node a
	wait_for 20 has_seen 'recover/ CREATE order'
}
