# SPDX-License-Identifier: MIT
# Helpers for tests that try each verb that runs commands. Load this file after
# helper.bash. The key, the election and the served command are all named k.
# shellcheck shell=bash disable=SC2016,SC2034 # commands for the tests

VERBS=(work once lead serve)

# A command, its child, and a grandchild in a session of its own. Their pids are
# in $RAN.pids. All of them end at a line in $GO.
FAMILY='echo $$ >>"$RAN.pids"; exec 6<>"$GO.child"
	read -r _ <>"$GO.child" & echo $! >>"$RAN.pids"
	setsid bash -c "echo \$\$ >>\"\$RAN.pids\"; echo ready >>\"\$RAN\"
		read -r _ <>\"\$GO.child\"" &
	read -r _ <>"$GO"; printf "\n\n" 1<>"$GO.child"; wait'

# A command and its helper, which write down the signals that they get. They end
# when $GO.end exists: a read with a time limit can lose a line.
LISTENER='listen() {
		for s in HUP QUIT TERM USR1 USR2; do trap "echo $1 $s >>\"\$RAN\"" $s; done
	}
	set -m # or the helper ignores QUIT
	(listen helper; echo ready >>"$RAN"
		until [ -e "$GO.end" ]; do read -rt 0.1 _ <>"$GO"; done) &
	set +m
	listen command; echo listens >>"$RAN"
	until [ -e "$GO.end" ]; do read -rt 0.1 _ <>"$GO"; done; wait'

local_setup() {
	need fuse setsid
	export RAN=$BATS_TEST_TMPDIR/ran GO=$BATS_TEST_TMPDIR/go
	STDERR=$BATS_TEST_TMPDIR/log/verbs
	: >"$RAN"
	mkfifo "$GO" "$GO.child"
}

has_said() { # TEXT: a line of a command begins with it
	grep -q "^$1" "$RAN"
}

child_of() { # PID
	grep -o '[0-9]*' "/proc/$1/task/$1/children"
}

# Stop the worker of $VERB alone, so that only the watchdog can act. If the whole
# verb is stopped, the watchdog continues its worker.
stop_worker() {
	kill -STOP "$(child_of "$(child_of "$VERB")")"
}

# Start a verb on the ring $RINGFS, and wait until its command is ready. $VERB is
# its pid and its process group; $CALLER waits for the answer of serve.
start_verb() { # VERB SCRIPT [OPTION]...
	local name=(k)
	RUNNING=$1 SCRIPT=$2
	rm -f "$GO.end"
	: >"$RAN"
	: >"$RAN.pids"
	[ "$1" != work ] || name=()
	spawn setsid env --default-signal "$RINGFS_BIN" "$1" "${@:3}" "${name[@]}" \
		-- bash -c "$2" command 2>>"$STDERR"
	VERB=$!
	case $1 in
	work) ringfs submit k ;;
	serve)
		spawn bash -c 'until "$RINGFS_BIN" call k k; s=$?; ((s != 69)); do
			sleep 0.05; done; exit $s' </dev/null &>/dev/null
		CALLER=$!
		;;
	esac
	wait_for 10 has_said ready
	[ "$2" != "$LISTENER" ] || wait_for 10 has_said listens
}

ends() { # STATUS: of $VERB
	local status=0
	wait_for 20 gone "$VERB"
	wait "$VERB" || status=$?
	((status == $1)) || fail "$RUNNING: status $status, not $1"
}

end_family() {
	if [ "$SCRIPT" = "$LISTENER" ]; then : >"$GO.end"; else echo >"$GO"; fi
}

# Let the command succeed, and the verb end.
end_command() {
	end_family
	[[ $RUNNING == @(once|lead) ]] || kill -TERM "$VERB"
	ends 0
	rm -f "$RINGFS/done/k"
}

family_is_gone() {
	local pid
	for pid in $(<"$RAN.pids"); do gone "$pid" || return; done
}

# From now on, the stderr of verbs is a pipe that is full, and that nobody reads.
stuff_stderr() {
	STDERR=$BATS_TEST_TMPDIR/stderr
	mkfifo "$STDERR"
	exec {STUFFED}<>"$STDERR"
	run ! dd if=/dev/zero of="$STDERR" oflag=nonblock bs=4096
}

# What is on standard input is typed. $VERB is the verb's pid there.
in_terminal() { # WORDS of a shell, after ringfs
	RINGFS_TEST=$BATS_TEST_TMPDIR SHELL=/bin/bash env --default-signal script -qefc \
		'export VERB=$$; exec "$RINGFS_BIN" '"$1" /dev/null 3>&-
}
