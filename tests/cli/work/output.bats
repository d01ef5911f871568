#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The output of commands: kept by `ringfs work`, and read on any node.
# shellcheck disable=SC2016,SC2154 # the inner shells'; bats sets $stderr

load ../../helper
load ../../hosts
load ../../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

# The same test can run in a queue and at the top level. $D has the keys.
in_queue() { # [ARG...]: of the node
	one_node "$@"
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	export RINGFS_QUEUE=q
	D=$M/queues/q
	WORK=(work)
}

at_top() { # [ARG...]
	one_node "$@"
	D=$M
	WORK=(work --output --keep)
}

start_script() { # KEY SCRIPT [OPTION...]: the worker's pid is in $WORKER
	ringfs submit "$1"
	spawn "$RINGFS_BIN" "${WORK[@]}" "${@:3}" -- sh -c "$2" sh </dev/null
	WORKER=$!
}

run_script() { # KEY SCRIPT: until it has succeeded
	start_script "$1" "$2" >/dev/null 2>&1
	wait_for 60 test -e "$D/done/$1"
	kill "$WORKER"
	wait "$WORKER"
}

prints() { # TEXT ARG...
	[ "$(ringfs output "${@:2}" 2>/dev/null)" = "$1" ]
}

UNTIL_GO='until [ -e go ]; do sleep 0.05; done'

keeps_each_byte() {
	head -c 3000000 /dev/urandom >data
	start_script k 'cat data; printf "a\0b" >&2' >passed 2>said
	wait_for 20 test -e "$D/done/k"
	cmp data "$D/output/k"
	ringfs output k | cmp data
	ringfs output --stderr k | cmp <(printf 'a\0b')
	wait_for 10 cmp data passed
	wait_for 10 cmp said <(printf 'a\0b')
}

@test "in a queue, stdout and stderr are stored byte for byte, and forwarded" {
	in_queue
	keeps_each_byte
	ringfs once good -- echo unkept
	run -1 ringfs once bad -- false
	run -0 ls "$D/output"
	output_is <<<k
	tar -C "$D" -cf - output | tar -xOf - | cmp data
	tail -c 70000 "$D/output/k" | cmp <(tail -c 70000 data)
	run -0 dd if="$D/output/k" bs=1M skip=9 status=none
	[ -z "$output" ]
	cp "$D/output/k" copy
	cmp data copy
}

@test "at the top level, --output stores and forwards stdout and stderr" {
	at_top
	keeps_each_byte
}

@test "empty output counts as complete, and reading output that was not stored is an error" {
	at_top
	run_script quiet true
	run -0 cat "$M/output/quiet"
	[ -z "$output" ]
	WORK=(work --keep)
	run_script unkept 'echo lost'
	run -65 ringfs output unkept
	[[ $output == *"a has no output of attempt 1"* ]]
	run -1 cat "$M/output/unkept"
	[[ $output == *"No data available" ]]
	run -2 tar -C "$M" -cf archive output/unkept
}

@test "a key that has not run has no output, and nobody can write one" {
	in_queue
	ringfs submit k
	[ ! -e "$D/output/k" ]
	run -1 ringfs output k
	[[ $output == *"'k': it has not run yet" ]]
	run -1 ringfs output other
	[[ $output == *"there is no such key"* ]]
	run_script ran 'echo true'
	run ! bash -c 'echo false >"$1"' - "$D/output/ran"
	run ! rm -f "$D/output/ran"
	run -1 bash -c 'printf "\1nonsense" >>"$1"' - "$M/output/.ctl"
	prints true ran
}

@test "each attempt of an item has its output" {
	in_queue
	start_script 'an/item' '[ -e failed ] && exec echo good; touch failed
		echo bad; seq 2000 >&2; exit 3' >/dev/null 2>&1
	wait_for 20 prints good an/item
	prints bad --attempt 1 an/item
	prints "$(seq 2000)" --attempt 1 --stderr an/item
	run -1 ringfs output --attempt 3 an/item
	[[ $output == *"'an/item': its history has no attempt 3" ]]
}

tail_is_in_the_log() {
	start_script k 'seq 2000 >&2; exit 3' --attempts 1 >/dev/null 2>&1
	wait_for 20 test -e "$D/parked/k"
	[ "$(getfattr --only-values -n user.ring.stderr "$D/parked/k")" = \
		"$(seq 2000 | tail -c 2048)" ]
}

@test "the last 2 KiB of a failed attempt's stderr are in the log" {
	in_queue
	tail_is_in_the_log
}

@test "at the top level, the tail of a failed attempt's stderr is in the log even without --output" {
	at_top
	WORK=(work)
	tail_is_in_the_log
}

@test "output reads a running command, and -f can follow it from before its start" {
	in_queue
	ringfs submit k
	spawn "$RINGFS_BIN" output -f k >followed
	local follower=$!
	spawn "$RINGFS_BIN" work -- sh -c "echo one; $UNTIL_GO; echo two" >/dev/null
	wait_for 10 prints one k
	[ "$(cat "$D/output/k")" = one ]
	wait_for 10 grep -qx one followed
	spawn tail -f -s 0.1 --pid "$follower" "$D/output/k" >tailed
	local tail=$!
	wait_for 10 grep -qx one tailed
	touch go
	wait "$follower"
	[ "$(<followed)" = $'one\ntwo' ]
	wait "$tail"
	cmp followed tailed
}

# The kernel looks up keys/k, and then asks for its attribute. A bind mount keeps the result
# of that lookup, as if the job had ended in between.
@test "output -f prints the last attempt of a key that ends while its state is read" {
	need root unshare getfattr
	in_queue
	ringfs submit k
	mkdir looked-up
	: >looked-up/k
	spawn unshare --mount bash -ec '
		mount --bind "$0/keys/k" looked-up/k
		"$RINGFS_BIN" work --once -- sh -c "echo result" >/dev/null
		mount --rbind looked-up "$0/keys"
		getfattr --only-values -n user.ring.state "$0/keys/k" >state
		exec "$RINGFS_BIN" output -f k >followed' "$D"
	exits_with 0 $!
	[[ $(<state) == 'done' && $(<followed) == result ]]
}

@test "the middle of oversized output is dropped, and the gap is reported" {
	in_queue --output-mib 16
	run_script k 'echo first; head -c 300M /dev/zero; echo last'
	run -65 --separate-stderr bash -c '"$RINGFS_BIN" output k >got'
	[[ $stderr == *"printed 314572811 bytes, and a has dropped the middle"* ]]
	run -0 tr -d '\0' <got
	[[ ${output//$'\n'/,} =~ ^"first,,[ringfs: "([0-9]+)" bytes are missing],last"$ ]]
	(($(stat -c %s got) + BASH_REMATCH[1] == 314572811 + 30 + ${#BASH_REMATCH[1]}))
	(($(stat -c %s got) < 3000000))
	run -1 --separate-stderr bash -c 'cat "$1" >read' - "$D/output/k"
	[[ $stderr == *"File too large" ]]
	cmp got read
}

@test "over the node's limit the oldest output is dropped" {
	in_queue --output-mib 16
	seq 20 | ringfs submit -
	ringfs work --once -- sh -c 'head -c 1M /dev/zero' >/dev/null
	ringfs output 20 | cmp <(head -c 1M /dev/zero)
	run -65 ringfs output 1
	[[ $output == *"dropped as the oldest"* ]]
	grep -q 'the oldest output of commands is dropped' "$M/status/log"
}

is_small() {
	(($(cat a/state/output.db* | wc -c) < 100000))
}

@test "output is deleted when its key expires from done/" {
	in_queue --keep 3s
	run_script k 'head -c 2M /dev/zero'
	wait_for 20 test ! -e "$D/done/k"
	run -1 ringfs output k
	wait_for 20 is_small
}

@test "a reader that hangs does not delay a timeout" {
	in_queue
	mkfifo unread
	exec 7<>unread
	start_script k 'echo $$ >pid; exec yes' --timeout 0.5 --attempts 1 >unread 7>&-
	wait_for 20 test -e "$D/parked/k"
	gone "$(<pid)"
	[ "$(ringfs output k | uniq)" = y ]
	exec 7>&-
}

@test "the output of a killed worker does not count as complete" {
	in_queue --max-attempts 1
	start_script k 'echo begun; echo $PPID >pid; exec sleep 60' >/dev/null 2>&1
	wait_for 10 prints begun k
	wait_for 10 test -s pid
	kill -KILL "$(<pid)"
	wait_for 20 test -e "$D/parked/k"
	run -65 --separate-stderr ringfs output k
	[ "$output" = begun ]
	[[ $stderr == *"is incomplete"* ]]
}

@test "on a full disk the command succeeds, and its output is known to be lost" {
	need root
	mkdir -p a/state
	mount -t tmpfs -o size=50m,mode=700 none a/state
	in_queue
	run_script k 'head -c 20M /dev/zero'
	run -65 ringfs output k
	grep -q 'output of commands is lost: the disk is almost full' "$M/status/log"
	mount -o remount,size=200m a/state
	run_script l 'echo kept'
	prints kept l
	unmount_node a
	unmount_state a/state
}

outlasts_daemons() {
	run_script before 'echo kept'
	start_script k "echo one; $UNTIL_GO; echo two; touch said" >/dev/null
	wait_for 10 prints one k
	crash_node a
	touch go
	wait_for 10 test -e said
	start_node a --restart-grace 1m
	wait_for 20 test -e "$D/done/k"
	kill "$WORKER"
	wait "$WORKER"
	stop_node a
	start_node a
	run -0 ringfs output k
	output_is <<<$'one\ntwo'
	prints kept before
}

@test "in a queue, output survives daemon restarts, even while its command runs" {
	in_queue --restart-grace 1m
	outlasts_daemons
}

@test "at the top level, output survives daemon restarts, even while its command runs" {
	at_top --restart-grace 1m
	outlasts_daemons
}

@test "a command does not wait for ever for a daemon to take its output" {
	in_queue --restart-grace 5m
	start_script k "echo one; $UNTIL_GO; head -c 8M /dev/zero; touch said" >/dev/null
	wait_for 10 prints one k
	crash_node a
	touch go
	wait_for 30 test -e said
	start_node a --restart-grace 5m
	wait_for 20 test -e "$D/done/k"
	run -65 bash -c '"$RINGFS_BIN" output k >got'
	[[ $output == *"is incomplete"* ]]
	grep -aq 'bytes are missing' got
	kill "$WORKER"
	wait "$WORKER"
}

@test "an upgrade disturbs neither a command nor a reader" {
	in_queue
	seq 100000 >data
	start_script k "cat data; $UNTIL_GO; cat data" >/dev/null
	wait_for 10 cmp -s data "$D/output/k"
	exec 7<"$D/output/k"
	head -c 1000 <&7 >got
	retry_on EBUSY ringfs upgrade
	touch go
	wait_for 20 test -e "$D/done/k"
	cat <&7 >>got
	exec 7<&-
	cat data data | cmp got
}

@test "a user who may read the note may also read the output" {
	need root setpriv
	chmod a+x "$BATS_RUN_TMPDIR"
	in_queue --allow-other
	run_script k 'echo public'
	install "$RINGFS_BIN" ringfs
	run -0 setpriv --reuid 12345 --regid 12345 --clear-groups \
		sh -c 'cat "$1/output/k" && ./ringfs output k' sh "$D"
	output_is <<<$'public\npublic'
}

@test "other nodes can read output until the node that ran the command is gone" {
	need root
	cluster 3
	export RINGFS=$BATS_TEST_TMPDIR/n3/mnt RINGFS_QUEUE=q
	WORK=(work)
	head -c 1000000 /dev/urandom >data
	start_script k "cat data; $UNTIL_GO; echo end >&2" >/dev/null 2>&1
	RINGFS=$(mnt n1)
	wait_for 20 cmp -s data "$(mnt n2)/queues/q/output/k"
	spawn "$RINGFS_BIN" output -f --stderr k >followed
	local follower=$!
	touch go
	wait "$follower"
	[ "$(<followed)" = end ]
	wait_for 20 test -e "$RINGFS/queues/q/done/k"
	ringfs output k | cmp data
	crash_node n3
	run -75 ringfs output k
	[[ $output == *"the output of attempt 1 is on n3, which is down"* ]]
	run -1 cat "$RINGFS/queues/q/output/k"
	[[ $output == *"Host is down" ]]
	back 3
	wait_for 20 cmp -s data "$RINGFS/queues/q/output/k"
}
