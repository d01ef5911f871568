# SPDX-License-Identifier: MIT
# Helpers for tests of batches. Load this file after helper.bash.
# shellcheck shell=bash

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	export TMPDIR=$BATS_TEST_TMPDIR
	: >ran       # a line per command that ran
	mkfifo never # commands that hang read from it
}

# Give a node, before its start, a disk of its own.
small_state() { # ID SIZE
	mkdir -p "$1/state"
	mount -t tmpfs -o "size=$2,mode=700" none "$1/state"
	DISKS+=("$PWD/$1/state")
}

resize_state() { # ID SIZE
	mount -o "remount,size=$2" "$1/state"
}

local_teardown() {
	local rc=0
	[ -n "${DISKS-}" ] || return 0
	stop_nodes || rc=1 # before their disks go
	umount -l "${DISKS[@]}"
	return $rc
}

says() { # LINE: a pattern for a line of `ringfs status`
	grep -qx "$1" < <("$RINGFS_BIN" status)
}

ran() { # N: so many commands were started
	(($(wc -l <ran) == $1))
}

ran_at_least() { # N
	(($(wc -l <ran) >= $1))
}

# Start node a alone, and wait until it can have queues.
batch_node() { # [ARG...]
	one_node "$@"
	wait_for 20 has_level
}

has_level() {
	(($("$RINGFS_BIN" status --json | jq .level) >= 3))
}

# Nodes a, b and c on the loopback; their mounts are a/mnt and so on.
three_nodes() { # [ARG...]
	local id
	batch_node "$@"
	join_node b a "$@"
	join_node c a "$@"
	for id in a b c; do wait_for 20 grep -qx 'voters 3' $id/mnt/status/quorum; done
}

# Run a verb in the background, with its streams in NAME.in (if there is one),
# NAME.out and NAME.err. Its process id is ${PID[NAME]}.
start() { # NAME ARG...
	local in=$1.in
	declare -gA PID
	[ -e "$in" ] || in=/dev/null
	RINGFS_TEST=$BATS_TEST_TMPDIR env --default-signal=INT "$RINGFS_BIN" "${@:2}" \
		<"$in" >"$1.out" 2>"$1.err" 3>&- &
	PID[$1]=$!
}

ends() { # NAME STATUS [SECONDS]
	local status=0
	wait_for "${3-30}" gone "${PID[$1]}"
	wait "${PID[$1]}" || status=$?
	((status == $2)) || fail "$1: status $status, not $2: $(<"$1.err")"
}

# It has ctl open, so it has caught up with the cluster.
watches() { # NAME
	[[ $(ls -l "/proc/${PID[$1]}/fd") == */ctl* ]]
}

# Its questions are answered: it reads nothing more.
is_idle() { # NAME
	local before
	watches "$1" || return
	before=$(grep ^rchar "/proc/${PID[$1]}/io")
	pause 0.5
	[ "$before" = "$(grep ^rchar "/proc/${PID[$1]}/io")" ]
}

counts() { # QUEUE FILE N: in the queue's status/
	(($(<"$M/queues/$1/status/$2") == $3))
}

resume_option() { # the last one in what map has printed, on stdin
	grep -oE -- '--resume=[^ ;]+' | tail -n 1
}

# A process of it has a file open whose path contains TEXT.
has_open() { # NAME TEXT
	local pid pids=("${PID[$1]}")
	while ((${#pids[@]} > 0)); do
		pid=${pids[0]}
		[[ $(ls -l "/proc/$pid/fd") != *"$2"* ]] || return 0
		# shellcheck disable=SC2207 # numbers
		pids=("${pids[@]:1}" $(cat "/proc/$pid/task"/*/children))
	done
	return 1
}
