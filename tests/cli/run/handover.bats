#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `lead` and the end of its daemon. The ttl is an hour, so only a resignation frees the
# election in time.
# shellcheck disable=SC2016 # the commands expand their own variables

load ../../helper
load ../../lib/batch

# It takes a moment to end, which the next leader must wait for.
SERVICE='trap "sleep 0.3; echo end $0 >>ran; exit" TERM
	echo begin $0 >>ran
	while :; do read -rt 1 _ <>never; done'

stand() { # ID [OPTION]...
	start "$1" lead -m "$1/mnt" --ttl 1h "${@:2}" web -- bash -c "$SERVICE" "$1"
	wait_for 10 grep -xE "(leader|waiting) $1" a/mnt/leaders/web
}

has_lines() { # LINE...
	[ "$(<ran)" = "$(printf '%s\n' "$@")" ]
}

end_leader() { # ID
	kill "${PID[$1]}"
	wait_for 10 gone "${PID[$1]}"
}

check_handover() { # COMMAND [OPTION]...: the command comes before the stop
	three_nodes "${@:2}"
	stand b
	wait_for 10 ran 1
	stand c
	$1
	stop_node b
	ends b 79
	wait_for 10 has_lines 'begin b' 'end b' 'begin c'
	run -1 grep 'although' "$(log_of b)"
	end_leader c
}

@test "lead hands over when its daemon stops, after its command has ended" {
	check_handover true
}

@test "lead hands over even with a restart grace" {
	check_handover true --restart-grace 1h
}

@test "lead hands over when its daemon stops after an upgrade" {
	check_handover 'ringfs upgrade -m b/mnt'
}

@test "on a single node, the election is free after a restart" {
	batch_node
	stand a
	wait_for 10 ran 1
	stop_node a
	ends a 79
	start_node a
	ringfs lead -n web -- true
}

@test "a daemon neither waits nor resigns for a leader that has asked for no notice" {
	three_nodes
	touch b/mnt/leaders/web
	setfattr -n user.ring.ttl -v 3600 b/mnt/leaders/web
	exec 5<b/mnt/leaders/web
	flock 5
	read -rt 5 -u 5 _ # select(2) is no request for notice
	stop_node b
	run -1 grep 'although' "$(log_of b)"
	grep -x 'leader b' a/mnt/leaders/web
	exec 5<&-
}

@test "a daemon stops although its lead is suspended, and the leadership stays" {
	three_nodes
	stand b
	wait_for 10 ran 1
	worker=$(ps -o pid= --ppid "$(ps -o pid= --ppid "${PID[b]}" | xargs)" | xargs)
	kill -STOP "$worker"
	stop_node b
	grep 'although an election' "$(log_of b)"
	grep -x 'leader b' a/mnt/leaders/web
	kill -CONT "$worker"
	end_leader b
}

check_standby() { # stop_node|crash_node [OPTION]...
	local address
	three_nodes "${@:2}"
	stand b
	wait_for 10 ran 1
	stand c
	address=$(awk '/^address/ { print $2 }' c/mnt/peers/self)
	"$1" c
	wait_for 10 grep 'waiting for it to restart' c.err
	BIND=$address start_node c "${@:2}"
	end_leader b
	wait_for 10 has_lines 'begin b' 'end b' 'begin c'
	end_leader c
}

@test "a standby of lead outlives a restart" {
	check_standby stop_node
}

@test "a standby of lead outlives a crash" {
	check_standby crash_node
}

@test "a standby of lead outlives a restart with a grace" {
	check_standby stop_node --restart-grace 1s
}

@test "a standby of lead outlives a restart that makes a new mount" {
	check_standby stop_node -o persistent=no
}

@test "a standby of lead without a daemon exits at a signal, and after umount" {
	batch_node
	exec 5>"$M/leaders/web"
	flock 5
	for name in told left; do
		start $name lead web -- true 5>&-
		wait_for 10 has_open $name /web
	done
	stop_node a
	exec 5>&-
	for name in told left; do wait_for 10 grep 'waiting for it to restart' $name.err; done
	kill "${PID[told]}"
	ends told 143
	ringfs umount "$M"
	ends left 69
}
