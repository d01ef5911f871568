#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs work, and the script of the manual that does the same: one command at a
# time works on every offered key, whatever dies or interferes.

load ../helper

local_setup() {
	need fuse
	M=$BATS_TEST_TMPDIR/a/mnt
	RAN=$BATS_TEST_TMPDIR/ran # one line per command that ran
	GO=$BATS_TEST_TMPDIR/go
	export RAN GO
	: >"$RAN"
	mkfifo "$GO" # waiting commands read from it
	export RINGFS=$M
	start_node a
}

local_teardown() {
	local pid
	for pid in "${WORKERS[@]}"; do
		kill -KILL -- "-$pid" 2>/dev/null || kill -KILL "$pid" 2>/dev/null ||
			true
	done
}

restart_node() { # ID [ARG...]
	stop_node "$1"
	start_node "$@"
}

xattr() { # NAME FILE
	getfattr --absolute-names --only-values -n "user.ring.$1" "$2"
}

empty() { # DIR...
	local d
	for d; do
		[ -z "$(ls "$M/$d")" ] || return
	done
}

submit() { # KEY...: nobody works on them; they are in recover when it returns
	local k
	for k; do : >"$M/submit/$k"; done
	[ -n "${WORKER-}" ] || for k; do wait_for 10 test -e "$M/recover/$k"; done
}

work() { # ARG...: in the background; its pid is in $WORKER
	# The tests themselves may run under nohup.
	spawn env --default-signal=HUP "$RINGFS_BIN" work "$@" \
		2>>"$BATS_TEST_TMPDIR/log/work"
	WORKER=$!
	WORKERS+=("$WORKER")
}

said() { # TEXT
	grep -qF -- "$1" "$BATS_TEST_TMPDIR/log/work"
}

ran() { # N: returns whether N commands were started
	(($(wc -l <"$RAN") == $1))
}

ends() { # STATUS: the worker must end within seconds
	local status=0
	wait_for 15 gone "$WORKER"
	wait "$WORKER" || status=$?
	((status == $1)) || fail "the worker's status is $status, not $1"
}

keeper() { # the only child of the known process
	ps -o pid= --ppid "$WORKER" | tr -d " "
}

inner() { # the process that does the work
	ps -o pid= --ppid "$(keeper)" | tr -d " "
}

children() { # the pids of the commands
	ps -o pid= --ppid "$(inner)" | tr -d " "
}

# The commands of these tests.
# shellcheck disable=SC2016
NOTE='echo "$1" >>"$RAN"'
WAIT='echo "$1" >>"$RAN"; read -r _ <>"$GO"'
STUBBORN='trap "" TERM; echo "$1" >>"$RAN"; while :; do read -rt 9 _ <>"$GO"; done'

@test "after a restart, work finishes everything in recover" {
	for i in {1..20}; do touch "$M/keys/k$i"; done
	restart_node a
	run -0 ringfs work --once -- sh -c "$NOTE" work
	[ -z "$output" ]
	empty keys recover owned
	diff <(printf 'k%s\n' {1..20} | sort) <(sort "$RAN")
}

@test "work also takes keys that are offered later" {
	work -- sh -c "$NOTE" work
	submit first
	wait_for 10 empty keys
	submit second third
	wait_for 10 empty keys
	kill -TERM "$WORKER"
	ends 0
	[ "$(<"$RAN")" = $'first\nsecond\nthird' ]
}

@test "the command gets key, token, attempts, reason, from, node and mount" {
	echo note >"$M/keys/k 1"
	restart_node a
	run -0 ringfs work --once -- sh -c 'echo "$1"; echo "$RINGFS_KEY"
		test "$RINGFS_TOKEN" = "$(getfattr --absolute-names \
			--only-values -n user.ring.token "$RINGFS_MOUNT/owned/$1")"
		echo "$? $RINGFS_ATTEMPTS $RINGFS_REASON ${RINGFS_FROM-unset}" \
			"$RINGFS_NODE $RINGFS_MOUNT"; cat' work
	output_is <<-EOT
		k 1
		k 1
		0 0 restart a a $M
		note
	EOT
}

@test "names with blanks, newlines and dashes arrive as they are" {
	local names=('a b' $'x\ny' -dash --once '*' $'\xff' "q'\"uote") k
	for k in "${names[@]}"; do touch "$M/keys/$k"; done
	restart_node a
	# shellcheck disable=SC2016
	run -0 ringfs work --once -j 3 -- \
		sh -c 'test "${1#./}" = "$RINGFS_KEY" &&
			printf "%s\0" "$RINGFS_KEY" >>"$RAN"' work
	cmp <(printf '%s\0' "${names[@]}" | sort -z) <(sort -z "$RAN")
	empty keys
}

@test "a key that looks like an option is not passed as one" {
	submit --version
	run -0 ringfs work --once -- echo
	output_is <<<./--version
}

@test "the whole note is on stdin, with NUL bytes and up to 64 KiB" {
	head -c 65536 /dev/urandom >"$BATS_TEST_TMPDIR/note"
	printf '\0a\0\n\0' | dd of="$BATS_TEST_TMPDIR/note" conv=notrunc status=none
	touch "$M/keys/k"
	cat "$BATS_TEST_TMPDIR/note" >"$M/owned/k"
	restart_node a
	# shellcheck disable=SC2016
	ringfs work --once -- sh -c 'cat >"$RAN"'
	cmp "$BATS_TEST_TMPDIR/note" "$RAN"
}

@test "a key whose command fails is given back, with back-off" {
	submit k
	local began=${EPOCHREALTIME/./}
	run -1 ringfs work --once -- false
	output_is <<<"ringfs: work: 'k': the command ended with status 1; given back"
	empty owned
	wait_for 10 test -e "$M/recover/k"
	((${EPOCHREALTIME/./} - began >= 900000))
	[ "$(xattr reason "$M/recover/k")" = given-back ]
	[ "$(xattr attempts "$M/recover/k")" = 1 ]
}

@test "a key is parked when it is given back for the Nth time of --attempts" {
	submit k
	work --attempts 2 -- sh -c "$NOTE; exit 3" work
	wait_for 10 said "'k': the command ended with status 3; given back"
	wait_for 10 said "'k': the command ended with status 3; parked"
	[ -e "$M/parked/k" ]
	[ "$(xattr attempts "$M/parked/k")" = 2 ]
	ran 2
	kill -TERM "$WORKER"
	ends 0
}

@test "the ring's own max-attempts also parks, with a message" {
	unmount_node a
	rm -r "$BATS_TEST_TMPDIR/a"
	start_node a --max-attempts 1
	submit k
	run -1 ringfs work --once -- false
	output_is <<<"ringfs: work: 'k': the command ended with status 1; parked"
	[ -e "$M/parked/k" ]
}

@test "one bad key does not delay the others" {
	submit bad good1 good2
	# shellcheck disable=SC2016
	work -- sh -c 'echo "$1" >>"$RAN"; test "$1" != bad' work
	wait_for 10 grep -qx good2 "$RAN"
	[ "$(head -n 3 "$RAN" | sort)" = $'bad\ngood1\ngood2' ]
	wait_for 10 said "'bad': "
	kill -TERM "$WORKER"
	ends 0
}

# A short command that acts as soon as a key is taken for which no command has
# begun. Only builtins, because a slow command would not be short.
# shellcheck disable=SC2016
AHEAD=': >"$SEEN/$1"
	for k in "$RINGFS_MOUNT"/owned/*; do
		[ -e "$SEEN/${k##*/}" ] || [ ! -e "$k" ] || ahead=${k##*/}
	done
	[ -n "$ahead" ] || exit 0
	read -r _ _ _ keeper _ <"/proc/$PPID/stat"
	read -r _ _ _ known _ <"/proc/$keeper/stat"
	echo "$ahead" >"$AHEAD_FILE"'

watch_ahead() {
	export SEEN=$BATS_TEST_TMPDIR/seen AHEAD_FILE=$BATS_TEST_TMPDIR/ahead
	mkdir "$SEEN"
}

many() { # N: submits so many keys
	seq -f "k%03.0f" "$1" | ringfs submit -
}

is_untouched() { # KEY: it is offered, and nobody has ever worked on it
	[ -e "$M/recover/$1" ] && [ "$(xattr attempts "$M/recover/$1")" = 0 ] &&
		[ ! -e "$SEEN/$1" ]
}

@test "short commands: the next key is taken ahead, and at TERM given back without a failure" {
	watch_ahead
	many 300
	work -- sh -c "$AHEAD"'; kill -TERM "$known"; read -r _ <>"$GO"' work
	wait_for 20 test -s "$AHEAD_FILE"
	wait_for 10 is_untouched "$(<"$AHEAD_FILE")"
	echo >"$GO"
	ends 0
	wait_for 10 empty owned
	is_untouched "$(<"$AHEAD_FILE")"
}

@test "kill -9: a key that was taken ahead is offered again, and has not failed" {
	watch_ahead
	many 300
	work -- sh -c "$AHEAD"'; kill -KILL "$known" "$PPID"; read -r _ <>"$GO"' work
	wait_for 20 gone "$WORKER"
	wait_for 10 empty owned
	is_untouched "$(<"$AHEAD_FILE")"
}

@test "while a long command runs, no key waits for its end" {
	many 30
	# shellcheck disable=SC2016
	work -- sh -c 'echo >>"$RAN"; [ "$(wc -l <"$RAN")" -lt 9 ] || read -r _ <>"$GO"' work
	wait_for 10 ran 9
	wait_for 10 eval '[ "$(ls "$M/owned" | wc -l)" = 1 ]'
	sleep 0.6 # negative control
	[ "$(ls "$M/recover" | wc -l)" = 21 ]
	kill -TERM "$WORKER"
	exec 8<>"$GO"
	seq 22 >&8 # more commands may begin before the signal has arrived
	ends 0
}

@test "if few keys are offered, none is taken ahead: others may want them" {
	watch_ahead
	many 4
	ringfs work --once -- sh -c "$AHEAD" work
	[ "$(ls "$SEEN" | wc -l)" = 4 ]
	[ ! -e "$AHEAD_FILE" ]
}

@test "-j 4 runs four at a time, never five" {
	submit k1 k2 k3 k4 k5
	work -j 4 -- sh -c "$WAIT" work
	wait_for 10 ran 4
	[ "$(children | wc -l)" = 4 ]
	[ "$(ls "$M/recover" | wc -l)" = 1 ]
	sleep 0.3 # negative control
	ran 4
	echo >"$GO"
	wait_for 10 ran 5
	for _ in 1 2 3 4; do echo >"$GO"; done
	wait_for 10 empty keys
	kill -TERM "$WORKER"
	ends 0
}

@test "many commands need more open files than the shell allows, and keep its limit" {
	many 80
	ulimit -Sn 64
	run -0 ringfs work -j 40 --once -- sh -c 'ulimit -Sn; sleep 0.2'
	[ "$(sort <<<"$output" | uniq -c)" = "     80 64" ]
	ulimit -Hn 64
	run -71 ringfs work -j 40 -- true
	[[ $output == *"-j 40 needs 152 open files, and 'ulimit -Hn' allows fewer" ]]
}

@test "if a key is finished from outside, its command and everything it started are stopped" {
	submit k other
	# shellcheck disable=SC2016
	work -j 2 -- sh -c 'echo "$1" >>"$RAN"; (read -r _ <>"$GO") & wait' work
	wait_for 10 ran 2
	[ "$(children | wc -l)" = 2 ]
	group=$(pgrep -f "work k\$" -P "$(inner)")
	rm "$M/keys/k"
	wait_for 10 said "'k': it is no longer held here; its command is stopped"
	wait_for 10 eval "! pgrep -g $group"
	wait_for 10 eval '[ "$(children | wc -l)" = 1 ]' # the other goes on
	kill -TERM "$WORKER"
	kill -INT "$WORKER" # a second TERM might be merged with the first
	ends 0
}

@test "a key that is given back from outside and taken by another is lost" {
	submit k
	work -- sh -c "$STUBBORN" work
	wait_for 10 ran 1
	mv "$M/owned/k" "$M/parked/"
	mv "$M/parked/k" "$M/recover/"
	mv "$M/recover/k" "$M/owned/"
	token=$(xattr token "$M/owned/k")
	kill -TERM "$WORKER"
	ends 0 # the command ignores TERM, so KILL was sent
	[ "$(xattr token "$M/owned/k")" = "$token" ]
	[ "$(xattr state "$M/owned/k")" = held ]
}

@test "a command that ignores TERM is killed, but not before five seconds have passed" {
	submit k
	work -- bash -c "$STUBBORN" work
	wait_for 10 ran 1
	child=$(children)
	begin=${EPOCHREALTIME/./}
	rm "$M/keys/k"
	wait_for 20 gone "$child"
	((${EPOCHREALTIME/./} - begin > 4900000)) || fail "killed too early"
	kill -TERM "$WORKER"
	ends 0
}

@test "work keeps its mount busy; the end of the mount is status 69, and no process is left" {
	submit k
	# shellcheck disable=SC2016
	work -- sh -c 'echo "$1" >>"$RAN"; (read -r _ <>"$GO") & wait' work
	wait_for 10 ran 1
	run -1 ringfs umount "$M"
	[[ $output == *"is in '$M'"* ]]
	stop_node a
	ends 69
	said "its daemon stops" # teardown finds leftover processes
}

@test "a lazy unmount is noticed even if a process is inside" {
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	exec 7<"$M"
	fusermount3 -uz "$M"
	ends 69
	exec 7<&-
	wait_for 10 gone "$(pid_of a)"
	wait "$(pid_of a)"
	rm "$BATS_TEST_TMPDIR/a.pid"
}

@test "kill -9 of the daemon ends work with 69, and the key is offered again" {
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	crash_node a
	ends 69
	start_node a
	[ -e "$M/recover/k" ]
	run -0 ringfs work --once -- sh -c "$NOTE" work
	empty keys
}

@test "two workers side by side run each key exactly once" {
	{ echo submit && seq 200; } >"$BATS_TEST_TMPDIR/in"
	work -j 3 -- sh -c "$NOTE" work
	first=$WORKER
	work -j 3 -- sh -c "$NOTE" work
	exec 8<>"$M/ctl"
	cat "$BATS_TEST_TMPDIR/in" >&8
	cat <&8 >/dev/null
	exec 8>&-
	wait_for 20 empty keys
	kill -TERM "$first" "$WORKER"
	ends 0
	WORKER=$first
	ends 0
	diff <(seq 200 | sort) <(sort "$RAN")
}

@test "at TERM it takes no more keys, and waits for running commands" {
	submit k1
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	deliver TERM "$WORKER"
	submit k2
	sleep 0.3 # negative control
	! gone "$WORKER" || fail "it did not wait"
	ran 1
	echo >"$GO"
	ends 0
	[ "$(ls "$M/keys")" = k2 ]
	wait_for 10 test -e "$M/recover/k2"
}

@test "at the second TERM it stops the commands and gives their keys back" {
	submit k1 k2
	work -j 2 -- sh -c "$WAIT" work
	wait_for 10 ran 2
	kill -TERM "$WORKER"
	kill -INT "$WORKER"
	ends 0
	said "'k1': it was stopped; given back"
	empty owned
	wait_for 10 test -e "$M/recover/k1" -a -e "$M/recover/k2"
}

@test "if all processes of a service are stopped at once, this is no failure of its keys" {
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	kill -TERM "$(children)" "$WORKER" "$(inner)"
	ends 0
	wait_for 10 test -e "$M/recover/k"
	[ "$(xattr attempts "$M/recover/k")" = 0 ]
}

@test "what a failed command left running is stopped before its key is given back" {
	submit k
	# shellcheck disable=SC2016
	run -1 ringfs work --once -- \
		sh -c '(trap "echo stopped >>\"\$RAN\"; exit" TERM; echo ready >>"$RAN"
			while :; do read -rt 9 _ <>"$GO"; done) &
			while ! [ -s "$RAN" ]; do sleep 0.01; done; exit 1' work
	[ "$(<"$RAN")" = $'ready\nstopped' ] || [ "$(<"$RAN")" = ready ]
}

@test "--timeout stops a command that runs too long, and gives its key back" {
	submit k
	run -1 ringfs work --once --timeout 1 -- sh -c "$WAIT" work
	output_is <<<"ringfs: work: 'k': the command ran out of time; given back"
}

@test "a command that ended while nobody read the stderr of work has not run out of time" {
	local err=$BATS_TEST_TMPDIR/err
	submit k
	mkfifo "$err"
	exec 7<>"$err"
	# More than fits into the fifo, but not more than into both pipes.
	spawn "$RINGFS_BIN" work --timeout 1 -- \
		sh -c 'head -c 100000 /dev/zero >&2; echo >>"$RAN"' 2>"$err"
	WORKERS+=("$!")
	wait_for 10 ran 1
	sleep 1 # the time limit
	spawn cat "$err" >/dev/null
	WORKERS+=("$!")
	wait_for 10 empty keys
	ran 1
}

@test "a missing command is status 127, and no key is touched" {
	submit k
	run -127 --separate-stderr ringfs work -- no-such-command
	[ "$stderr" = "ringfs: work: 'no-such-command': No such file or directory" ]
	run -126 --separate-stderr ringfs work -- "$BATS_TEST_TMPDIR"
	[ "$stderr" = "ringfs: work: '$BATS_TEST_TMPDIR': Permission denied" ]
	[ "$(xattr attempts "$M/recover/k")" = 0 ]
}

@test "if the command disappears while work runs, no key has failed, and work goes on later" {
	local tool=$BATS_TEST_TMPDIR/tool
	printf '#!/bin/sh\necho "$1" >>"$RAN"\n' >"$tool"
	chmod +x "$tool"
	work -- "$tool"
	submit k1
	wait_for 10 ran 1
	mv "$tool" "$tool.away"
	submit k2
	wait_for 10 said "'k2': cannot run '$tool': No such file or directory; given back"
	[ "$(xattr attempts "$M/keys/k2")" = 0 ]
	mv "$tool.away" "$tool"
	wait_for 10 ran 2
	kill -TERM "$WORKER"
	ends 0
}

@test "work may be started inside the mount, and stops its command at HUP, too" {
	submit k
	cd "$M/keys"
	unset RINGFS
	work -- sh -c "$WAIT" work
	cd /
	wait_for 10 ran 1
	kill -HUP "$WORKER"
	kill -TERM "$WORKER"
	ends 0
	said "'k': it was stopped; given back"
}

@test "a daemon that dies together with its herald is noticed, although its mount stays" {
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	kill -STOP "$(pid_of a)" # or it starts another herald
	kill -KILL "$(herald_of a)"
	kill_node a
	ends 69
	detach "$M"
}

@test "--once ends when nothing is offered, and does not wait for retries" {
	run -0 ringfs work --once -- sh -c "$NOTE" work
	submit k
	run -1 ringfs work --once -j 2 -- sh -c "$NOTE; exit 1" work
	ran 1
}

@test "a finish that is refused temporarily is repeated, not forgotten" {
	local disk=$BATS_TEST_TMPDIR/disk
	echo ok >"$disk"
	stop_node a
	RINGFS_DISK=$disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		start_node a --op-timeout 500ms
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	echo stuck >"$disk"
	echo >"$GO"
	wait_for 10 grep -qx isolated "$M/status/state"
	[ -e "$M/keys/k" ]
	echo ok >"$disk"
	wait_for 15 eval "! [ -e '$M/keys/k' ]"
	ran 1
	kill -TERM "$WORKER"
	ends 0
}

@test "wrong use of work is status 64, and no ring is 69" {
	run -64 --separate-stderr ringfs work
	[[ $stderr == *"the command is missing"* ]]
	run -64 ringfs work -j 0 -- true
	run -64 ringfs work --attempts x -- true
	run -64 ringfs work --timeout 0 -- true
	run -69 ringfs work -m / -- true
	run -0 ringfs work --once true -j 0 # is the command's
}

sleeps_for_a_second() {
	local ticks switches pid
	pid=$(inner)
	ticks=$(awk '{ print $14 + $15 }' "/proc/$pid/stat")
	switches=$(awk '/^voluntary/ { print $2 }' "/proc/$pid/status")
	sleep 1
	[ "$(awk '{ print $14 + $15 }' "/proc/$pid/stat")" = "$ticks" ] &&
		[ "$(awk '/^voluntary/ { print $2 }' \
			"/proc/$pid/status")" = "$switches" ]
}

@test "work sleeps while there is nothing to do" {
	need root unshare
	# Other mounts that come and go would wake it, so run it where it sees
	# none of them.
	spawn unshare --mount --propagation private "$RINGFS_BIN" work -- true \
		2>>"$BATS_TEST_TMPDIR/log/work"
	WORKER=$!
	WORKERS+=("$WORKER")
	submit k
	wait_for 10 empty keys
	wait_for 30 sleeps_for_a_second
	kill -INT "$WORKER"
	ends 0
}

# A command, its child, and a grandchild that has left their process group.
FAMILY='echo "$1" >>"$RAN"; (read -r _ <>"$GO") &
	setsid sh -c "echo far >>\"\$RAN\"; read -r _ <>\"\$GO\"" & wait'

family_is_gone() { # other tests have a key k, too
	local pid
	for pid in $(ours); do
		! grep -qszxF "RINGFS_KEY=k" "/proc/$pid/environ" || return
	done
}

@test "kill -9 of work also ends its commands and their descendants, and the key is offered again" {
	submit k
	work -- sh -c "$FAMILY" work
	wait_for 10 ran 2
	kill -KILL "$WORKER"
	wait_for 10 family_is_gone
	wait_for 10 test -e "$M/recover/k"
	[ "$(xattr reason "$M/recover/k")" = given-back ]
}

@test "kill -9 of the process group of work has the same effect" {
	submit k
	set -m # work has a process group of its own
	work -- sh -c "$FAMILY" work
	set +m
	wait_for 10 ran 2
	kill -KILL -- "-$WORKER"
	wait_for 10 family_is_gone
	wait_for 10 test -e "$M/recover/k"
}

@test "kill -9 of work: a key whose command has succeeded is finished, although the daemon hung" {
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	kill -STOP "$(pid_of a)"
	echo >"$GO"
	wait_for 10 eval '! pgrep -P "$(inner)"'
	kill -KILL "$WORKER"
	kill -CONT "$(pid_of a)"
	wait_for 10 empty keys
	[ "$(<"$RAN")" = k ]
}

@test "kill -9 of the inner process of work has the same effect, and work reports it" {
	submit k
	work -- sh -c "$FAMILY" work
	wait_for 10 ran 2
	kill -KILL "$(inner)"
	ends 137
	family_is_gone
	wait_for 10 test -e "$M/recover/k"
}

@test "a daemon that is replaced within its grace: the command goes on, and its key is finished" {
	stop_node a
	start_node a --restart-grace 20000
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	crash_node a
	wait_for 10 said "the daemon is gone; its commands go on"
	start_node a --restart-grace 20000
	wait_for 10 test -e "$M/owned/k"
	submit other
	echo >"$GO"
	wait_for 10 ran 2
	[ ! -e "$M/keys/k" ]
	echo >"$GO"
	wait_for 10 empty keys
	kill -TERM "$WORKER"
	ends 0
	[ "$(<"$RAN")" = $'k\nother' ]
}

@test "a daemon that is not replaced within its grace: the command is stopped before the grace is over" {
	stop_node a
	start_node a --restart-grace 2000
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	local begin=${EPOCHREALTIME/./}
	crash_node a
	ends 69
	((${EPOCHREALTIME/./} - begin > 900000)) || fail "too early"
	said "was not restarted in time"
}

@test "while a command still works on a key, no worker takes it from the new daemon" {
	stop_node a
	start_node a --restart-grace 20000
	submit k
	work -- sh -c "$WAIT" work
	wait_for 10 ran 1
	# The worker is late, and the watchdog must not stop the command for it.
	frozen=("$WORKER" "$(keeper)" "$(inner)")
	for pid in "${frozen[@]}"; do
		kill -STOP "$pid"
		wait_for 10 grep -q '^State:.T' "/proc/$pid/status"
	done
	crash_node a
	start_node a --restart-grace 20000
	wait_for 10 test -e "$M/recover/k"
	submit later
	spawn "$RINGFS_BIN" work --once -- sh -c "$NOTE" work
	local second=$!
	wait_for 10 grep -q later "$RAN"
	[ -e "$M/recover/k" ]
	kill -CONT "${frozen[@]}"
	wait_for 10 test -e "$M/owned/k"
	wait "$second"
	echo >"$GO"
	wait_for 10 empty keys
	ran 2
	kill -TERM "$WORKER"
	ends 0
}

@test "kill -9 of all three processes: the key is not offered while a grandchild has its file open" {
	submit k
	work -- sh -c "$FAMILY" work
	wait_for 10 ran 2
	child=$(children)
	all=("$WORKER" "$(keeper)" "$(inner)")
	kill -STOP "${all[@]}" # so that none of them sees another one end
	kill -KILL "${all[@]}"
	wait_for 10 gone "$child"
	sleep 0.3 # negative control
	[ -e "$M/owned/k" ]
	printf '\n\n' 1<>"$GO" # one or both of them may read
	wait_for 10 test -e "$M/recover/k"
}

@test "--keep remembers finished keys, with their last note" {
	submit k
	# shellcheck disable=SC2016
	ringfs work --once --keep -- \
		sh -c 'echo "result of $1" >"$RINGFS_MOUNT/owned/$1"' work
	[ "$(<"$M/done/k")" = "result of k" ]
}

@test "the reason of a failure is an attribute of the key, and show prints it" {
	submit k
	run -1 ringfs work --once --attempts 1 -- \
		sh -c 'echo "disk full" >&2; echo >&2; exit 3'
	run -0 ringfs show k
	grep -qx 'state parked' <<<"$output"
	grep -qx 'error the command ended with status 3: disk full' <<<"$output"
}

@test "--only takes keys that match one of its patterns, and leaves the others" {
	submit thumb-1 thumb-2 mail-1 order-1
	ringfs work --once --only 'thumb-*' --only 'mail-?' -- sh -c "$NOTE" work
	[ "$(sort "$RAN")" = $'mail-1\nthumb-1\nthumb-2' ]
	[ "$(ls "$M/recover")" = order-1 ]
}

@test "stderr of a command is forwarded as it is written" {
	submit k
	# shellcheck disable=SC2016
	work -- sh -c 'printf "half a" >&2; read -r _ <>"$GO"; echo " line" >&2' work
	wait_for 10 said "half a"
	echo >"$GO"
	wait_for 10 said "half a line"
	kill -TERM "$WORKER"
	ends 0
}

@test "a key is finished even if its command leaves a process that still writes" {
	submit k
	# shellcheck disable=SC2016
	work -- sh -c '(read -r _ <>"$GO"; echo "still there" >&2) & :' work
	wait_for 10 empty keys
	echo >"$GO"
	wait_for 10 said "still there"
	kill -TERM "$WORKER"
	ends 0
}

@test "on a terminal, work shows its progress" {
	need script
	touch "$M/keys/"{old,kept}
	rm "$M/keys/old"
	mv "$M/owned/kept" "$M/done/" # neither is part of this work
	submit k1 k2
	RINGFS_TEST=$BATS_TEST_TMPDIR script -qec \
		"'$RINGFS_BIN' work --once -- sh -c 'sleep 0.3'" /dev/null \
		>"$BATS_TEST_TMPDIR/screen" 3>&- </dev/null
	grep -q '[01] of 2 done' "$BATS_TEST_TMPDIR/screen"
}

# ---- man/examples/recover.sh ----

SCRIPT=$ROOT/man/examples/recover.sh

recover() { # COMMAND [ARG...]: in the background, in its own group; pid in $WORKER
	need inotifywait setsid
	spawn setsid sh "$SCRIPT" "$M" "$@" 2>>"$BATS_TEST_TMPDIR/log/work"
	WORKER=$!
	WORKERS+=("$WORKER")
}

@test "the script of the manual finishes existing and new keys" {
	local k
	for k in 'a b' $'x\ny' $'z\n' ' \n ' -dash '*'; do printf 'n\0%s' "$k" >"$M/submit/$k"; done
	# shellcheck disable=SC2016
	recover sh -c '{ printf "%s=" "$1"; cat; printf "\0"; } >>"$RAN"' work
	wait_for 10 empty keys
	for i in {1..30}; do : >"$M/submit/k$i"; done
	wait_for 10 empty keys
	[ "$(tr '\0' '\n' <"$RAN" | grep -c '^k[0-9]*=$')" = 30 ]
	grep -zqxF "a b=n" "$RAN"
	grep -zqF -- "-dash=n" "$RAN"
}

@test "the script of the manual gives back failed keys, and leaves those it has lost" {
	submit bad lost
	# shellcheck disable=SC2016
	recover sh -c 'echo "$1" >>"$RAN"; test "$1" = lost || exit 1
		read -r _ <>"$GO"' work
	wait_for 10 grep -qx lost "$RAN"
	mv "$M/owned/lost" "$M/parked/"
	mv "$M/parked/lost" "$M/recover/"
	mv "$M/recover/lost" "$M/owned/"
	token=$(xattr token "$M/owned/lost")
	echo >"$GO"
	submit later
	wait_for 10 grep -qx later "$RAN"
	[ "$(xattr token "$M/owned/lost")" = "$token" ]
	wait_for 10 grep -qx bad "$RAN"
	wait_for 10 eval "(( \$(grep -cx bad '$RAN') >= 2 ))"
}

@test "two scripts of the manual run each key exactly once" {
	# shellcheck disable=SC2016
	recover sh -c 'echo "$1" >>"$RAN"' work
	recover sh -c "$NOTE" work
	exec 8<>"$M/ctl"
	{ echo submit && seq 60; } >&8
	cat <&8 >/dev/null
	exec 8>&-
	wait_for 20 empty keys
	diff <(seq 60 | sort) <(sort "$RAN")
}

@test "the script of the manual takes no key without a command, and needs a mount" {
	need inotifywait getfattr
	submit k
	run ! sh "$SCRIPT" "$M"
	[[ $output == *usage:* ]]
	run -69 sh "$SCRIPT" "$BATS_TEST_TMPDIR" true
	[ -e "$M/recover/k" ]
}
