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

@test "a watcher survives a restart with the options that the README names for it" {
	need fuse inotifywait
	# shellcheck disable=SC2016 # Markdown
	mapfile -t options < <(tr '\n' ' ' <"$ROOT/README.md" |
		grep -oP '`inotifywait -m` script needs.*?\. ' | grep -oP '`\K--[a-z]+' |
		sed 's/--remind/&=1s/')
	one_node "${options[@]}"
	watch_dirs recover
	touch "$M/keys/order"
	kill_node a
	start_node a "${options[@]}"
	wait_for 20 has_seen 'recover/ CREATE order'
}
