#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Outputs that are short enough to be in the log.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

# The item is OUT-ERR: so many bytes go to each stream.
PRINT='echo "$0" >>ran; head -c ${0%-*} data; head -c ${0#*-} data >&2'

has_output() { # ITEM [ARG...]: both streams, as PRINT has made them
	ringfs output -Q q "${@:2}" "$1" | cmp - <(head -c "${1%-*}" data)
	ringfs output -Q q --stderr "${@:2}" "$1" | cmp - <(head -c "${1#*-}" data)
}

@test "a short output outlives its node, so map repeats only the long ones" {
	head -c 1000 /dev/urandom >data
	printf '%s\n' 0-0 0-9 512-0 500-12 500-13 513-0 >list
	three_nodes
	ringfs map -m c/mnt -Q q -k -a list -- sh -c "$PRINT" >first 2>/dev/null
	crash_node c
	sync a/mnt/status
	export RINGFS=$PWD/a/mnt
	local item
	for item in 0-0 0-9 512-0 500-12; do has_output $item; done
	cmp a/mnt/queues/q/output/500-13 <(head -c 500 data)
	cmp <(tail -c +499 b/mnt/queues/q/output/512-0) <(head -c 512 data | tail -c 14)
	run -75 ringfs output -Q q --stderr 500-13
	run -75 ringfs output -Q q 513-0
	ringfs map -Q q --resume -k -a list -- sh -c "$PRINT" >second 2>err
	grep -a 'of 1 of the items, .* standard error is lost' err
	cmp first second
	[ "$(sed 1,6d ran)" = 513-0 ]
}

@test "a short output is in the store and in a backup, and a retry drops it" {
	head -c 1000 /dev/urandom >data
	batch_node
	printf '%s\n' 0-0 300-7 | ringfs map -Q q -- sh -c "$PRINT" &>/dev/null
	ringfs submit k
	ringfs work --once --keep --output -- echo top
	ringfs backup copy
	stop_node a
	rm -f a/state/output.db*
	batch_node
	has_output 0-0
	has_output 300-7
	stop_node a
	rm -r a/state
	batch_node --restore "$PWD/copy"
	has_output 0-0
	has_output 300-7
	[ "$(<"$M/output/k")" = 'top k' ]
	ringfs retry -Q q 0-0 300-7
	ringfs work -Q q --once -- sh -c 'seq 1000' >/dev/null
	cmp "$M/queues/q/output/0-0" <(seq 1000)
	cmp "$M/queues/q/output/300-7" <(seq 1000)
}
