#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs lead: a command runs on one node at a time. It has ended before another
# node leads, whatever happens to its daemon.

load ../helper
load ../hosts
load ../cluster
load commands

lead() { # K ARG...: on node nK, in the background; its id in ${LEAD[K]}
	local k=$1
	shift
	spawn env NODE="n$k" "$RINGFS_BIN" lead -m "$(mnt "n$k")" "$@" \
		2>>"$BATS_TEST_TMPDIR/err$k"
	LEAD[$k]=$!
}

ends() { # PID STATUS
	local status=0
	wait_for 20 gone "$1"
	wait "$1" || status=$?
	((status == $2)) || fail "status $status, not $2"
}

# shellcheck disable=SC2016
WAIT='echo "$NODE" >>"$RAN"; read -r _ <>"$GO"'

@test "the command runs while it leads, with its term and value, and gives its status" {
	one_node
	# shellcheck disable=SC2016
	run -3 ringfs lead --value http://a --ttl 5 web -- sh -c '
		echo "$RINGFS_ELECTION $RINGFS_MOUNT"
		grep -x "term $RINGFS_TERM" "$RINGFS_MOUNT/leading/web" >/dev/null &&
			grep "^value" "$RINGFS_MOUNT/leaders/web"
		getfattr --absolute-names --only-values -n user.ring.ttl \
			"$RINGFS_MOUNT/leaders/web"
		exit 3'
	output_is <<-EOT
		web $M
		value http://a
		5
	EOT
	# The node resigns after the last close, which does not wait for that.
	wait_for 10 awk '/^leader/ && NF > 1 { exit 1 }' "$M/leaders/web"
}

@test "-n does not wait, --timeout does not wait for long, and both are silent" {
	one_node
	spawn "$RINGFS_BIN" lead web -- sh -c "$WAIT"
	leader=$!
	wait_for 10 ran 1
	run -1 ringfs lead -n web -- true
	[ -z "$output" ]
	run -124 ringfs lead --timeout 1 web -- true
	[ -z "$output" ]
	run -78 ringfs lead --ttl 30 web -- true
	[[ $output == *"--ttl 30: the election has the value 10, which cannot change while it has a leader or candidates" ]]
	echo >"$GO"
	ends "$leader" 0
	run -0 ringfs lead -n web -- true
}

@test "wrong use of lead gives status 64, a missing command 127" {
	one_node
	run -64 ringfs lead web
	run -64 ringfs lead --ttl 2 web -- true
	run -64 ringfs lead --value $'a\nb' web -- true
	run -64 ringfs lead -n --timeout 3 web -- true
	run -127 ringfs lead web -- no-such-command
	[ -z "$(ls "$M/leaders")" ]
}

@test "a command that was removed while lead waited is status 127" {
	one_node
	spawn "$RINGFS_BIN" lead web -- sh -c "$WAIT"
	wait_for 10 ran 1
	cd "$BATS_TEST_TMPDIR"
	install /dev/null gone # an empty shell script
	spawn "$RINGFS_BIN" lead web -- ./gone 2>err
	waiting=$!
	wait_for 10 grep -q ^waiting "$M/leaders/web"
	rm gone
	echo >"$GO"
	ends "$waiting" 127
	[ "$(<err)" = "ringfs: lead: './gone': No such file or directory" ]
}

@test "a node that drains does not lead: status 75 with -n, as for claim" {
	one_node
	ringfs drain
	run -75 ringfs claim k
	run -124 ringfs lead --timeout 1s web -- true
	run -75 ringfs lead -n web -- true
	[[ $output == *"this node drains or stops)" ]]
}

@test "TERM ends the command, and what it has left behind, and the next one leads" {
	one_node
	# shellcheck disable=SC2016
	spawn "$RINGFS_BIN" lead web -- sh -c 'trap "exit 7" TERM
		setsid sh -c "echo \$\$ >>\"\$RAN\"; read -r _ <>\"\$GO\"" &
		wait'
	leader=$!
	wait_for 10 ran 1
	kill -TERM "$leader"
	ends "$leader" 7
	run -0 ringfs lead -n web -- true
	gone "$(<"$RAN")" || fail "it is still there"
}

@test "the command ends when its terminal is closed" {
	need script
	one_node
	# Under nohup(1), HUP is ignored, which children inherit.
	spawn env --default-signal=HUP script -qfc \
		"exec '$RINGFS_BIN' lead web -- sh -c '$WAIT'" \
		/dev/null </dev/null >/dev/null
	terminal=$!
	wait_for 10 ran 1
	kill -KILL "$terminal"
	wait_for 10 ringfs lead -n web -- true
}

# bats test_tags=timed
@test "kill -9 of lead: the command ends, and another node leads before the ttl is over" {
	cluster 3
	lead 1 --ttl 3600 web -- sh -c "$WAIT"
	wait_for 10 ran 1
	lead 2 --ttl 3600 web -- sh -c "$WAIT"
	lead 3 --ttl 3600 web -- sh -c "$WAIT"
	wait_for 10 eval "(( \$(grep -c ^waiting '$(mnt n1)/leaders/web') == 2 ))"
	kill -KILL "${LEAD[1]}"
	wait_for 10 ran 2
	kill -TERM "${LEAD[@]:2}"
	ends "${LEAD[2]}" 143
	ends "${LEAD[3]}" 143
}

@test "a node in a crash loop does not keep the lead from the others" {
	cluster 3
	first=$(others 3 "$(leader n1)" | head -n 1) second=$(leader n1)
	lead "${first#n}" --ttl 8 web -- sh -c "$WAIT"
	wait_for 20 grep -qx "$first" "$RAN"
	lead "${second#n}" --ttl 8 web -- sh -c "$WAIT"
	end=$((SECONDS + 40 * PATIENCE))
	until grep -qx "$second" "$RAN"; do
		((SECONDS < end)) || fail "$second does not lead"
		crash_node "$first"
		back "${first#n}"
	done
	kill "${LEAD[${second#n}]}"
	wait_for 20 gone "${LEAD[${second#n}]}"
}

@test "a process of lead that is stopped costs no leadership" {
	one_node
	spawn "$RINGFS_BIN" lead --ttl 3 web -- sh -c "$WAIT"
	leader=$!
	wait_for 10 ran 1
	watchdog=$(pgrep -P "$leader")
	worker=$(pgrep -P "$watchdog")
	kill -STOP "$watchdog" "$worker"
	sleep 4 # negative control
	kill -CONT "$worker"
	echo 1<>"$GO" # does not wait for a reader
	ends "$leader" 0
}

@test "after a suspend of the machine, the command is stopped before the ttl is over" {
	one_node
	RINGFS_LEAP=$BATS_TEST_TMPDIR/leap \
		LD_PRELOAD=$TOOLS/../shim/leap.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		spawn "$RINGFS_BIN" lead --ttl 3600 web -- sh -c "$WAIT"
	leader=$!
	wait_for 10 ran 1
	touch "$BATS_TEST_TMPDIR/leap"
	ends "$leader" 79
}

@test "the daemon hangs: the command is stopped before another node leads" {
	cluster 3
	# shellcheck disable=SC2016
	lead 1 --ttl 4 web -- sh -c 'echo n1 >>"$RAN"
		trap "date +%s%3N >\"\$RAN.end\"; exit" TERM
		while :; do read -rt 0.1 _ <>"$GO"; done'
	wait_for 10 ran 1
	# shellcheck disable=SC2016
	lead 2 web -- sh -c 'date +%s%3N >"$RAN.begin"; echo n2 >>"$RAN"'
	wait_for 10 grep -q ^waiting "$(mnt n2)/leaders/web"
	kill -STOP "$(pid_of n1)"
	ends "${LEAD[1]}" 79
	ends "${LEAD[2]}" 0
	(($(<"$RAN.end") < $(<"$RAN.begin")))
	grep -q "'web': this node may no longer lead" "$BATS_TEST_TMPDIR/err1"
	kill -CONT "$(pid_of n1)"
}

@test "unused elections make room, and a file that was open can still be locked" {
	local term
	one_node
	touch "$M/leaders/"{ruled,removed,held,open}
	setfattr -n user.ring.ttl -v 5 "$M/leaders/ruled"
	exec 6<"$M/leaders/removed" 7<"$M/leaders/held" 8<"$M/leaders/open"
	exec 5<>"$M/leaders/late"
	rm "$M/leaders/removed"
	flock 7
	flock 8
	term=$(sed -n 's/^term //p' "$M/leaders/open")
	flock -u 8
	(cd "$M/leaders" && seq 4096 | xargs touch)
	ringfs lead web -- true
	[ -e "$M/leaders/ruled" ]
	run -1 flock -n "$M/leaders/held" true
	[ ! -e "$M/leaders/open" ]
	[ ! -e "$M/leaders/late" ]
	ringfs upgrade
	# Another caller makes the election again: the old file must wait for it.
	run -1 flock "$M/leaders/open" flock -n 8
	flock 8
	run -1 flock -n "$M/leaders/open" true
	(($(sed -n 's/^term //p' <&8) > term))
	setfattr -n user.ring.seats -v 2 /dev/fd/5
	[ "$(getfattr --only-values -n user.ring.seats "$M/leaders/late")" = 2 ]
	flock 6
	run -1 flock -n "$M/leaders/removed" true
	exec 5<&- 6<&- 7<&- 8<&-
}

@test "a lock makes an evicted election again, unless all others have settings" {
	need python3
	one_node
	touch "$M/leaders/open"
	exec 8<"$M/leaders/open"
	python3 -c 'import os, sys
for i in range(4096):
    path = f"{sys.argv[1]}/{i}"
    os.mknod(path)
    os.setxattr(path, "user.ring.seats", b"2")' "$M/leaders"
	run -71 ringfs lead web -- true
	[[ $output == *"'web': a cluster has at most 4096 elections"* ]]
	run -71 flock 8
	rm "$M/leaders/1"
	flock 8
	run -1 flock -n "$M/leaders/open" true
	exec 8<&-
}

# shellcheck disable=SC2016
TERM_AND_WAIT='echo "$RINGFS_TERM" >>"$RAN"; read -r _ <>"$GO"'

@test "leaders on one node have their own terms, and outlast each other" {
	local seat pids=()
	start_node n1
	for seat in 1 2 3; do
		lead 1 --seats 3 --ttl 6 --value "$seat" web -- sh -c "$TERM_AND_WAIT"
		pids+=($!)
		wait_for 10 ran $seat
	done
	sed -n 's/.*term //p' "$(mnt n1)/leaders/web" | diff - "$RAN"
	kill "${pids[0]}"
	ends "${pids[0]}" 143
	pause 5 # negative control: without a renewal, they would be stopped by now
	kill "${pids[@]:1}"
	ends "${pids[1]}" 143
	ends "${pids[2]}" 143
}

@test "a lead that has lost its term does not go on under its successor on the same node" {
	start_node n1
	# shellcheck disable=SC2016
	lead 1 --ttl 3 web -- bash -c 'echo >>"$RAN"; read -r _ <>"$GO"
		for fd in /proc/$$/fd/*; do
			[[ $(readlink "$fd") != */leaders/web ]] || flock -u "${fd##*/}"
		done
		read -r _ <>"$GO"'
	local first=$!
	wait_for 10 ran 1
	lead 1 web -- sh -c "$WAIT"
	wait_for 10 grep -q ^waiting "$(mnt n1)/leaders/web"
	echo >"$GO"
	wait_for 10 ran 2
	ends $first 79
	echo >"$GO"
	ends "${LEAD[1]}" 0
}

@test "a setting that another candidate has just made is no conflict" {
	need strace
	start_node n1
	lead 1 --seats 2 web -- sh -c "$WAIT"
	wait_for 10 ran 1
	# It does not see the setting at its first look.
	ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0 \
		strace -fo /dev/null -e inject=fgetxattr:error=ENODATA:when=1 \
		"$RINGFS_BIN" lead -m "$(mnt n1)" --seats 2 web -- true
	run -78 ringfs lead -m "$(mnt n1)" --seats 3 web -- true
	echo >"$GO"
	ends "${LEAD[1]}" 0
}

has_failures() { # ID N: of the election web
	grep -qx "ringfs_election_failures{election=\"web\"} $2" "$(mnt "$1")/status/metrics.prom"
}

is_vacant() { # ID
	grep -qx 'leader ' "$(mnt "$1")/leaders/web"
}

@test "three failures in a row, on any nodes, raise a warning that outlasts a restart, but not a success" {
	cluster 3
	run -3 ringfs lead -m "$(mnt n1)" web -- sh -c 'exit 3'
	run -137 ringfs lead -m "$(mnt n2)" web -- sh -c 'kill -KILL $$'
	wait_for 10 has_failures n3 2
	run ! grep service_failing "$(mnt n3)/status/health"
	run -4 ringfs lead -m "$(mnt n1)" web -- sh -c 'exit 4'
	wait_for 10 has_failures n3 3
	run -1 ringfs status --check -m "$(mnt n3)"
	[[ $output == *'the service web has failed 3 times in a row, last with status 4'* ]]
	stop_node n3
	back 3
	wait_for 20 has_failures n3 3
	ringfs lead -m "$(mnt n2)" web -- true
	wait_for 10 ringfs status --check -m "$(mnt n3)"
}

@test "a service that is stopped has neither failed nor succeeded" {
	one_node
	run -1 ringfs lead web -- false
	for status in 0 7; do
		rm -f "$RAN"
		spawn "$RINGFS_BIN" lead web -- sh -c "trap 'exit $status' TERM; echo >>\"\$RAN\"; sleep 50 & wait"
		wait_for 10 ran 1
		kill "$!"
		ends "$!" "$status"
	done
	run -143 ringfs lead web -- sh -c 'kill $$'
	run -129 ringfs lead web -- sh -c 'kill -HUP $$'
	wait_for 10 is_vacant a
	has_failures a 1
}

@test "user.ring.exit takes the term of a leader and an exit status" {
	one_node
	# shellcheck disable=SC2016
	run -0 flock "$M/leaders/web" sh -c '
		term=$(sed -n "s/^term //p" "$0")
		for value in "" x "$term" "$term 256" "$term -1" "$term 1x" "0 1" "1$term 1" "$term 9"; do
			setfattr -n user.ring.exit -v "\"$value\"" "$0" 2>&1 | sed "s/.*: //"
		done | uniq -c | xargs' "$M/leaders/web"
	output_is <<<'6 Invalid argument 2 Stale file handle'
	wait_for 10 has_failures a 1
}

@test "an exit status that is set before an upgrade counts after it" {
	one_node
	exec 8<>"$M/leaders/web"
	flock 8
	setfattr -n user.ring.exit -v "$(sed -n 's/^term //p' "$M/leaders/web") 5" "$M/leaders/web"
	ringfs upgrade 8>&-
	exec 8>&-
	wait_for 10 has_failures a 1
}
