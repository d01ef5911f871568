#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs map on one node. tests/batch/batches.bats has it on several.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

ECHO='echo "$0" >>ran; echo "out $0"'

@test "with -k the results come in the order of the input, each of them whole" {
	batch_node
	# The first item ends last.
	run -0 --separate-stderr ringfs map -j3 -k -- sh -c '
		echo "$0 begins"; echo "$0 warns" >&2
		while [ $0 = 1 ] && ! [ -e a/mnt/queues/*/done/3 ]; do sleep 0.02; done
		echo "$0 ends"' <<<$'1\n2\n3'
	output_is < <(printf '%s begins\n%s ends\n' 1 1 2 2 3 3)
	[ "$stderr" = $'1 warns\n2 warns\n3 warns' ]
}

@test "replacement strings and --tag are those of GNU parallel" {
	batch_node
	run -0 ringfs map -k -- echo {} '{.}' '{/}' '{//}' 'x{/.}y' <<<$'a.d/b.tar.gz\nc\n/d.e'
	output_is <<-'EOT'
		a.d/b.tar.gz a.d/b.tar b.tar.gz a.d xb.tary
		c c c . xcy
		/d.e /d d.e / xdy
	EOT
	echo '{}' >list
	run -0 ringfs map -I % -a list -- echo % {} %%
	output_is <<<'{} {} {}{}'
	run -0 ringfs map -k --tag -- printf '1\n2%.0s' <<<$'a\nb c'
	output_is < <(printf '%s\t%s\n' a 1 a 2 'b c' 1 'b c' 2)
	run -127 ringfs map -- {} <<<true
}

@test "map handles empty input, blank lines, duplicate items and invalid items" {
	batch_node
	run -0 ringfs map -- echo </dev/null
	[ -z "$output" ]
	run -0 --separate-stderr ringfs map -k -- echo <<<$'a\r\n\n \nb\na'
	output_is <<<$'a\nb\na'
	[ -z "$stderr" ]
	run -64 --separate-stderr ringfs map -k -- echo < <(printf 'a\n%04097d\n%0100000d\nb' 1 2)
	output_is <<<$'a\nb'
	[[ $stderr == *'line 2: '*'longer than 4096 bytes'*'line 3: '* ]]
	run -64 ringfs map -- echo < <(printf 'a\0b\0')
	[[ $output == *'use -0' ]]
	run -64 ringfs map <<<a
	run -64 ringfs map --halt soon -- echo <<<a
}

@test "a CR inside a line, UTF-16 without a mark and trailing blanks are reported" {
	batch_node
	run -64 ringfs map -- sh -c "$ECHO" < <(printf 'a\rb\n')
	[[ $output == *'line 1: '*'carriage return'* ]]
	run -64 ringfs map -- sh -c "$ECHO" < <(printf 'a\0b\0\n\0')
	[[ $output == *'UTF-16 needs a byte order mark'* ]]
	ran 0
	run -0 --separate-stderr ringfs map -k -a - -- printf '[%s]' <<<$'a\nb \nc '
	[ "$output" = '[a][b ][c ]' ]
	[ "$stderr" = "ringfs: map: warning: input, line 2 begins or ends with a blank; items are taken as they are" ]
	run -71 ringfs map -Q typo -a missing -- echo
	[ ! -e "$M/queues/typo" ]
}

@test "an endless line is refused, and a newline after the last NUL is not an item" {
	batch_node
	run -64 --separate-stderr ringfs map -- echo < <(echo a && yes | tr -d '\n')
	[[ $output == a && $stderr == *'line 2: it has no end'* ]]
	run -0 ringfs map -0 -k -- printf '[%s]' < <(printf 'a\0\n\0b\0\n')
	[ "$output" = $'[a][\n][b]' ]
	run -0 ringfs map -0 -Q q -- printf '[%s]' < <(printf 'a\0\r\n')
	[ "$output" = '[a]' ]
	run -0 ringfs submit -Q q - < <(printf 'b\0\n')
	[ -z "$output" ]
	counts q waiting 1
}

@test "binary output, long output and no output are passed on exactly" {
	batch_node
	head -c 3000000 /dev/urandom >long
	printf '\0\377\n\0' >binary
	: >nothing
	printf '%s\n' long nothing binary ./long >list
	ringfs map -j4 -k -- cat <list | cmp - <(xargs cat <list)
}

@test "an item with output over the limit fails, and does not run again" {
	batch_node --output-mib 16
	printf '%s\n' "${FLOOD:-17M}" 4 >m.in
	start m map -k -- sh -c 'echo >>ran; yes | head -c "$0"'
	ends m 1
	[[ $(tail -n 3 m.out) == *$'bytes are missing]\ny\ny' ]]
	grep -q "^ringfs: map: '${FLOOD:-17M}': .* does not fit on a" m.err
	ran 2
}

@test "results come while the input is still open" {
	batch_node
	mkfifo m.in
	exec {feed}<>m.in
	start m map -- echo {feed}>&-
	echo first >&"$feed"
	wait_for 10 grep -qx first m.out
	echo second >&"$feed"
	exec {feed}>&-
	ends m 0
	[ "$(<m.out)" = $'first\nsecond' ]
}

@test "map | head -1 exits silently, and stops the commands" {
	batch_node
	seq 3 | ringfs map -j2 -k -Q q -- sh -c 'echo $0; [ $0 = 1 ] || read -r _ <>never' \
		2>err | head -1 >out
	[ "${PIPESTATUS[1]}" = 141 ]
	[ "$(cat out err)" = 1 ]
	counts q waiting 2
}

@test "after ^C, --resume continues the batch, and no attempt counts as failed" {
	batch_node
	seq 4 >m.in
	local line=(map -j1 -k -Q q -- sh -c '[ $0 != 3 -o -e go ] || { touch go; read -r _ <>never; }; '"$ECHO")
	start m "${line[@]}"
	wait_for 10 test -e go
	kill -INT "${PID[m]}"
	ends m 130
	[[ $(<m.err) == *'interrupted; to resume, repeat the command with --resume' ]]
	ringfs show -Q q 3 | grep -x 'attempts 0'
	run -0 --separate-stderr ringfs map --resume "${line[@]:1}" <m.in
	output_is < <(seq -f 'out %g' 4)
	ran 4
}

@test "unfinished items of an interrupted batch do not run when the input is different" {
	batch_node
	local line=(map -j1 -Q q -- sh -c "$ECHO"'; [ $0 = junk ] || read -r _ <>never')
	printf 'keep%s\n' 1 2 3 >m.in
	start m "${line[@]}"
	wait_for 10 ran 1
	kill -INT "${PID[m]}"
	ends m 130
	wait_for 10 counts q workers 0
	run -78 ringfs "${line[@]}" <<<junk
	[[ $output == *'their number is 3'*"cancel -Q 'q' -- keep"* ]]
	ran 1
	ringfs cancel --all -Q q
	run -0 ringfs "${line[@]}" <<<junk
	[ "$(<ran)" = $'keep1\njunk' ]
}

@test "a batch resumes as soon as its input, still open, contains all unfinished items" {
	batch_node
	ringfs submit -Q q 1 2
	mkfifo m.in
	exec {feed}<>m.in
	start m map -k -Q q --resume -- echo {feed}>&-
	printf '1\n2\n' >&"$feed"
	wait_for 10 grep -qx 2 m.out
	exec {feed}>&-
	ends m 0
}

@test "map explains a missing shell, missing workers, and an item that exceeds --timeout elsewhere" {
	batch_node
	run -127 ringfs map -- 'echo {} | wc' <<<a
	[[ $output == *'no shell'* ]]
	[ -z "$(ls "$M/queues")" ]
	echo a >m.in
	start m map -Q q --timeout 1ms
	wait_for 10 grep -q 'waiting for workers' m.err
	exec {held}<>"$M/queues/q/next"
	echo a >n.in
	start n map -Q q --resume --timeout 1ms -- true {held}>&-
	wait_for 20 grep -q 'longer than --timeout' n.err
	kill -TERM "${PID[m]}" "${PID[n]}"
	ends m 143
	ends n 143
	exec {held}>&-
}

@test "a suspended map does not delay another map, and prints all results when it continues" {
	batch_node
	local command='echo "$0" >>ran; until [ -e go ]; do sleep 0.05; done; echo "$0"'
	seq 6 | tee m.in >n.in
	set -m # it has a process group of its own, as in a terminal
	start m map -Q q -k -j 2 -- sh -c "$command"
	set +m
	wait_for 10 ran 2
	kill -TSTP -- "-${PID[m]}"
	: >go
	start n map -Q q --resume -k -- sh -c "$command"
	ends n 0
	kill -CONT -- "-${PID[m]}"
	ends m 0
	diff m.in m.out
	diff m.in n.out
	ran 6
}

@test "map takes no more items while only its top-level process is suspended" {
	batch_node
	has_no_worker() { (($(<"$M/queues/q/status/workers") == 0 && $(<"$M/queues/q/status/waiting") > 0)); }
	seq 1000 >m.in
	start m map -Q q -- sh -c 'echo "$0" >>ran; sleep 0.2'
	wait_for 10 test -s ran
	kill -STOP "${PID[m]}"
	wait_for 10 has_no_worker
	kill -CONT "${PID[m]}"
	wait_for 10 grep -qvx 0 "$M/queues/q/status/workers"
	kill -TERM "${PID[m]}"
	ends m 143
}

@test "map prints the output of a cancelled item, and output -f waits for its retry" {
	batch_node
	echo a >m.in
	start m map -Q q -- sh -c "$ECHO; echo >>ran; read -r _ <>never"
	wait_for 10 ran 2
	ringfs cancel -Q q a
	ends m 1
	[ "$(<m.out)" = 'out a' ]
	ringfs retry -Q q a
	start o output -f -Q q a
	ringfs once k -- true
	run -65 ringfs output k
	[[ $output == *"'ringfs once' keeps no output"* ]]
	run ! gone "${PID[o]}"
	ringfs work -Q q --once -- echo again
	ends o 0
	[ "$(<o.out)" = 'again a' ]
}

@test "map reports a nearly full disk, and runs no command until there is space" {
	need root
	small_state a 60m
	batch_node
	wait_for 10 says 'disk_reason less than 64 MiB .* on a'
	run -1 ringfs status --check
	[[ $output == *WARNING*disk_low*'no output is kept'* ]]
	echo a >m.in
	start m map -- sh -c "$ECHO"
	wait_for 10 grep -q 'nearly full' m.err
	ran 0
	resize_state a 300m
	ends m 0
	wait_for 10 ringfs status --check
	[ "$(<m.out)" = 'out a' ]
	(($(wc -l <m.err) == 1))
	ran 1
}

@test "each failure is reported with its cause, and --halt ends the batch" {
	batch_node
	run -1 --separate-stderr ringfs map -k --attempts 1 --timeout 2s -- sh -c \
		'echo $0; case $0 in 2) exit 3 ;; 3) read -r _ <>never ;; esac' < <(seq 4)
	output_is < <(seq 4)
	[[ $stderr == "ringfs: map: '2': "*"status 3"$'\n'"ringfs: map: '3': "*"out of time"* ]]
	run -1 ringfs map -Q q -j2 --attempts 1 --halt now,fail=1 -- sh -c \
		'[ $0 != 2 ] && read -r _ <>never' < <(seq 9)
	[[ $output == *"'2': "*halted* ]]
	counts q waiting 8
}

@test "an item runs again if the queue no longer has its result" {
	batch_node
	mkdir "$M/queues/q"
	ringfs queue q keep=0
	run -78 ringfs map -Q q -- echo <<<a
	ringfs queue q keep=1h
	ringfs map -Q q -k -- sh -c "$ECHO" <<<$'a\nb'
	rm "$M/queues/q/done/a"
	run -0 --separate-stderr ringfs map -Q q --resume -k -- sh -c "$ECHO" <<<$'a\nb'
	output_is <<<$'out a\nout b'
	ran 3
}

@test "map survives an upgrade and a crash of its daemon" {
	batch_node
	seq 3 >m.in
	start m map -j1 -k -- sh -c "$ECHO"'; [ $0 != 2 -o -e go ] || read -r _ <>never'
	wait_for 10 ran 2
	ringfs upgrade
	touch go
	crash_node a
	batch_node
	ends m 0
	[ "$(<m.out)" = "$(seq -f 'out %g' 3)" ]
}

@test "a terminal shows the progress, and how to look at failures" {
	need script
	batch_node
	seq 3 >list
	cat >job <<-'EOT'
		case $1 in
		2) exit 1 ;;
		3) until grep -q '1 of 3 done, 1 failed' screen; do sleep 0.05; done ;;
		esac
	EOT
	RINGFS_TEST=$BATS_TEST_TMPDIR run -1 script -qefc \
		"$RINGFS_BIN map -Q q --attempts 1 -a list -- sh job" screen </dev/null 3>&-
	[[ $output == *'[#############.......] 1 of 3 done, 1 failed'* ]]
	[[ $output == *'2 done, 1 failed'*'ringfs show -Q '*'--resume --retry-failed'* ]]
}

@test "map uses little memory for a large number of items" {
	batch_node
	local n=${ITEMS:-5000} peak
	seq -f 'some/folder/with/a/long/name/%.0f.tif' "$n" >m.in
	start m map -Q q
	wait_for $((10 + n / 2000)) counts q waiting "$n"
	peak=$(awk '/^VmHWM/ { print $2 }' "/proc/${PID[m]}/status")
	echo "# $n items: $peak KiB" >&3
	sanitized || ((peak < 16000 + n * 80 / 1024))
	ringfs cancel -Q q --all --timeout 1h
	ends m 1 $((30 + n / 2000))
	[ "$(grep -c "it was cancelled" m.err)" = "$n" ]
}

has_spooled() { # BYTES: a temporary file of ours has so many
	local pid
	for pid in $(ours); do
		find "/proc/$pid/fd" -lname "$TMPDIR/ringfs.* (deleted)" -exec stat -L -c %s {} +
	done | awk -v n="$1" '$1 >= n { has = 1 } END { exit !has }'
}

@test "map keeps fetching while its stdout is blocked, so no output is evicted and recomputed" {
	batch_node --output-mib 16
	# The items come in steps, so that the commands cannot outrun a slow fetch.
	for n in {10..60..10}; do
		seq $((n - 9)) "$n"
		wait_for 30 has_spooled $(((n - 4) * 500000))
		((n < 60)) || touch spooled
	done | ringfs map -j2 -Q q -- sh -c 'echo "$0" >>ran; head -c 500000 /dev/zero' |
		{ wait_for 50 test -e spooled && wc -c; } >out
	[ "${PIPESTATUS[*]} $(<out)" = '0 0 0 30000000' ]
	ran 60
}

@test "--joblog has the columns of GNU parallel" {
	need parallel
	batch_node
	printf '%s\n' '#!/bin/sh' 'echo "$1"; echo e >&2' \
		'case $1 in 3) exit 3 ;; kill) kill -KILL $$ ;; esac' >job
	chmod +x job
	printf '%s\n' a 3 kill 'b c' >list
	run -1 ringfs map -k --attempts 1 --joblog ours -a list ./job
	HOME=$PWD PARALLEL_SHELL=/bin/bash run -2 parallel -j1 --joblog theirs -a list ./job
	diff <(head -1 theirs) <(head -1 ours)
	# The parallel of Debian 12 gives a killed command the Exitval 0.
	diff <(cut -f1,5- theirs | sed 's/\t0\t9\t/\t137\t9\t/') <(cut -f1,5- ours)
	awk -F'\t' -v now="$EPOCHSECONDS" \
		'NR > 1 && ($2 != "a" || $3 < now - 60 || $3 > now + 1 || $4 <= 0 || $4 > 60) { exit 1 }' ours
	run -1 ringfs map -k --attempts 1 --joblog +ours -a list ./job
	diff <(sed -n 2,5p ours | cut -f1,5-) <(sed 1,5d ours | cut -f1,5-)
	run -71 ringfs map --joblog missing/log -a list ./job
}
