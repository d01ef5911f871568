#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Many commands are stopped at once, ROUNDS times, while other nodes wait for their
# keys. Each is a shell that dies at SIGTERM, with a child that takes its time.
# WAYS are taken in turn: the daemon gets TERM or KILL, or the verbs get QUIT.
# shellcheck disable=SC2016 # the commands expand their own variables

load ../../helper
load ../../hosts
load ../../cluster

KEYS=8 # at the top level, and as many in a queue

start_workers() { # K
	local queue
	WORKERS[$1]=
	for queue in '' q; do
		spawn "$RINGFS_BIN" work -m "$(mnt "n$1")" -Q "$queue" -j $KEYS -- \
			sh -c '"$@"; exit $?' sh "$TOOLS/linger" "$PWD/runs" "n$1" 300 \
			</dev/null 2>>log/verbs
		WORKERS[$1]+=" $!"
	done
}

# Print the nodes on which the keys have begun last, one line for each key.
places() {
	cat runs/* 2>/dev/null
}

all_run_beside() { # ID
	(($(places | grep -cvx "$1") == 2 * KEYS))
}

end_workers() { # K
	local pid
	for pid in ${WORKERS[$1]}; do
		wait_for 20 gone "$pid"
		wait "$pid" || true
	done
}

# shellcheck disable=SC2086 # lists of pids
stop_commands() { # K WAY
	case $2 in
	term) stop_node "n$1" ;;
	kill) crash_node "n$1" ;;
	quit) kill -QUIT ${WORKERS[$1]} ;;
	esac
	end_workers "$1"
	[ "$2" = quit ] || back "$1" "${MEMBER_ARGS[@]}"
}

@test "no key begins on another node while a process of its command still runs" {
	need fuse
	local ways round k id
	read -ra ways <<<"${WAYS:-term kill quit}"
	MEMBER_ARGS=(--max-attempts 65535 --lease 10000)
	cluster 3
	cd "$BATS_TEST_TMPDIR"
	mkdir runs
	ringfs queue -m "$(mnt n1)" q backoff=0 attempts=0
	seq -f top-%g $KEYS | ringfs submit -m "$(mnt n1)" -
	seq -f queued-%g $KEYS | ringfs submit -m "$(mnt n1)" -Q q -
	set -m # or the verbs ignore QUIT
	for k in 1 2 3; do start_workers $k; done
	wait_for 20 all_run_beside nobody
	for ((round = 0; round < ${ROUNDS:-3}; round++)); do
		read -r _ id < <(places | sort | uniq -c | sort -rn)
		stop_commands "${id#n}" "${ways[round % ${#ways[@]}]}"
		wait_for 20 all_run_beside "$id"
		[ ! -e runs.overlaps ] || fail "round $round: $(<runs.overlaps)"
		start_workers "${id#n}"
		((round % 50 != 49)) || echo "# $((round + 1)) stops" >&3
	done
	stop_nodes
	for k in 1 2 3; do end_workers $k; done
}

@test "when all services stop, the idle voters wait for a command to save its note" {
	need fuse
	local k
	NOTIFY_SOCKET=$BATS_TEST_TMPDIR/notify cluster 3
	cd "$BATS_TEST_TMPDIR"
	ringfs queue -m "$(mnt n3)" q attempts=1
	ringfs submit -m "$(mnt n3)" -Q q job
	spawn "$RINGFS_BIN" work -m "$(mnt n3)" -Q q -- sh -c \
		'trap "sleep 1; echo saved >$0; exit 1" TERM; touch begun; sleep 600 & wait' \
		"$(mnt n3)/queues/q/owned/job" </dev/null 2>log/work
	wait_for 10 test -e begun
	for k in 1 2; do wait_for 10 grep -qx 1 "$(mnt n$k)/queues/q/status/running"; done
	kill "$(pid_of n1)" "$(pid_of n2)"
	stop_node n3
	for k in 1 2; do wait_for 20 gone "$(pid_of n$k)"; done
	stop_nodes
	launch_again 2
	back 1
	[ "$(<"$(mnt n1)/queues/q/keys/job")" = saved ]
	[ "$(<"$(mnt n1)/queues/q/status/waiting")" = 1 ]
}
