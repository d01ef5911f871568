#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Each command that map advises is run as printed, and does what the message says.
# hosts/advice.bats has those of -S, up and down.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

# Print what follows START in the last line of $output that has it.
advice() { # START
	local line
	line=$(grep -F -e "$1" <<<"$output" | tail -n 1)
	[ -n "$line" ] || fail "no '$1' in: $output" || return
	echo "${line#*"$1"}"
}

# Run a command line where RINGFS names no ring, so that it needs its -m.
follow_elsewhere() { # LINE
	RINGFS=/nonexistent eval "$1"
}

# Give the advice for the arguments of map some input, and print the arguments of each
# command. The advice is a pipeline that follows START.
pipe_through() { # INPUT START ARG...
	run -64 ringfs map "${@:3}" </dev/null
	local line
	line=$(advice "$2")
	# shellcheck disable=SC2059 # the input is a format
	printf "$1" | eval "${line%%; to pass*} -k printf '[%s]'"
}

@test "the advice to drop a queue's other items spares those of the input" {
	batch_node
	ringfs submit -Q q -- 1 'in/a b' -x 2
	run -78 ringfs map -m "$M" -Q q --resume echo ::: 1 2
	follow_elsewhere "$(advice 'to drop them: ')"
	run -0 --separate-stderr ringfs map -k -Q q --resume echo ::: 1 2
	seq 2 | output_is
	counts q parked 2
}

@test "for many other items, the advice says whether it also drops those of the input" {
	batch_node
	seq 20 | ringfs submit -Q q -
	run -78 ringfs map -Q q --resume echo ::: 1
	[[ $output != *'to drop them'* ]]
	eval "$(advice 'to drop all unfinished items, even those of this input: ')"
	counts q parked 20
	seq 20 | ringfs retry -Q q -
	run -78 ringfs map -Q q echo ::: new
	eval "$(advice 'to drop them: ')"
	run -0 ringfs map -Q q echo ::: new
	counts q parked 20
}

@test "the advice to run a queue's other items runs them" {
	batch_node
	ringfs submit -Q q 1
	run -78 ringfs map -Q q echo ::: 2
	run -0 --separate-stderr ringfs map -k -Q q "$(advice 'add them to the input, and use ')" echo ::: 1 2
	seq 2 | output_is
}

@test "the advice to drop a batch that stays removes only that batch" {
	batch_node
	run -1 ringfs map false ::: other
	start m map -j1 -c 'echo >>ran; cat never' ::: 1 2
	wait_for 30 ran 1
	kill "${PID[m]}"
	ends m 143
	run -0 ringfs map -m "$M" "$(resume_option <m.err)" true ::: 2
	follow_elsewhere "$(advice 'to drop it: ')"
	[[ $(ls "$M/queues") == false-+([0-9a-f-]) ]]
}

@test "the advised worker, top and policy apply to the ring of -m" {
	batch_node
	ringfs queue q attempts=1 backoff=10ms
	start m map -m "$M" -Q q --retries 0 ::: a
	wait_for 30 grep 'waiting for workers' m.err
	output=$(<m.err)
	follow_elsewhere "$(advice 'attempts; try: ')"
	local line
	line=$(advice 'such as: ringfs ')
	RINGFS=/nonexistent eval "start w ${line/CMD/sh -c \'echo >>ran; [ \$(wc -l <ran) = 2 ] \&\& cat never\'}"
	wait_for 30 ran 2
	start n map -m "$M" -Q q --resume --timeout 1ms true ::: a
	wait_for 60 grep 'ringfs top' n.err
	output=$(<n.err)
	follow_elsewhere "$(advice 'where the items are: ')" | grep -w a
	echo >never
	ends m 0
	ends n 0
	kill "${PID[w]}"
	ends w 0
}

@test "on a terminal, the advised commands show why an item has failed" {
	need script
	batch_node
	run -1 script -qec "'$RINGFS_BIN' map -m '$M' -c 'echo torn >&2; false' ::: a" /dev/null </dev/null
	output=${output//$'\r'/}
	output=${output//ITEM/a}
	follow_elsewhere "$(advice 'to see why: ')" | grep -x 'state parked'
	[ "$(follow_elsewhere "$(advice 'their output: ')" 2>&1)" = torn ]
}

@test "the pipelines that replace options of xargs and GNU parallel give the same arguments" {
	batch_node
	printf '%s\n' a b >A
	printf '%s\n' 1 2 >B
	[ "$(pipe_through '1\n2\n3 3\n4\n' 'write: ' -N3 echo)" = '[1][2][3 3][4]' ]
	[ "$(pipe_through 'a b,c' 'NULs: ' -d, echo)" = '[a b][c]' ]
	[ "$(pipe_through 'a\nEND\nb\n' 'first: ' -E END echo)" = '[a]' ]
	[ "$(pipe_through ' a  b\t\n' 'first: ' --trim lr echo)" = '[a  b]' ]
	[ "$(pipe_through 'a\n' 'write: ' --shuf echo)" = '[a]' ]
	[ "$(pipe_through '' 'write: ' --link echo)" = '[a][1][b][2]' ]
	[ "$(pipe_through '' 'write: ' echo ::: a :::+ b)" = '[a][1][b][2]' ]
	[ "$(pipe_through 'a\nb\n' 'the items: ' echo '{#}')" = '[1][a][2][b]' ]
	run -64 ringfs map -a A -a B echo
	local line
	line=$(advice 'all files: ')
	[ "$(eval "${line%%;*} -k printf %s")" = ab12 ]
	[ "$(eval "ringfs map -k printf %s%s $(advice 'combinations: ')")" = a1a2b1b2 ]
}

@test "the scripts and queues that replace options of GNU parallel work" {
	batch_node
	local line
	run -64 ringfs map --results out echo
	line=$(advice 'write ')
	line=${line%%,*}
	eval "ringfs map ${line/CMD/echo} ::: in/a"
	[ "$(<a.out)" = in/a ]
	run -64 ringfs map --plus echo
	line=$(advice 'shell: ')
	[ "$(eval "ringfs map ${line/CMD/echo} ::: a.tar.gz")" = a ]
	run -127 ringfs map 'gzip <{} | wc -c' ::: a.out
	[ "$(eval "ringfs map $(advice 'write: ') ::: a.out")" = "$(gzip <a.out | wc -c)" ]
	run -64 ringfs map --delay 1 echo
	line=$(advice 'a rate: ')
	eval "${line%%,*}"
	[ "$(eval "ringfs ${line#*, and } echo ::: a")" = a ]
	ringfs queue Q | grep 'rate.2/s'
	run -64 ringfs map --sem echo
	line=$(advice 'write: ')
	line=${line%%,*}
	[ "$(cd "$M" && eval "${line/CMD/echo ok}")" = ok ]
}
