#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Keys that wait beside idle workers: they start, or show and status say why not.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

RECOVER=$BATS_TEST_DIRNAME/../../man/examples/recover.sh

shown() { # LINE [OPTION]... KEY: a pattern for a line of `ringfs show`
	grep -qx "$1" < <("$RINGFS_BIN" show "${@:2}")
}

warns() { # TEXT [STATUS]
	local output status=0
	output=$("$RINGFS_BIN" status --check) || status=$?
	[[ $status == "${2-1}" && $output == *"$1"* ]]
}

fill_disk() { # ID
	resize_state "$1" "$(($(df -m --output=used "$1/state" | tail -1) + 12))m"
	wait_for 30 grep -qx 0 "$1/mnt/status/writable"
}

# Take the keys in one process, which then exits.
crash_with() { # DIR KEY...
	local key
	for key in "${@:2}"; do wait_for 10 test -e "$1/recover/$key"; done
	(for key in "${@:2}"; do
		exec {fd}<"$1/recover/$key"
		flock "$fd"
	done)
}

recover() { # NAME DIR COMMAND...
	declare -gA PID
	spawn sh "$RECOVER" "${@:2}" 2>"$1.err"
	PID[$1]=$!
}

stop_workers() {
	kill "${PID[@]}"
	wait "${PID[@]}" || true
}

quit_workers() {
	kill -QUIT "${PID[@]}"
	wait "${PID[@]}" || true
}

@test "a handover resets the failures of a running command, but not those of a dead worker" {
	batch_node --claims owner
	ringfs submit session died
	crash_with "$M" session died
	wait_for 10 test -e "$M/recover/died"
	spawn sh -c 'exec 9<"$0"; flock 9 && echo >>ran && read -r _ <>never' "$M/recover/died"
	worker=$!
	wait_for 10 ran 1
	start a work --handover -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 10 ran 2
	shown 'attempts 1' session
	join_node b a
	ringfs drain
	wait_for 10 test -e "$M/release/died"
	kill -KILL $worker
	for key in session died; do wait_for 10 shown 'holder b' $key; done
	shown 'attempts 0' session
	shown 'cause stopped' session
	shown 'attempts 1' died
	stop_workers
}

@test "show and status name the key whose last attempt holds up another" {
	batch_node --max-attempts 2
	ringfs queue q attempts=2 patience=none
	ringfs submit one two
	ringfs submit -Q q one two
	crash_with "$M" one two
	crash_with "$M/queues/q" one two
	start top work -j3 -- sh -c 'echo "$0" >top; read -r _ <>never'
	start q work -Q q -j3 -- sh -c 'echo "$0" >q; read -r _ <>never'
	wait_for 10 test -s top -a -s q
	declare -A other=([one]=two [two]=one)
	wait_for 10 shown "waits_for the end of '$(<top)', .*" "${other[$(<top)]}"
	wait_for 10 shown "waits_for the end of '$(<q)', .*" -Q q "${other[$(<q)]}"
	run ! shown 'waits_for .*' -Q q "$(<q)"
	echo patience none >"$M/ctl"
	ringfs status --check
	echo patience 1s >"$M/ctl"
	ringfs queue q patience=1s
	wait_for 10 warns "' cannot start: it waits for the end of '$(<top)' on a"
	wait_for 10 warns "' in q cannot start: it waits for the end of '$(<q)' on a"
	quit_workers
}

@test "with claims owner, status names a node without workers, although others are busy" {
	batch_node --claims owner
	echo patience 1s >"$M/ctl"
	ringfs submit busy
	shown 'waits_for a worker to take it from recover/ on a' busy
	start a work -j40 -- sh -c 'read -r _ <>never'
	join_node b a
	ringfs submit k{1..30}
	wait_for 10 warns 'cannot start: it waits for a worker on b'
	start b work -m b/mnt -- sh -c 'read -r _ <>never'
	wait_for 10 ringfs status --check # A backlog behind a busy worker is normal.
	quit_workers
}

@test "a failure after a refused checkpoint is not counted, for any kind of worker" {
	need root inotifywait
	small_state a 300m
	batch_node
	ringfs submit locked moved broken
	for queue in work script; do ringfs submit -Q $queue order plain; done
	ringfs queue work patience=1s
	fill_disk a

	run ! flock "$M/recover/locked" sh -c 'echo step >"$0"' "$M/owned/locked"
	mv "$M/recover/moved" "$M/owned/"
	run ! sh -c 'echo step >>"$0"' "$M/owned/moved"
	mv "$M/owned/moved" "$M/recover/"
	run ! flock "$M/recover/broken" false
	job='echo "$0" >>ran; [ "$0" = plain ] || echo step >"$RINGFS_NOTE"'
	start work work -Q work -- sh -c "$job"
	recover script "$M/queues/script" sh -c "$job"
	# shellcheck disable=SC2086
	for key in locked moved '-Q work order' '-Q script order'; do
		wait_for 10 shown 'waits_for a node with more disk space' $key
		shown 'attempts 0' $key
		shown 'cause no-space' $key
	done
	wait_for 10 shown 'attempts 1' broken
	wait_for 10 warns "'order' in work cannot start: it waits for a node with more disk space" 2
	wait_for 10 ran 4

	resize_state a 300m
	wait_for 30 test -e "$M/recover/locked" -a -e "$M/recover/moved"
	for queue in work script; do wait_for 10 test ! -e "$M/queues/$queue/keys/order"; done
	ran 6
	stop_workers
}

@test "a key whose checkpoint was refused goes to a node that has space" {
	need root inotifywait
	small_state b 300m
	three_nodes
	fill_disk b
	ringfs submit order
	ringfs submit -Q q order
	job='echo >>ran; echo step >"$RINGFS_NOTE"'
	start top work -m b/mnt -- sh -c "$job"
	start q work -m b/mnt -Q q -- sh -c "$job"
	wait_for 10 shown 'cause no-space' order
	wait_for 10 shown 'cause no-space' -Q q order
	wait_for 10 test -e a/mnt/recover/order -a -e c/mnt/recover/order
	wait_for 10 shown 'state offered' -m b/mnt order
	[ ! -e b/mnt/recover/order ]
	start c work -m c/mnt -- sh -c "$job"
	recover a "$M/queues/q" sh -c "$job"
	wait_for 10 test ! -e "$M/keys/order" -a ! -e "$M/queues/q/keys/order"
	ran 4
	stop_workers
}

@test "with --claims owner, keys whose checkpoints were refused wait for disk space on their ring owner" {
	need root
	small_state a 300m
	three_nodes --claims owner
	for id in b c; do echo weight 0 >$id/mnt/ctl; done
	ringfs submit k{1..80}
	wait_for 10 eval '(($(ls "$M/recover" | wc -l) == 80))'
	echo patience 1s >"$M/ctl"
	fill_disk a
	start a work -j4 -- sh -c 'echo >>ran; echo step >"$RINGFS_NOTE"'
	wait_for 30 ran 80
	wait_for 10 warns 'cannot start: it waits for disk space on its ring owner, a' 2
	wait_for 10 eval '(($(ringfs list --state waiting | wc -l) == 80))'
	[ -z "$(ls "$M/recover")" ]
	shown 'waits_for disk space on its ring owner, a' k1
	resize_state a 300m
	wait_for 30 eval '[ -z "$(ls "$M/keys")" ]'
	ran 160
	stop_workers
}

@test "an idle recover.sh counts as a worker of its queue on all nodes" {
	need inotifywait
	batch_node
	join_node b a
	ringfs queue q rate=1/h patience=1s
	recover b b/mnt/queues/q true
	wait_for 10 counts q workers 1
	ringfs submit -Q q first second
	wait_for 10 shown "waits_for its turn, at the queue's rate" -Q q second
	wait_for 10 eval '(($(<"$M/queues/q/status/oldest_s") > 2))'
	wait_for 10 ringfs status --check
	stop_workers
	wait_for 10 counts q workers 0
	wait_for 10 warns 'no worker in q'
}

@test "a ring owner that keeps crashing loses its keys, but not one that is restarted" {
	three_nodes --claims owner
	for _ in {1..6}; do
		stop_node c
		start_node c --restart-grace 20s
		wait_for 20 grep -qx 1 c/mnt/status/writable
	done
	run ! grep -x 'vnodes 0' c/mnt/peers/self
	stop_node c
	start_node c
	wait_for 20 grep -qx 1 c/mnt/status/writable
	ringfs submit s{1..40}
	wait_for 10 compgen -G 'c/mnt/recover/*'
	keys=(c/mnt/recover/*)
	key=${keys[0]##*/}
	for n in 1 2; do
		retry_on ENOENT,EROFS mv "c/mnt/recover/$key" c/mnt/owned/
		crash_node c
		wait_for 20 shown "attempts $n" "$key"
		start_node c
	done
	wait_for 20 grep -qx 1 c/mnt/status/writable
	grep -qx 'vnodes 0' c/mnt/peers/self
	grep -qx 'flapping c' < <(ringfs status)
	start a work -- true
	start b work -m b/mnt -- true
	ringfs wait --timeout 30s "$key"
	stop_workers
}

@test "a daemon that hangs and is then restarted costs a key one attempt" {
	three_nodes
	stop_node c
	start_node c --restart-grace 10s
	wait_for 20 grep -qx 1 c/mnt/status/writable
	ringfs submit -Q q job
	start c work -m c/mnt -Q q -- sh -c 'echo >>ran; read -r _ <>never'
	wait_for 10 ran 1
	kill -STOP "$(pid_of c)"
	wait_for 30 shown 'attempts 1' -Q q job
	crash_node c
	start_node c --restart-grace 10s
	wait_for 20 ran 2
	grep -q 'given back' c.err
	shown 'attempts 1' -Q q job
	quit_workers
}

@test "a command that fails while its daemon restarts costs its key an attempt" {
	batch_node --restart-grace 30s
	ringfs submit -Q q job
	mkfifo fail
	start a work -Q q -- sh -c 'echo >>ran; read -r _ <fail; exit 1'
	wait_for 10 ran 1
	crash_node a
	echo >fail
	start_node a --restart-grace 30s
	wait_for 20 ran 2
	shown 'attempts 1' -Q q job
	quit_workers
}
