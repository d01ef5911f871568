#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Recovery with inotifywait in a cluster. fs/work.bats tests recover.sh on one node.
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
	mkdir bin
	PATH=$PWD/bin:$PATH
	WORKERS=()
}

local_teardown() {
	local pid
	for pid in "${WORKERS[@]}"; do kill -KILL -- "-$pid" 2>/dev/null || true; done
}

start() { # COMMAND...
	spawn setsid "$@" 2>>log/workers
	WORKERS+=($!)
}

@test "recover.sh survives the death of each daemon in turn" {
	cluster 3
	# The script has a function of this name, which must not be called instead.
	printf '#!/bin/sh\ncat >>notes\n' | install /dev/stdin bin/run
	for k in 1 2 3; do start "$ROOT/man/examples/recover.sh" "n$k/mnt" run; done
	# In the last round, both remaining scripts have lost their daemon before.
	for k in 1 2 3; do
		claim_noted "n$k" "key-$k"
		crash_node "n$k"
		wait_for 20 grep -qx "note of key-$k" notes
		back "$k"
		wait_for 20 hides "n$k" keys "key-$k"
	done
}

# shellcheck disable=SC2016
@test "if the daemon dies, recover.sh's command gets its note and leaves the mount point empty" {
	one_node --restart-grace 10m # The script cannot retake a key, so none is reserved.
	offer k
	start "$ROOT/man/examples/recover.sh" "$M" \
		sh -c 'touch begun; until [ -e go ]; do sleep 0.1; done
			cat >>notes; echo late >"$RINGFS_NOTE"; touch ended'
	wait_for 10 test -e begun
	crash_node a
	touch go
	wait_for 10 test -e ended
	[ -z "$(ls -A "$M")" ]
	start_node a --restart-grace 10m
	wait_for 20 hides a keys k
	[ "$(grep -cx 'note of k' notes)" = 2 ]
}

@test "recover.sh takes no key for a command that cannot run, and no stray file" {
	one_node
	offer k
	touch order.sh
	run -69 "$ROOT/man/examples/recover.sh" "$M" ./order.sh
	shows a recover k
	mkdir -p plain/recover
	touch plain/recover/stray
	start "$ROOT/man/examples/recover.sh" plain touch ran
	wait_for 10 grep -q user.ring.path log/workers
	[ ! -e ran ]
}

@test "recover.sh passes the token, resets SIGINT, and records the exit status" {
	one_node --max-attempts 1
	touch "$M/keys/other" "$M/submit/k" "$M/submit/"$'x\nfinish other\ny'
	start "$ROOT/man/examples/recover.sh" "$M" sh -c '
		[ "$(getfattr --only-values -n user.ring.token "$RINGFS_NOTE")" = "$RINGFS_TOKEN" ] &&
			kill -INT $$'
	wait_for 10 test -e "$M/parked/k" -a -e "$M/parked/"$'x\nfinish other\ny'
	[ "$(getfattr --only-values -n user.ring.error "$M/parked/k")" = 'exit status 130' ]
	shows a owned other
}

@test "recover.sh counts no failure while its temporary directory is full" {
	need root unshare
	one_node --max-attempts 1
	mkdir small "$M/queues/q"
	"$RINGFS_BIN" queue -m "$M" q attempts=1
	for dir in "$M" "$M/queues/q"; do
		echo note >"$dir/submit/k"
		: >log/workers
		TMPDIR=$PWD/small start unshare -m sh -c '
			mount -t tmpfs -o size=4k none small && echo >small/filler && exec "$@"' \
			sh "$ROOT/man/examples/recover.sh" "$dir" sh -c 'cat >>ran'
		wait_for 10 awk '/No space/ { n++ } END { exit n < 2 }' log/workers
		rm "/proc/${WORKERS[-1]}/cwd/small/filler"
		wait_for 10 test ! -e "$dir/keys/k"
	done
	[ "$(<ran)" = $'note\nnote' ]
}

@test "recover.sh replaces a temporary directory that was removed" {
	one_node --max-attempts 1
	mkdir tmp
	echo note | tee "$M"/submit/k{1,2}
	TMPDIR=$PWD/tmp start "$ROOT/man/examples/recover.sh" "$M" sh -c 'rm -r tmp/* && cat >"$0"'
	wait_for 10 test -s k1 -a -s k2
	echo note >"$M/submit/k3"
	wait_for 10 test -s k3
}

@test "recover.sh refuses a read-only view of the mount" {
	need root unshare
	one_node
	run -69 unshare -m sh -c 'mount -i -o remount,bind,ro "$1" && timeout 20 "$0" "$1" true' \
		"$ROOT/man/examples/recover.sh" "$M"
	[[ $output == *'must be writable' ]]
}

read_only() { # ARG...: runs ringfs on a read-only view of $M
	unshare -m sh -c 'mount -i -o remount,bind,ro "$0" && RINGFS=$0 timeout -s KILL 20 "$@"' \
		"$M" "$RINGFS_BIN" "$@"
}

@test "work and once take no key through a read-only view" {
	need root unshare
	one_node
	touch "$M/submit/k"
	run -1 ringfs once -m "$M" failed -- false
	ringfs once -m "$M" finished -- true
	for args in work 'once new' 'once failed'; do
		run -75 read_only $args -- touch "$BATS_TEST_TMPDIR/ran"
		[[ $output == *'use a writable mount' ]]
	done
	[ ! -e "$BATS_TEST_TMPDIR/ran" ]
	read_only once finished -- false

	spawn "$RINGFS_BIN" once -m "$M" running -- sleep 600
	local holder=$!
	wait_for 10 test -e "$M/owned/running"
	run -1 read_only once --no-wait running -- false
	[ -z "$output" ]
	kill $holder
	wait $holder || true
}

is_alone() { # PROCESS_GROUP: none of its processes runs
	! pgrep -g "$1" -r D,R,S,T
}

# The second stop is that of a service manager, which signals all processes.
stops_and_resumes() { # SHELL...
	local target
	one_node --max-attempts 1
	mkdir "$M/queues/q" tmp
	export TMPDIR=$PWD/tmp
	for dir in "$M" "$M/queues/q"; do
		echo 0 >"$dir/submit/k"
		for target in '' -; do
			rm -f begun
			# shellcheck disable=SC2016
			start "$@" "$ROOT/man/examples/recover.sh" "$dir" sh -c \
				'echo $(($(cat) + 1)) >"$RINGFS_NOTE"; (touch begun; sleep 600; :); :'
			wait_for 10 test -e begun
			kill -TERM -- "$target$!"
			wait $!
			wait_for 10 is_alone $!
			[ -e "$dir/recover/k" ]
		done
		[ "$(<"$dir/recover/k")" = 2 ]
	done
	start "$@" "$ROOT/man/examples/recover.sh" "$M/queues/q" true
	retry_on EBUSY,ENOTEMPTY rmdir "$M/queues/q"
	wait_for 10 gone $!
	exits_with 69 $!
	[ -z "$(ls tmp)" ]
}

@test "dash: stopping recover.sh counts no failure and leaves nothing behind, and it exits with its queue" {
	need dash
	stops_and_resumes dash
}

@test "BusyBox: stopping recover.sh counts no failure and leaves nothing behind, and it exits with its queue" {
	need busybox
	mkdir applets
	busybox --install -s applets
	stops_and_resumes env PATH="$PWD/applets:$PATH" busybox sh
}

# Stop the process group while its inotifywait has a watch.
stop_watching() { # PROCESS_GROUP
	kill -STOP -- "-$1" || return
	is_watching "$1" || { kill -CONT -- "-$1" && false; }
}

@test "recover.sh finds a key whose event was lost in a queue overflow" {
	one_node
	start "$ROOT/man/examples/recover.sh" "$M" sh -c 'cat >>notes'
	wait_for 10 stop_watching "${WORKERS[0]}"
	seq -f 'filler-%.0f' "$(</proc/sys/fs/inotify/max_queued_events)" >fillers
	ringfs submit - <fillers
	wait_for 60 has_announced "$M"
	offer k
	ringfs finish - <fillers
	kill -CONT -- "-${WORKERS[0]}"
	wait_for 20 hides a keys k
	[ "$(<notes)" = 'note of k' ]
}

@test "the shell loop of 1.2.0 exits when its daemon is gone" {
	one_node
	ln -s /bin/true bin/work
	offer k
	start env -C "$M" sh "$BATS_TEST_DIRNAME/loop-1.2.0.sh"
	wait_for 10 shows a "done" k
	wait_for 10 is_watching $!
	crash_node a
	wait_for 10 gone "${WORKERS[0]}"
}

is_watching() { # PROCESS_GROUP
	has_watch "$(pgrep -g "$1" inotifywait)"
}

warns_of() { # NODE
	ringfs status -m "$(mnt n1)" | grep -x "worker_reason .*; they wait in recover/ on $1"
}

@test "the naive loop handles its own node's keys, and status names the node without a worker" {
	cluster 2
	ln -s /bin/true bin/ship
	cat >naive.sh <<-'EOT'
		inotifywait -q -m -e create --format %f recover | while IFS= read -r key; do
			mv "recover/$key" owned/ && ship "$key" && rm "owned/$key"
		done
	EOT
	insist bash -c 'echo patience 1s >n2/mnt/ctl'
	insist bash -c 'echo offer there >n2/mnt/ctl'
	start env -C n1/mnt sh "$PWD/naive.sh"
	wait_for 10 is_watching $!
	wait_for 20 warns_of n2
	insist bash -c 'echo offer here >n1/mnt/ctl'
	wait_for 10 hides n1 keys here
}
