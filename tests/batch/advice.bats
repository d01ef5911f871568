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

advises() { # OPTION TEXT
	run -64 ringfs map "$1" echo </dev/null
	[[ $output == *"$2"* ]] || fail "$1: $output"
}

@test "the advised output commands follow a running item, and print a finished one" {
	batch_node
	local option line
	start m map -Q Q -c 'echo begun {}; cat never' ::: in/a
	wait_for 30 ringfs show -Q Q in/a
	for option in --tty --line-buffer; do
		advises $option 'add -Q Q'
		line=$(advice 'and run: ringfs ')
		eval "start ${option##*-} ${line/ITEM/in/a}"
		wait_for 30 grep -x 'begun in/a' "${option##*-}.out"
	done
	echo ended >never
	for option in m tty buffer; do ends $option 0; done
	cmp m.out tty.out
	advises --results 'add -Q Q'
	line=$(advice 'and run: ')
	eval "${line/ITEM/in/a}" | cmp - m.out
}

@test "the advice for --onall runs a command on every node" {
	batch_node
	join_node b a
	advises --onall "run 'ringfs serve NAME -- CMD' on each"
	local id line
	line=$(advice 'and then: ')
	for id in a b; do RINGFS=$PWD/$id/mnt start "on_$id" serve NAME -- echo "here-$id"; done
	wait_for 30 eval "$line </dev/null | grep -c here- | grep -x 2"
	for id in a b; do
		kill "${PID[on_$id]}"
		ends "on_$id" 0
	done
}

@test "the options that map names in place of others have their effect" {
	batch_node
	advises -i 'write {} for the item, or -I TEXT'
	[ "$(ringfs map echo 'x{}' ::: a)$(ringfs map -I @ echo x@ ::: b)" = xaxb ]
	advises --verbose '--dry-run prints the commands'
	advises --dryrun 'write --dry-run'
	[ "$(ringfs map --dry-run touch ::: made)" = 'touch made' ]
	[ ! -e made ]
	advises --tagstring 'write --tag'
	[ "$(ringfs map --tag echo ::: a)" = $'a\ta' ]
	advises --col-sep 'write --colsep'
	advises --skip-first-line 'write --header, with --csv or --colsep'
	[ "$(ringfs map --header --csv echo '{2}' <<<$'x,y\n1,2')" = 2 ]
	[ "$(ringfs map --header --colsep : echo '{2}' <<<$'x:y\n1:2')" = 2 ]
	advises --halt-on-error 'write --halt'
	run -1 ringfs map -Q q -j1 --halt 1 -c 'echo {} >>ran; [ -e fixed ]' ::: a b
	ran 1
	advises --resume-failed 'write --retry-failed, with --resume=BATCH or -Q'
	touch fixed
	ringfs map -Q q --retry-failed -c 'echo {} >>ran; [ -e fixed ]' ::: a b
	ran 3
	advises --load 'with -j or --slots'
	ringfs map -j1 -c ': {}; mkdir lock && rmdir lock' ::: $(seq 20)
	advises --process-slot-var 'RINGFS_SLOT, from 1; or write --slots NAME=a,b'
	[ "$(ringfs map -j1 -c ': {}; echo $RINGFS_SLOT' ::: x)" = 1 ]
	[[ $(ringfs map --slots NAME=a,b -c ': {}; echo $NAME' ::: x) == [ab] ]]
}

@test "the other hints for options of xargs and GNU parallel hold" {
	batch_node
	advises --quote 'without -c no shell is involved'
	[ "$(ringfs map echo '$HOME;' ::: '*')" = '$HOME; *' ]
	advises --nice 'put nice in front of the command'
	(($(ringfs map nice sh -c nice ::: a) > $(nice)))
	advises --pipe 'split(1) the input into files, and map these'
	seq 4 | split -l 2 - part.
	[ "$(ringfs map -k cat ::: part.* | xargs)" = '1 2 3 4' ]
	advises --tmpdir 'set TMPDIR'
	mkdir other
	[[ $(TMPDIR=$PWD/other ringfs map -c ': {}; mktemp' ::: a) == "$PWD"/other/* ]]
	advises --group "use 'ringfs submit --group' and 'ringfs work'"
	ringfs submit -Q q --group g k
	ringfs show -Q q k | grep -x 'group g'
	advises --bar "'ringfs top' shows more"
	ringfs top | grep -w q
	advises --unknown 'write -- before the command'
	[ "$(ringfs map -- echo --unknown ::: a)" = '--unknown a' ]
}
