# SPDX-License-Identifier: MIT
# Helpers for tests of commands that survive a restart of their daemon. Load this
# file after helper.bash and batch.bash.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # used by bats and tests

# The parent of a command is the worker process that takes its key back.
HOLD='echo $PPID >>ran; read -r _ <>never'

restart() { # ID
	stop_node "$1"
	start_node "$1" --restart-grace 5m
}

fact() { # FILE NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$1"
}

with_shim() { # NAME COMMAND...
	ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		LD_PRELOAD=$TOOLS/../shim/$1.so "${@:2}"
}

parent() { # PID
	ps -o ppid= -p "$1" | tr -d ' '
}

is_stopped() { # PID
	[[ $(ps -o stat= -p "$1") == T* ]]
}

# Stop all three processes of w. Each would continue the next one.
freeze() {
	local pid
	wait_for 10 ran 1
	FROZEN=("${PID[w]}" "$(parent "$(<ran)")" "$(<ran)")
	for pid in "${FROZEN[@]}"; do
		kill -STOP "$pid"
		wait_for 10 is_stopped "$pid"
	done
}

# Run PROGRAM as a worker of q in a container that has its own /dev/null, and so no
# fence, and that was given the mount of node c itself. Restart c while a worker on
# b waits. The first run ignores SIGTERM, and the second fails if it overlaps.
check_unseen_mount() { # PROGRAM
	need root unshare
	local PERSISTENT=no # so that the restart makes a new mount
	three_nodes --restart-grace 10s
	ringfs submit -Q q k
	mkdir box
	declare -gA PID
	spawn unshare -m --propagation private sh -ec '
		mount --bind c/mnt box
		mount -t tmpfs none /mnt
		mknod -m 666 /mnt/null c 1 3
		mount --bind /mnt/null /dev/null
		exec "$0" work -m box -Q q -- sh -c "$1"' \
		"$1" "trap '' TERM; exec 9>lock; flock 9; $HOLD" 2>w.err
	PID[w]=$!
	wait_for 10 ran 1
	start b work -m b/mnt -Q q -- sh -c 'flock -n lock true; echo $? >second'
	restart c
	wait_for 30 test -s second
	[ "$(<second)" = 0 ]
	ends w 69
	kill "${PID[b]}"
	ends b 0
}

# While the worker of a top-level key is frozen, restart its node. A second worker,
# which cannot see the first one's processes, must leave the key alone. Both run
# PROGRAM.
check_second_worker() { # PROGRAM
	need root unshare
	batch_node --restart-grace 5m
	ringfs submit k
	RINGFS_BIN=$1 start w work --once -- sh -c "$HOLD"
	freeze
	restart a
	ringfs submit later
	spawn unshare -pf --mount-proc "$1" work --once -- sh -c 'echo "$0" >>second'
	PID[second]=$!
	wait_for 10 test -s second
	ran 1
	kill -CONT "${FROZEN[@]}"
	wait_for 10 test -e "$M/owned/k"
	echo >never
	ends w 0
	ends second 0
	[ "$(<second)" = later ]
	ran 1
	[ ! -e "$M/keys/k" ]
}
