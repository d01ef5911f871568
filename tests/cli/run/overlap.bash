# SPDX-License-Identifier: MIT
# Checks that a command never runs on two nodes at once, however its daemon or its mount
# ends. Load this file after helper.bash and batch.bash. overlap.bats has some rows of
# the table, and tests/system/overlap.bash runs them all.
#
# In a row, node c runs a command of each kind under each runner, and node b waits to
# take over. The lease is long, so that its expiry cannot hide a missing guard.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # used by bats and tests

RUNNERS=(work queue once lead)
KINDS=(keeps closes) # what a command does with the descriptors that it inherits

# The command on c ignores SIGTERM, and leaves the work to a child.
FIRST='trap "" TERM
	job=${RINGFS_KEY-$RINGFS_ELECTION}
	[[ $job != *closes ]] || for fd in /proc/$$/fd/*; do
		fd=${fd##*/}
		((fd <= 2)) || exec {fd}<&-
	done
	read -r _ <>never &
	echo $$ $! >>"first/$job"
	wait'

# A process that was killed may hang in the kernel with its daemon, but has no memory.
SECOND='job=${RINGFS_KEY-$RINGFS_ELECTION}
	for pid in $(<"first/$job"); do
		! grep -qs ^VmSize "/proc/$pid/status" || echo "$job" >>overlaps
	done
	echo >"second/$job"'

start_runners() { # NODE SCRIPT
	local kind command=(-- bash -c "$2")
	start "$1-work" work -m "$1/mnt" -j 2 "${command[@]}"
	start "$1-queue" work -m "$1/mnt" -j 2 -Q q "${command[@]}"
	for kind in "${KINDS[@]}"; do
		start "$1-once-$kind" once -m "$1/mnt" "once-$kind" "${command[@]}"
		start "$1-lead-$kind" lead -m "$1/mnt" --ttl 6 "lead-$kind" "${command[@]}"
	done
}

# Run a function that starts subcommands, and give each a /dev/null of its own. The rest of
# /dev stays, because the test's files may be in /dev/shm.
with_own_dev() { # FUNCTION ARG...
	need unshare
	cat >own-dev <<-EOF
		#!/bin/sh
		exec unshare -m --propagation slave sh -ec 'mount -t tmpfs none /mnt
			mknod -m 666 /mnt/null c 1 3
			mount --bind /mnt/null /dev/null
			exec "\$0" "\$@"' "$RINGFS_BIN" "\$@"
	EOF
	chmod +x own-dev
	RINGFS_BIN=$PWD/own-dev "$@"
}

all_began() { # first|second
	local runner kind
	for runner in "${RUNNERS[@]}"; do
		for kind in "${KINDS[@]}"; do
			[ -s "$1/$runner-$kind" ] || fail "no $1 run of $runner-$kind" || return
		done
	done
}

is_retaken_or_moved() {
	local path
	for path in c/mnt/{owned/work,owned/once,queues/q/owned/queue}-{keeps,closes}; do
		[ -e "$path" ] || [ -e "second/${path##*/}" ] || return
	done
}

has_new_herald() { # PID
	local pid
	pid=$(herald_of c) && [ "$pid" != "$1" ] && awaits_event "$pid"
}

# Do one thing to the daemon or the mount of c.
apply_fault() { # STEP
	local pid
	case $1 in
	term) kill -TERM "$(pid_of c)" ;;
	interrupt) kill -INT "$(pid_of c)" 2>/dev/null || gone "$(pid_of c)" ;;
	stop) stop_node c ;;
	kill) kill_node c ;;
	hang) kill -STOP "$(pid_of c)" ;;
	leave) start leave leave --force -m c/mnt ;;
	upgrade) ringfs upgrade -m c/mnt ;;
	detach) fusermount3 -uz c/mnt ;;
	force) umount -f -l c/mnt ;;
	abort)
		run ! umount -f c/mnt # it is busy, but its connection ends
		exits_with 71 "$(pid_of c)"
		rm c.pid
		;;
	cover) mount -t tmpfs none c/mnt ;;
	uncover) umount c/mnt ;;
	pause) pause 2 ;;
	kill-herald) kill -KILL "$(herald_of c)" ;;
	replace-herald)
		pid=$(herald_of c)
		kill -KILL "$pid"
		wait_for 10 has_new_herald "$pid"
		;;
	kill-holders)
		for pid in $(ours); do
			! grep -qsx ringfs-holder "/proc/$pid/comm" || kill -KILL "$pid"
		done
		;;
	start)
		start_node c "${OPTIONS[@]}"
		wait_for 60 is_retaken_or_moved
		;;
	*) fail "unknown step: $1" ;;
	esac
}

# With OWN_DEV=1, the runners on c are as in containers.
check_no_overlap() { # "STEP..." [OPTION]...: with these options for node c
	local step
	need root
	OPTIONS=("${@:2}")
	mkdir first second
	batch_node --lease 10s
	join_node b a
	join_node c a "${OPTIONS[@]}"
	wait_for 20 grep -qx 'voters 3' c/mnt/status/quorum
	ringfs submit -m c/mnt -Q q "${KINDS[@]/#/queue-}"
	ringfs submit -m c/mnt "${KINDS[@]/#/work-}"
	${OWN_DEV:+with_own_dev} start_runners c "$FIRST"
	wait_for 20 all_began first
	start_runners b "$SECOND"
	for step in $1; do apply_fault "$step"; done
	wait_for 60 all_began second
	[ ! -e overlaps ] || fail "ran on two nodes at once: $(sort -u overlaps | xargs)"
}

local_teardown() {
	local dir id
	kill -KILL "${PID[@]}" 2>/dev/null || true
	for id in c b a; do
		[ ! -e $id.pid ] || stop_node $id || echo "Assertion: $id" >"$(log_of teardown)"
	done
	for dir in $(mounts | tac); do umount -l "$dir" || true; done
}
