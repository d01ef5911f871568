#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The verbs in a queue, on one node: how they find it, submit, queue, queues,
# show and work.
# shellcheck disable=SC2016 # the commands' shells expand them
load ../../helper

HOLD='echo "$1" >>"$RAN"; read -r _ <>"$GO"'

local_setup() {
	need fuse
	M=$BATS_TEST_TMPDIR/a/mnt
	Q=$M/queues/q
	RAN=$BATS_TEST_TMPDIR/ran # a line per command that ran
	GO=$BATS_TEST_TMPDIR/go   # commands that wait read from it
	export RAN GO RINGFS=$M
	: >"$RAN"
	mkfifo "$GO"
	start_node a
	retry_on EPROTONOSUPPORT,EROFS mkdir "$Q"
}

work() { # ARG...: in the background; its pid is in $WORKER
	spawn "$RINGFS_BIN" work "$@" 2>>"$BATS_TEST_TMPDIR/log/work"
	WORKER=$!
}

ends() { # STATUS
	local status=0
	wait_for 15 gone "$WORKER"
	wait "$WORKER" || status=$?
	((status == $1)) || fail "the worker's status is $status, not $1"
}

stop_work() {
	kill "$WORKER"
	ends 0
}

ran() { # N
	(($(wc -l <"$RAN") == $1))
}

counts() { # NAME N
	(($(<"$Q/status/$1") == $2))
}

fact() { # KEY NAME
	ringfs show -Q q "$1" | sed -n "s/^$2 //p"
}

worker_process() { # the third of the supervisor's processes
	pgrep -P "$(pgrep -P "$WORKER")"
}

@test "the queue comes from -Q, else from RINGFS_QUEUE, else from the working directory" {
	cd "$Q/keys"
	ringfs submit here
	RINGFS_QUEUE='env' ringfs submit named
	RINGFS_QUEUE='env' ringfs submit --queue given told
	RINGFS_QUEUE='env' ringfs submit -Q '' top
	cd "$M"
	run -0 ls -d keys/* queues/*/keys/*
	output_is <<-'EOF'
		keys/top
		queues/env/keys/named
		queues/given/keys/told
		queues/q/keys/here
	EOF
	cd /
}

@test "subcommands that do not create queues report a missing queue" {
	local verb
	for verb in claim finish retry show route track; do
		run -1 ringfs "$verb" -Q nope k
		output_is <<<"ringfs: $verb: 'nope': there is no such queue"
	done
	run -1 ringfs queue nope
	run -64 ringfs submit -Q a/b k
	RINGFS_QUEUE=.x run -64 ringfs submit k
	run -64 ringfs work -Q nope --only 'a*' true
	[ "$(ls "$M/queues")" = q ]
}

@test "in a removed queue, a subcommand does not fall back to the top level" {
	cd "$Q"
	rmdir "$Q"
	run -1 ringfs submit k
	cd /
	[ -z "$(ls "$M/keys")$(ls "$M/queues")" ]
}

@test "claim, route, finish and retry work in a queue, and only an unambiguous option may be abbreviated" {
	ringfs claim -Q q k
	run -1 ringfs claim -Q q --qui k
	[ -z "$output" ]
	run -64 ringfs claim -Q q --q k
	[[ $output == *ambiguous* ]]
	run -1 ringfs claim --que q k
	[[ $output == *"(held by a)" ]]
	[ "$(ringfs route -Q q k)" = a ]
	ringfs finish -Q q --keep k
	[ -e "$Q/done/k" ]
	ringfs retry -Q q k
	counts waiting 1
	run -0 ringfs work --hel
	[[ $output == Usage:* ]]
}

@test "queue sets all of a policy or nothing, and queues lists the counts" {
	ringfs queue mail limit=10 backoff=30s..6h
	run -64 ringfs queue mail limit=3 rate=fast
	run -64 ringfs queue mail colour=red
	run -64 ringfs queue new limit
	run -0 ringfs queue mail
	[[ $output == "limit 10"$'\n'*$'\nbackoff 30s..6h\n'* ]]
	[ "$(ringfs queue --json mail | jq -r .limit)" = 10 ]
	ringfs submit -Q mail a b
	run -0 jq -r '.queues[] | "\(.name) \(.waiting)"' <(ringfs queues --json)
	[ "$(sort <<<"$output" | xargs)" = "mail 2 q 0" ]
	run -0 ringfs queues
	[[ $output == *$'\nmail '*' 2 '* ]]
}

@test "queue --remove refuses unfinished keys; --force stops them, and their dependents do not start" {
	ringfs submit -Q q runs waits
	ringfs submit -Q q --at +1h later
	ringfs submit -Q other --after q/runs heir
	work -Q q -- sh -c "$HOLD" work
	wait_for 10 ran 1
	run -1 ringfs queue q --remove
	ringfs queue q --remove --force
	[ ! -e "$Q" ]
	ends 69
	wait_for 10 test -e "$M/queues/other/parked/heir"
}

@test "a closed queue takes no keys, and starts none" {
	ringfs submit -Q q first
	ringfs queue q closed=1
	run -75 ringfs submit -Q q second
	[[ $output == *'(the queue is closed)' ]]
	run ! sh -c 'echo note >"$1"' - "$Q/submit/third"
	[ "$(ls "$Q/keys") $(ls "$Q/recover")" = 'first ' ]
	ringfs queue q closed=0
	ringfs submit -Q q second
	[ "$(ls "$Q/recover")" = $'first\nsecond' ]
}

@test "queue --remove --force closes the queue before a producer can fill it again" {
	seq 2000 | ringfs submit -Q q -
	work -Q q -- sh -c "$HOLD" work
	wait_for 10 ran 1
	spawn bash -c 'i=0; while echo "submit p$((++i))" >"$1/ctl"; do :; done' - "$Q" \
		2>"$BATS_TEST_TMPDIR/said"
	local producer=$!
	wait_for 10 test -e "$Q/keys/p10"
	ringfs queue q --remove --force
	[ ! -e "$Q" ]
	wait "$producer"
	grep 'Read-only file system' "$BATS_TEST_TMPDIR/said"
	ran 1
}

@test "work takes keys by priority, then in the order of submission, with their notes and items" {
	seq 300 | ringfs submit -Q q -
	ringfs submit -Q q --priority -1 last
	ringfs submit -Q q --priority 5 --note 'a note' -- -first
	echo '{"key": "a/b c", "priority": 4}' | ringfs submit -Q q --jsonl -
	run -0 ringfs work -Q q --once -- sh -c \
		'read -r note; echo "$1${note:+ $note $RINGFS_QUEUE}"' work
	{
		printf '%s\n' '-first a note q' 'a/b c'
		seq 300
		echo last
	} | output_is
	counts 'done' 303
}

@test "prefetched keys keep their order behind a slow command" {
	seq 200 | ringfs submit -Q q -
	run -0 ringfs work -Q q --once -- sh -c \
		'echo "$1"; [ $(($1 % 50)) != 0 ] || sleep 0.2' work
	seq 200 | output_is
}

@test "submit --jsonl gives each key its note and attributes" {
	ringfs submit -Q q --note plain --jsonl - <<-'EOF'
		{"key": "a", "note": "x\u0000y"}
		{"key": "b", "note": {"to": "me"}, "at": "2999-01-05T03:00Z"}

		{"key": "c", "after": ["a", "q/b"], "priority": -7, "at": null}
	EOF
	cmp "$Q/keys/a" <(printf 'x\0y')
	[ "$(<"$Q/keys/b") $(<"$Q/keys/c")" = '{"to": "me"} plain' ]
	[ "$(fact b state) $(fact c state) $(fact c priority)" = "delayed blocked -7" ]
}

@test "submit --jsonl accepts an integer priority in any notation, and dependencies on its new queue" {
	ringfs submit -Q new --jsonl - <<-'EOF'
		{"key": "a", "priority": 1.0}
		{"key": "b", "priority": -1e2, "after": ["new/", "new/a"]}
	EOF
	run -0 getfattr -n user.ring.priority --only-values --absolute-names "$M"/queues/new/keys/{a,b}
	[ "$output" = 1-100 ]
	[ "$(<"$M/queues/new/status/blocked")" = 1 ]
}

@test "submit --jsonl finds many dependencies, and the one that is missing" {
	seq -f 'd/%g' 600 >"$BATS_TEST_TMPDIR/items"
	cd "$BATS_TEST_TMPDIR"
	ringfs submit -Q q - <items
	ringfs finish -Q q --keep d/500
	jq -Rc '{key: "k\(input_line_number)", after: [., "q/\(.)"]}' items >lines
	run -64 ringfs submit -Q q --jsonl lines - <<<'{"key": "x", "after": "d/601"}'
	[[ $output == *"standard input, line 1: "*"'d/601'"* ]]
	counts blocked 0
	ringfs submit -Q q --jsonl lines
	counts blocked 599
}

@test "a queue beyond the limit is refused with a message that states the limit" {
	grep -qx 'queues 4096' "$M/status/limits"
	(cd "$M/queues" && seq 4095 | xargs mkdir)
	run ! ringfs submit -Q more k
	[[ $output == *"'more': No space left on device (there can be 4096 queues"* ]]
}

@test "submit --jsonl reads arrays, objects of several lines, and fields as converters write them" {
	local input
	cd "$BATS_TEST_TMPDIR"
	echo '[{"key": "a"}, {"key": "b", "priority": 5}] []' >array
	jq . array >pretty-array
	jq '.[]' array | sed 's/$/\r/' >objects
	echo '{"Key": "a", "at": "", "priority": ""}{"KEY": "b", "Priority": "5"}' >converted
	for input in array pretty-array objects converted; do
		ringfs submit -Q $input --priority 1 --jsonl $input
		[ "$(ringfs list -Q $input | xargs)" = 'b a' ]
		[ "$(getfattr --only-values -n user.ring.priority "$M/queues/$input/keys/a")" = 1 ]
	done
	local note=$'{\n\n  "n": [1.10, 12345678901234567890, "]}"]\n }'
	ringfs submit -Q q --jsonl - <<<$'[{"key": "k", "Note":\n'"$note"$'\n}]'
	cmp "$M/queues/q/keys/k" <(printf %s "$note")
}

@test "submit --jsonl limits the size of an object, and not that of an array" {
	cd "$BATS_TEST_TMPDIR"
	seq 40 | jq -sc --arg note "$(printf %60000s '')" 'map({key: ., $note})' >line
	jq . line >lines
	ringfs submit -Q line --jsonl line
	ringfs submit -Q lines --jsonl lines
	[ "$(cat "$M"/queues/{line,lines}/keys/* | wc -c)" = 4800000 ]
	run -64 ringfs submit -Q q --jsonl - < <(echo && echo '{"key": "a", "after": [' && yes '"b",')
	[[ $output == *'line 2: the object does not end within 1 MiB'* ]]
}

@test "submit --jsonl stores a non-string note verbatim" {
	local note i=0
	for note in '{"p":19.99, "n":12345678901234567890}' 1e999 -0.10 \
		'{"a": 1, "a": 2, "\u0000": "\ud800"}' \
		'[{"note": 1}, "\"},:\\", "\u00e9 12345"]'; do
		i=$((i + 1))
		ringfs submit -Q q --jsonl - <<-EOF
			{"key": "a$i", "note": $note , "priority": 123}
			{"after": [], "key": "note$i", "n\\u006fte":$note}
		EOF
		[ "$(<"$Q/keys/a$i") $(<"$Q/keys/note$i")" = "$note $note" ]
		[ "$(fact "a$i" priority)" = 123 ]
	done
	for note in 001 1. '[1 2]' '{"a": 1' '"\' ''; do
		run -64 ringfs submit -Q q --jsonl - <<<"{\"key\": \"b\", \"note\": $note}"
	done
}

@test "numbers as keys, times and rates are read as people write them" {
	ringfs submit -Q q --at '2999-12-27 9:00 UTC' --jsonl - <<-'EOF'
		{"key": 42}
		{"key": 43, "after": [42]}
	EOF
	[ "$(fact 42 state) $(fact 43 state)" = "delayed blocked" ]
	[[ $(fact 42 ready) == "$(date -d '2999-12-27 09:00 UTC' +%s)"* ]]
	ringfs queue q rate=100/min
	[[ $(ringfs queue q) == *100/m* ]]
}

@test "a second -Q is refused, unless it names the same queue" {
	run -64 ringfs submit -Q high -Q low k
	[[ $output == *"--queue is given twice, as 'high' and 'low'"* ]]
	[ "$(ls "$M/queues")" = q ]
	ringfs submit -Q low -Q low k
	[ "$(ringfs list -Q low)" = k ]
}

@test "a -Q that lacks its value is refused and makes no queue" {
	run -64 ringfs work --once -Q -- true
	[[ $output == *"--queue is missing"* ]]
	run -64 ringfs work -Q --once -- true
	run -64 ringfs submit -Q=mail k
	[ "$(ls "$M/queues")" = q ]
	mkdir "$M/queues/-x"
	ringfs submit -Q -x -Q -x k
}

@test "submit reports an invalid line or option, and creates nothing" {
	local line
	for line in '{"key": "b"' '[7]' '{}' '{"key": 1.5}' '{"key": ""}' \
		'{"key": "b", "at": 20261227}' '{"key": "b", "at": "2036-12-27-09:00"}' \
		'{"key": "b", "prio": 1}' '{"key": "b", "priority": 1001}' \
		'{"key": "b", "at": "soon"}' '{"key": "b", "after": [1]}' \
		'{"key": "b", "Key": "c"}' '{"key": "b", "priority": "high"}' \
		'{"key": "b", "after": ""}' '[{"key": "b"}' '[{"key": "b"},]' '[[{"key": "b"}]]' \
		'[{"key": "b"} {"key": "c"}]' '{"key": "b"},' $'{"key": "b", "note": ["\n"]}' \
		'{"key": "b", "key": "c"}' '{"key": "b", "priority": 1.5}' \
		'{"key": "b", "after": "nope"}' '{"key": "b", "after": ["a", "b"]}' \
		'{"key": "b", "after": "q/a"}' '{"key": "b", "after": "queue:/"}' \
		"{\"key\": \"b\", \"note\": \"$(printf %65537s '')\"}"; do
		run -64 ringfs submit -Q new --jsonl - <<<$'{"key": "a"}\n'"$line"
		[[ $output == "ringfs: submit: standard input, line 2: "* ]]
	done
	run -71 ringfs submit -Q new --jsonl "$BATS_TEST_TMPDIR/none"
	run -64 ringfs submit -Q new --at 2027-02-30 a
	run -64 ringfs submit -Q new --priority 1x a
	run -64 ringfs submit --priority 1 a
	[ "$(ls "$M/queues")$(ls "$M/keys")" = q ]
	run -1 ringfs submit -Q q --after typo a
	[[ $output == *"--after 'typo': there is no such key"* ]]
	ringfs submit top
	run -1 ringfs submit -Q q --after /top --after q/ --after r/ a
	[[ $output == *"--after 'r/': there is no such queue"* ]]
	run -64 ringfs submit -Q q --jsonl - <<<'{"key": "a", "after": ["/top", "q/", "r/"]}'
	[[ $output == *"line 1: "*"'r/': there is no such queue"* ]]
	counts delayed 0
}

@test "dependencies whose names are too long together are refused" {
	local after
	mapfile -t after < <(seq -f '--after=%0255g' 1024)
	run -64 timeout 60 "$RINGFS_BIN" submit -Q q "${after[@]}" k
	[[ $output == *"180 KiB"* ]]
	run -64 timeout 60 "$RINGFS_BIN" submit -Q q --jsonl - < <(
		seq -f '"%0255g"' 1024 | jq -sc '{key: "k", after: .}'
	)
	[[ $output == *"line 1: "*"180 KiB"* ]]
	# The longest that is allowed reaches the daemon.
	run -1 ringfs submit -Q q --note "$(printf %65536s '')" "${after[@]:0:689}" \
		"$(printf %04096d 0)"
	[[ $output == *"there is no such key"* ]]
}

@test "submit --jsonl does not hold a copy of --note for each line" {
	local kib=64000
	if sanitized; then kib=unlimited; fi
	run -1 sh -c 'ulimit -d "$0"; exec "$@"' $kib "$RINGFS_BIN" submit -Q q --after typo \
		--note "$(printf %65536s '')" --jsonl - < <(seq -f '{"key": "%g"}' 1200)
	[ "$(grep -c 'there is no such key' <<<"$output")" = 1200 ]
}

# Print 2,200 lines of 64 kB, with CRLF, and a blank line behind each.
large_lines() { # FORMAT, for the number and 64,000 blanks
	awk -v format="$1\r\n\r\n" -v blanks="$(printf %64000s '')" 'BEGIN {
		split(format, part, "%s")
		for (i = 1; i <= 2200; i++)
			printf "%s%d%s%s%s", part[1], i, part[2], blanks, part[3] }'
}

@test "submit --jsonl reads input larger than its buffer, and adds nothing if a line is invalid" {
	local kib=170000 noted='{"key": "k%s", "note": "%s"}'
	if sanitized; then kib=unlimited; fi
	export TMPDIR=$BATS_TEST_TMPDIR
	run -64 sh -c 'ulimit -d "$0"; exec "$@"' $kib "$RINGFS_BIN" submit -Q q --jsonl - \
		< <(large_lines "$noted" && echo '{"key": "x", "after": ["k1", "q/k2200", "k0"]}')
	[[ $output == *'line 4401: "after": '"'k0'"* ]]
	TMPDIR=/nowhere run -64 ringfs submit -Q q --jsonl - < <(large_lines "$noted" && echo '{')
	[[ $output == *'line 4401: '* ]]
	run -64 bash -c 'ulimit -f 1000; trap "" XFSZ; exec "$@"' - \
		"$RINGFS_BIN" submit -Q q --jsonl - \
		< <(large_lines "$noted" && echo '{"key": "x", "after": ["k1", "k2200", "k0"]}')
	[[ $output == *'line 4401: "after": '"'k0'"* ]]
	counts waiting 0
	large_lines '{"key": "k%s", "note": "é"%s}' | ringfs submit -Q q --jsonl -
	counts waiting 2200
	[ "$(<"$Q/keys/k2200")" = é ]
}

@test "submit --jsonl finds an escape or a bad byte anywhere in a long note" {
	local n bad
	for n in 1 63 64 150; do
		printf '{"key": %d, "note": "%0*d\\t%070d"}\n' $n $n 0 0 |
			ringfs submit -Q long --jsonl -
		[ "$(<"$M/queues/long/keys/$n")" = "$(printf '%0*d\t%070d' $n 0 0)" ]
		for bad in $'\t' $'\xff'; do
			run -64 ringfs submit -Q long --jsonl - \
				< <(printf '{"key": "bad", "note": "%0*d%s%070d"}\n' $n 0 "$bad" 0)
		done
	done
}

@test "submit --jsonl decodes a note that is a string, or refuses it" {
	local note
	ringfs submit -Q q --jsonl - <<-'EOF'
		{"key": "a", "note": "x\\"}
		{"key": "b", "note": "\"\u00e9\""}
		{"note": "", "key": "c"}
	EOF
	[ "$(<"$Q/keys/a")|$(<"$Q/keys/b")|$(<"$Q/keys/c")" = 'x\|"é"|' ]
	for note in $'"\xff"' $'"\xc3"' $'"a\tb"' '"a" "b"' '"a""' '"'; do
		run -64 ringfs submit -Q q --jsonl - <<<"{\"key\": \"d\", \"note\": $note}"
	done
}

@test "wait finds all of many stuck keys, and retry all of many parked ones" {
	ringfs submit -Q first one
	seq 9000 | ringfs submit -Q q --after first/one -
	run -1 ringfs work -Q first --once --attempts 1 -- false
	run -1 ringfs wait -Q q 1 4500 9000
	[ "$(grep -c "'first/one'" <<<"$output")" = 3 ]
	run -1 ringfs wait -Q q
	ringfs cancel -Q q --all
	ringfs list -Q q --state parked | ringfs retry -Q q -
	counts blocked 9000
}

@test "submit names each key that exists, and adds the others" {
	seq 2 2 1000 | ringfs submit -Q q --note old -
	run -1 ringfs submit -Q q --note new - < <(seq 1000)
	[ "$(grep -c 'File exists' <<<"$output")" = 500 ]
	[ "$(<"$Q/keys/999") $(<"$Q/keys/1000")" = "new old" ]
}

@test "show explains what a key is waiting for" {
	ringfs submit -Q q ready
	ringfs submit -Q q --at 2999-01-05T03:00Z later
	ringfs submit -Q q --after later blocked
	[[ $(fact later waits_for) == *2999-01-05T03:00:00Z* ]]
	[[ $(fact blocked waits_for) == *later* ]]
	[ "$(fact ready waits_for)" = "a worker, and the queue has none" ]
	exec 7>"$Q/submit/open"
	echo a >&7
	[[ $(fact open waits_for) == "its producer"* ]]
	exec 7>&-
	ringfs queue q paused=1
	[[ $(ringfs show -Q q --json ready | jq -r .waits_for) == *paused* ]]
}

@test "work --once says that it leaves the keys of a paused queue" {
	ringfs submit -Q q one two
	ringfs queue q paused=1
	run -0 ringfs work -Q q --once -- true
	[[ $output == *"is paused, so its keys were not run; their number is 2" ]]
}

@test "work --once waits for a back-off, but not for a scheduled key or a key of 'ringfs once'" {
	ringfs queue q attempts=3 backoff=200ms..200ms
	ringfs submit -Q q flaky bad
	ringfs submit -Q q --at +1h later
	echo 'once cron' >"$Q/ctl"
	run -1 ringfs work -Q q --once -- sh -c \
		'echo "$1" >>"$RAN"; echo oops >&2; [ "$1$RINGFS_ATTEMPTS" = flaky2 ] || exit 3' work
	ran 6
	[ -e "$Q/done/flaky" ]
	[[ $output == *"'bad': the command ended with status 3; parked"* ]]
	[ "$(fact bad error)" = "the command ended with status 3: oops" ]
}

@test "the queue's timeout stops a command, unless work has its own" {
	ringfs queue q timeout=100ms attempts=1
	ringfs submit -Q q k
	run -1 ringfs work -Q q --once -- sh -c 'sleep 60'
	[ "$(fact k error)" = "the command ran out of time" ]
	ringfs retry -Q q --all
	ringfs work -Q q --once --timeout 1m -- sh -c 'sleep 0.3'
}

@test "an idle pool counts as one worker per slot, and needs no inotify and no thread per key" {
	work -Q q -j 8 -- sh -c "$HOLD" work
	wait_for 10 counts workers 8
	ringfs submit -Q q a b
	wait_for 10 ran 2
	counts workers 8
	# The loop, the relay of messages, and the guard of the streams.
	[ "$(ps -o nlwp= -p "$(worker_process)")" -eq 3 ]
	run -0 ls -l "/proc/$(worker_process)/fd"
	[[ $output != *inotify* ]]
	kill "$WORKER"
	wait_for 10 counts workers 2
	printf '\n\n' >"$GO"
	ends 0
	counts 'done' 2
}

@test "a killed worker's key fails once, and keeps its place" {
	ringfs submit -Q q first second
	work -Q q -- sh -c "$HOLD" work
	wait_for 10 ran 1
	kill -KILL "$(worker_process)"
	ends 137
	wait_for 10 counts waiting 2
	run -0 ringfs work -Q q --once -- sh -c 'echo "$1 $RINGFS_ATTEMPTS"' work
	output_is <<<$'first 1\nsecond 0'
}

run_the_rest() { # N: returns whether so many commands have run in all
	ringfs work -Q q --once -- sh -c 'echo "$1" >>"$RAN"' work
	ran "$1"
}

@test "a worker that was suspended does not start the keys that it had prefetched" {
	seq 100 | ringfs submit -Q q -
	work -Q q -- sh -c 'echo "$1" >>"$RAN"; [ "$1" != 30 ] || kill -STOP "$PPID"' work
	wait_for 10 ran 30
	wait_for 20 run_the_rest 100
	kill -CONT "$(worker_process)"
	wait_for 10 counts 'done' 100
	stop_work
	diff <(sort -n "$RAN") <(seq 100)
}

@test "a key that kills its worker is parked, and its neighbour is not" {
	ringfs queue q attempts=2 backoff=10ms..10ms
	ringfs submit -Q q good bad
	local command='if [ "$1" = bad ]; then sleep 0.1; kill -KILL "$PPID"; fi
		[ "$RINGFS_ATTEMPTS" != 0 ] || sleep 60; sleep 0.3'
	run -137 ringfs work -Q q -j 2 --once -- sh -c "$command" work
	wait_for 10 counts running 0
	run -137 ringfs work -Q q -j 2 --once -- sh -c "$command" work
	wait_for 10 test -e "$Q/parked/bad"
	ringfs work -Q q --once -- true
	[ -e "$Q/done/good" ]
}

@test "a command that cannot be run any more fails no key" {
	local command=$BATS_TEST_TMPDIR/command
	printf '#!/bin/sh\nrm "$0"\n' >"$command"
	chmod +x "$command"
	ringfs submit -Q q first second
	run -1 ringfs work -Q q --once -- "$command"
	[[ $output == *"'second': cannot run"* ]]
	[ "$(fact second state) $(fact second attempts)" = "offered 0" ]
}

@test "on a terminal, work shows the progress of its queue" {
	need script
	ringfs submit -Q q a b c
	ringfs submit other
	run -0 script -qec "$RINGFS_BIN work -Q q --once true" /dev/null </dev/null
	[[ $output == *" of 3 done"* ]]
}

@test "a second signal gives keys back without a failure" {
	ringfs submit -Q q k
	work -Q q -- sh -c "$HOLD" work
	wait_for 10 ran 1
	kill -QUIT "$WORKER"
	ends 0
	counts waiting 1
	[ "$(fact k attempts)" = 0 ]
}

@test "a command is stopped when its key is finished from outside, or cancelled" {
	local dir queue
	for queue in q ''; do
		dir=$M${queue:+/queues/$queue}
		: >"$RAN"
		ringfs submit -Q "$queue" lost cancelled
		work -Q "$queue" -j 2 -- sh -c \
			'trap "echo stopped >>$RAN; exit 0" TERM; echo "$1" >>"$RAN"; sleep 60 & wait' work
		wait_for 10 ran 2
		ringfs finish -Q "$queue" --force lost
		wait_for 10 ran 3
		echo 'cancel cancelled' >"$dir/ctl"
		wait_for 10 test -e "$dir/parked/cancelled"
		ran 4
		stop_work
	done
}

@test "a command can postpone its key without a failure being counted" {
	ringfs submit -Q q k
	work -Q q -- sh -c \
		'setfattr -n user.ring.at -v +1h "$RINGFS_MOUNT/queues/q/owned/$1"; exit 1' work
	wait_for 10 counts delayed 1
	wait_for 10 grep -q "'k': postponed" "$BATS_TEST_TMPDIR/log/work"
	[ "$(fact k attempts)" = 0 ]
	stop_work
}

@test "when the daemon stops, so do the commands, without a failure" {
	ringfs submit -Q q k
	work -Q q -- sh -c "$HOLD" work
	wait_for 10 ran 1
	stop_node a
	ends 69
	start_node a
	wait_for 10 counts waiting 1
	[ "$(fact k attempts)" = 0 ]
}

@test "a command survives an upgrade, and a restart within the restart grace" {
	stop_node a
	start_node a --restart-grace 1m
	ringfs submit -Q q k
	work -Q q -j 2 -- sh -c "$HOLD" work
	wait_for 10 ran 1
	ringfs upgrade
	ringfs submit -Q q after-upgrade
	wait_for 10 ran 2
	crash_node a
	start_node a --restart-grace 1m
	wait_for 10 test -e "$Q/owned/k" -a -e "$Q/owned/after-upgrade"
	printf '\n\n' >"$GO"
	wait_for 10 counts 'done' 2
	ran 2
	stop_work
}

complete_line() { # WORD...
	bash -c '. "$0"; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1)) COMP_LINE=$*
		COMP_POINT=${#COMP_LINE}
		timeout() { "${@:4}"; } # a busy machine is no dead daemon
		_ringfs; echo "${COMPREPLY[*]}"' \
		"$ROOT/fs/cli/ringfs.bash-completion" "$RINGFS_BIN" "$@"
}

@test "completion knows queues, their keys and their policy" {
	ringfs submit -Q q inner
	ringfs submit outer
	[ "$(complete_line submit -Q '')" = q ]
	[ "$(complete_line queue '')" = q ]
	[ "$(complete_line queue q li)" = limit= ]
	[ "$(complete_line show -Q q '')" = inner ]
	[ "$(RINGFS_QUEUE=q complete_line show '')" = inner ]
	[ "$(cd "$Q/keys" && complete_line show '')" = inner ]
	[ "$(complete_line show '')" = outer ]
}

@test "queue does not silently misread a third dot or a missing name" {
	for pair in '1s...10m 1s..10m' '.1s..0.5s 100ms..500ms'; do
		ringfs queue q "backoff=${pair% *}"
		ringfs queue q | grep -Fx "backoff ${pair#* }"
	done
	run -64 ringfs queue q attempts=2 attempts=3
	run -0 ringfs queue q attempts=2 attempts=2
	run -64 ringfs queue attempts=25 backoff=1s
	[[ $output == *"'attempts=25' is a setting"* ]]
	mkdir "$M/queues/attempts=25"
	ringfs queue attempts=25 backoff=1s
	run -0 ringfs queue --remove attempts=25
	[ -z "$output" ]
	for name in attempts tenant=7; do
		run -0 ringfs queue $name backoff=1s
		[ -z "$output" ]
	done
}
