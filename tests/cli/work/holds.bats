#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The descriptor that a command of `work` inherits holds only that command's attempt.
# shellcheck disable=SC2016 # commands are for other shells
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands
load ../../lib/take
load ../../lib/session

processes_of_work() { # PID: print it, and its descendants that are not commands
	local child
	[ "/proc/$1/exe" -ef "$RINGFS_BIN" ] || return 0
	echo "$1"
	for child in $(pgrep -P "$1"); do processes_of_work "$child"; done
}

kill_all_of_work() {
	local pids
	mapfile -t pids < <(processes_of_work "${WORKERS[0]}")
	kill -STOP "${pids[@]}"
	kill -KILL "${pids[@]}"
	wait "${WORKERS[0]}" || true
}

# For a command: print the numbers of its shell's descriptors in the mount. The shell closes
# a pipe while $(...) runs, and find(1) would report that descriptor as an error.
mount_fds() {
	local link
	for link in /proc/$$/fd/*; do
		[[ $(readlink "$link") != "$RINGFS"/* ]] || echo "${link##*/}"
	done
}
export -f mount_fds

@test "a command inherits one descriptor of the mount, and cannot write to it" {
	one_node
	make_roots
	local queue
	for queue in '' q; do
		ringfs submit ${queue:+-Q "$queue"} a b c
		run -0 ringfs work ${queue:+-Q "$queue"} --once -j 3 -- bash -c '
			for fd in $(mount_fds); do
				echo rest 2>/dev/null >&"$fd" && echo writable || echo read-only
			done'
		printf '%s\n' read-only read-only read-only | output_is
	done
}

# The commands of "finished" and "survivor" leave a child behind.
child_holds_only_its_key() { # ROOT [ARG...]
	need getfattr
	submit "$1" finished survivor killed
	start_work a "${@:2}" -j 3 -- sh -c '
		[ "$1" = killed ] && echo >>"$RAN" || { sh -c "$0" "$1" >/dev/null 2>&1 & }
		[ "$1" = finished ] || exec sleep 600' "$HOLD"
	wait_for 20 ran 3
	wait_for 20 test ! -e "$1/keys/finished"
	ringfs upgrade
	kill_all_of_work
	wait_for 20 has_failures "$1" killed 1
	ringfs upgrade
	sync "$1"
	[ -e "$1/owned/survivor" ]
	[ "$1" != "$M" ] || run -1 flock -n 0 <"$1/owned/survivor"
	end_commands survivor
	wait_for 20 has_failures "$1" survivor 1
	end_commands finished
	wait_for 10 gone "$(sed -n 's/^finished //p' "$RAN")"
}

# bats test_tags=kernels
@test "after work is killed, a surviving child holds only its own key, also across upgrades" {
	one_node
	make_roots
	child_holds_only_its_key "$M"
}

@test "in a queue, too, a surviving child holds only its own key" {
	one_node
	make_roots
	child_holds_only_its_key "$M/queues/q" -Q q
}

# The short commands make work prefetch keys, and open holds for them in advance.
@test "among short commands, each surviving child holds its own key" {
	need getfattr
	one_node
	make_roots
	local q=$M/queues/q key
	ringfs submit -Q q {1..40} s1 {41..47} killed s2 {48..100}
	start_work a -Q q -j 6 -- sh -c 'case $1 in
		s?) sh -c "$0" "$1" >/dev/null 2>&1 & exec sleep 600 ;;
		killed) echo >>"$RAN"; exec sleep 600 ;;
		esac' "$HOLD"
	wait_for 20 ran 3
	ringfs wait -Q q {1..100}
	kill_all_of_work
	wait_for 20 has_failures "$q" killed 1
	for key in s1 s2; do
		sync "$q"
		[ -e "$q/owned/$key" ]
		end_commands $key
		wait_for 20 has_failures "$q" $key 1
	done
}

@test "a command that closes its descriptor keeps its key" {
	one_node
	make_roots
	ringfs submit k
	ringfs work --once -- bash -ec '
		fd=$(mount_fds)
		exec {fd}<&-
		sync "$RINGFS"
		echo saved >"$RINGFS_NOTE"'
	has_no_keys "$M"
}

@test "the daemon stops cleanly while a command's inherited descriptor holds a key" {
	need getfattr
	one_node
	make_roots
	ringfs submit k
	start_work a -- sh -c 'sh -c "$0" "$1" & wait' "$HOLD"
	wait_for 20 ran 1
	kill_all_of_work
	stop_nodes
	end_commands k
	wait_for 10 gone "$(sed -n 's/^k //p' "$RAN")"
}

@test "a command's inherited descriptor reads like ctl, and does not count as an open file of its user" {
	need root setpriv perl prlimit
	chmod a+x "$BATS_RUN_TMPDIR"
	one_node --group 65534 --allow-other
	make_roots
	run -0 prlimit --nofile=2048 setpriv --reuid 65534 --regid 65534 --clear-groups \
		perl -MFcntl=O_RDONLY,O_SYNC -e '
			sysopen $files[$_], $ARGV[0], O_RDONLY | O_SYNC or die $! for 0 .. 1100;
			print readline $files[0]' "$M/ctl"
	output_is <"$M/ctl"
}
