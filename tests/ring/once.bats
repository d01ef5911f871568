#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs once: the same line runs on every machine, and the command runs once.

load ../helper
load ../hosts
load ../cluster
load commands

once() { # K ARG...: on node nK, in the background; its id in ${ONCE[K]}
	local k=$1
	shift
	spawn "$RINGFS_BIN" once -m "$(mnt "n$k")" "$@" \
		>"$BATS_TEST_TMPDIR/out$k" 2>"$BATS_TEST_TMPDIR/err$k"
	ONCE[$k]=$!
}

ends() { # K STATUS
	local status=0
	wait_for 20 gone "${ONCE[$1]}"
	wait "${ONCE[$1]}" || status=$?
	((status == $2)) || fail "n$1: status $status, not $2: $(cat "$BATS_TEST_TMPDIR/err$1")"
}

is_offered() { # ID KEY
	[ "$(xattr "$1" "$2" state)" = offered ]
}

# shellcheck disable=SC2016
NOTE='echo "$RINGFS_NODE" >>"$RAN"'
# shellcheck disable=SC2016
WAIT='echo "$RINGFS_NODE" >>"$RAN"; read -r _ <>"$GO"'

@test "once runs the command, and prints nothing; the second time it does nothing" {
	one_node
	run -0 ringfs once backup -- sh -c "$NOTE"
	[ -z "$output" ]
	[ -e "$M/done/backup" ]
	run -0 ringfs once backup -- sh -c "$NOTE"
	[ -z "$output" ]
	ran 1
	run -1 touch "$M/keys/backup"
	rm "$M/done/backup"
	ringfs once backup -- sh -c "$NOTE"
	ran 2
}

@test "the command gets the caller's streams, and its arguments unchanged" {
	one_node
	run -0 --separate-stderr ringfs once k -- sh -c 'cat; echo "$@" >&2' sh -- '*' <<<"from stdin"
	[ "$output" = "from stdin" ]
	[ "$stderr" = "-- *" ]
}

@test "if the command fails, once gives its status and a message, and offers the key again" {
	one_node
	run -3 ringfs once k -- sh -c 'echo "disk full" >&2; exit 3'
	output_is <<-'EOT'
		disk full
		ringfs: once: 'k': the command ended with status 3; given back
	EOT
	run -0 ringfs once k -- sh -c "$NOTE"
	ran 1
	[ -e "$M/done/k" ]
}

@test "a key that has failed too often is parked: status 1 until it is retried" {
	one_node --max-attempts 1
	run -3 ringfs once k -- sh -c 'exit 3'
	[[ $output == *"; parked" ]]
	run -1 ringfs once k -- sh -c "$NOTE"
	[[ $output == *"'k': "*"parked"*"ringfs retry"* ]]
	ran 0
	ringfs retry k
	run -0 ringfs once k -- sh -c "$NOTE"
	ran 1
}

@test "with claims=owner, the owner tries a key again until it is parked" {
	one_node --claims owner --max-attempts 2
	run -3 ringfs once k -- sh -c "$NOTE; exit 3"
	ran 2
	output_is <<-'EOT'
		ringfs: once: 'k': the command ended with status 3; given back
		ringfs: once: 'k': the command ended with status 3; parked
	EOT
	ringfs retry --all
	# shellcheck disable=SC2016 # it fails once more, and then not
	ringfs once k -- sh -c "$NOTE"'; [ $(wc -l <"$RAN") = 4 ]' 2>/dev/null
	[ -e "$M/done/k" ]
}

@test "a command that cannot be run gives 126 or 127, and nothing is submitted" {
	one_node
	run -127 ringfs once k -- no-such-command
	run -126 ringfs once k -- "$BATS_TEST_TMPDIR"
	[ -z "$(ls "$M/keys")" ]
	run -127 ringfs once k -- sh -c no-such-command
	[ "$(getfattr --absolute-names --only-values -n user.ring.attempts \
		"$M/keys/k")" = 0 ] # no failure
	run -64 ringfs once k
	run -64 ringfs once k --
	run -64 ringfs once '' -- true
}

@test "TERM ends the command, and the key is offered again" {
	one_node
	spawn "$RINGFS_BIN" once k -- sh -c "$WAIT" 2>/dev/null
	wait_for 10 ran 1
	kill -TERM $!
	status=0
	wait $! || status=$?
	((status == 143))
	wait_for 10 is_offered a k
}

@test "recover/ neither lists nor announces the keys of once, which an operator can still end" {
	need inotifywait
	local dir name in=() alike=alike@2027-01-05_1d
	one_node --remind 1s
	ringfs queue / backoff=0
	ringfs queue q backoff=0
	wait_for 10 has_announced "$M"
	for dir in "$M" "$M/queues/q"; do
		name=$BATS_TEST_TMPDIR/${dir##*/}
		spawn inotifywait -m -e create,close_write,modify,delete --format %f "$dir/recover" \
			>"$name.events" 2>"$name.errors"
		local watcher=$!
		wait_for 10 grep -q established "$name.errors"
		run -1 ringfs once "${in[@]}" --every 366d backup -- false
		run -1 ringfs once "${in[@]}" single -- false
		touch "$dir/submit/$alike"
		# Wait for a reminder, which the earlier keys would have had, too.
		wait_for 20 eval '(($(wc -l <"$name.events") > 3))'
		kill $watcher
		[ "$(sort -u "$name.events")" = $alike ]
		[ "$(ls "$dir/recover")" = $alike ]
		[ ! -e "$dir/recover/single" ]
		[ "$(<"$M/status/recovering")" = 1 ]
		ringfs list "${in[@]}" | grep -q single
		ringfs history "${in[@]}" backup | grep -q failed
		ringfs finish "${in[@]}" --keep single
		ringfs history "${in[@]}" --retire backup
		[ "$(ls "$dir/keys")" = $alike ]
		in=(-Q q)
	done
}

@test "a caller that cannot take its key in a queue commits no take, and runs when it can" {
	need strace
	one_node
	ringfs queue q paused=1
	spawn env ASAN_OPTIONS=detect_leaks=0 strace -f -o "$BATS_TEST_TMPDIR/calls" -e trace=write \
		"$RINGFS_BIN" once -Q q job -- sh -c "$NOTE"
	local caller=$! index
	has_asked() { (($(grep -c '"take key' "$BATS_TEST_TMPDIR/calls") >= $1)); }
	wait_for 10 has_asked 3
	index=$(<"$M/status/index")
	wait_for 20 has_asked 23
	(($(<"$M/status/index") < index + 10))
	ringfs queue q paused=0
	wait $caller
	ran 1
}

@test "status/recovering does not count a key of once, also after an upgrade and a restart" {
	one_node
	echo once job >"$M/ctl"
	offer k
	[ "$(<"$M/status/recovering")" = 1 ]
	ringfs upgrade
	[ "$(<"$M/status/recovering")" = 1 ]
	kill_node a
	start_node a
	wait_for 10 shows a recover k
	[ "$(<"$M/status/recovering")" = 1 ]
	ringfs once job -- true
	[ "$(<"$M/status/recovering")" = 1 ]
}

@test "once does not look up recover/, which is how the daemon recognizes a recovery script" {
	need strace
	one_node
	local trace=(env ASAN_OPTIONS=detect_leaks=0 strace -f -A -o "$BATS_TEST_TMPDIR/calls" -e trace=%file)
	run -3 "${trace[@]}" "$RINGFS_BIN" once --every 366d k -- sh -c 'exit 3'
	"${trace[@]}" "$RINGFS_BIN" once --every 366d k -- true
	grep -q "$M/keys/k@" "$BATS_TEST_TMPDIR/calls"
	run -1 grep -E '[/"]recover[/"]' "$BATS_TEST_TMPDIR/calls"
}

@test "on three nodes at the same time, it runs once, and all callers end when it is done" {
	cluster 3
	for k in 1 2 3; do once $k job -- sh -c "$WAIT"; done
	wait_for 10 ran 1
	run -1 "$RINGFS_BIN" once -m "$(mnt "$(<"$RAN")")" --no-wait job -- true
	[ -z "$output" ]
	for k in 1 2 3; do ! gone "${ONCE[$k]}" || fail "n$k did not wait"; done
	echo >"$GO"
	for k in 1 2 3; do
		ends $k 0
		[ ! -s "$BATS_TEST_TMPDIR/out$k" ]
		[ ! -s "$BATS_TEST_TMPDIR/err$k" ]
	done
	ran 1
}

@test "with claims=owner, the ring owner runs the command, whoever came first" {
	MEMBER_ARGS=(--claims owner)
	cluster 3
	owner=$("$RINGFS_BIN" route -m "$(mnt n1)" job)
	for k in 1 2 3; do
		[ "n$k" != "$owner" ] || continue
		run -1 timeout 20 "$RINGFS_BIN" once --no-wait -m "$(mnt n$k)" \
			job -- sh -c "$NOTE"
		once $k job -- sh -c "$NOTE"
	done
	wait_for 10 is_offered "$owner" job
	once "${owner#n}" job -- sh -c "$NOTE"
	for k in 1 2 3; do ends $k 0; done
	[ "$(<"$RAN")" = "$owner" ]
}

@test "if it fails on the first node, another one that waits carries on" {
	cluster 3
	# shellcheck disable=SC2016
	once 1 job -- sh -c "$WAIT; exit 3"
	wait_for 10 ran 1
	once 2 job -- sh -c "$NOTE"
	wait_for 10 eval "[ -n \"\$(ps -o pid= --ppid ${ONCE[2]})\" ]"
	echo >"$GO"
	ends 1 3
	ends 2 0
	[ "$(<"$RAN")" = $'n1\nn2' ]
}

@test "failures count wherever they were, and a call during the back-off waits" {
	MEMBER_ARGS=(--max-attempts 4)
	cluster 3
	for k in 1 1 2; do
		run -3 "$RINGFS_BIN" once -m "$(mnt n$k)" job -- sh -c 'exit 3'
		[[ $output == *"given back" ]]
	done
	run -3 "$RINGFS_BIN" once -m "$(mnt n3)" job -- sh -c 'exit 3'
	[[ $output == *"parked" ]]
	[ "$(xattr n3 job attempts)" = 4 ]
}

@test "without a majority, once tells a terminal what it waits for, and runs when it is back" {
	need script
	cluster 3
	split "1 2" 3
	wait_for 10 is n3 isolated
	SHELL=/bin/bash RINGFS=$(mnt n3) spawn script -qefc \
		"$(printf '%q ' "$RINGFS_BIN" once job -- sh -c "$NOTE")" /dev/null \
		</dev/null >"$BATS_TEST_TMPDIR/err3"
	ONCE[3]=$!
	wait_for 10 grep -q yet "$BATS_TEST_TMPDIR/err3"
	heal
	ends 3 0
	ran 1
	[[ $(<"$BATS_TEST_TMPDIR/err3") == \
		"ringfs: once: 'job': cannot take it yet: "*"unreachable"* ]]
}

@test "a key that waits where there are no workers comes to the caller, with its note" {
	cluster 3
	for i in {1..6}; do # some of them are then offered elsewhere
		# shellcheck disable=SC2016
		run -1 ringfs once -m "$(mnt n1)" "job-$i" -- \
			sh -c 'echo "half of $0" >"$RINGFS_NOTE"; exit 1' "$i"
	done
	for i in {1..6}; do
		# shellcheck disable=SC2016
		"$RINGFS_BIN" once -m "$(mnt n2)" "job-$i" -- \
			sh -c 'cat "$RINGFS_MOUNT/owned/$RINGFS_KEY" >>"$RAN"'
	done
	diff <(printf 'half of %s\n' {1..6}) "$RAN"
	[ "$(<"$(mnt n2)/done/job-3")" = "half of 3" ]
}

@test "a single caller gets the key, whichever node owns its part of the ring" {
	cluster 3
	for i in {1..6}; do
		run -0 "$RINGFS_BIN" once -m "$(mnt n2)" "job-$i" -- sh -c "$NOTE"
	done
	ran 6
}

@test "if the machine dies in the middle, another one carries on, and the key is done once" {
	cluster 3
	for k in 1 2 3; do once $k job -- sh -c "$WAIT"; done
	wait_for 10 ran 1
	first=$(<"$RAN")
	kill -KILL "${ONCE[${first#n}]}" # together with its machine
	crash_node "$first"
	wait_for 20 ran 2
	second=$(tail -n 1 "$RAN")
	[ "$first" != "$second" ]
	echo >"$GO"
	for k in 1 2 3; do
		[ "n$k" = "$first" ] || ends $k 0
	done
	ran 2
	ls "$(mnt "$second")/done"
}

# ---- A daemon that hangs ----

# The command ignores TERM, so only KILL ends it in time.
# shellcheck disable=SC2016
BEATS='trap "" TERM; while [ ! -e "$RAN.enough" ]; do
	echo "$(date +%s%3N) $RINGFS_NODE" >>"$RAN"; sleep 0.05; done'

# The times of the first and the last sign of life of the commands on node ID.
signs() { # ID
	awk -v id="$1" '$2 == id { if (!n++) print $1; last = $1 }
		END { print last }' "$RAN"
}

# Stop the daemon where the command runs, until another node runs it, and a
# little longer.
hang() {
	wait_for 10 test -s "$RAN"
	first=$(awk '{ print $2; exit }' "$RAN")
	kill -STOP "$(pid_of "$first")"
	wait_for 20 eval 'awk -v id="$first" "\$2 != id" "$RAN" | grep -q .'
	sleep 1
	kill -CONT "$(pid_of "$first")"
	sleep 0.3 # if the first command still ran, it would show now
	: >"$RAN.enough"
	second=$(awk -v id="$first" '$2 != id { print $2; exit }' "$RAN")
	echo "# $first until $(signs "$first" | tail -n 1), $second from $(signs "$second" | head -n 1)"
	(($(signs "$first" | tail -n 1) < $(signs "$second" | head -n 1)))
}

@test "if the daemon hangs, the command of once ends before another node runs it" {
	cluster 3
	for k in 1 2 3; do once $k job -- sh -c "$BEATS"; done
	hang
	for k in 1 2 3; do ends $k 0; done
	grep -q "'job': this node was cut off, or its daemon hung" \
		"$BATS_TEST_TMPDIR/err${first#n}"
}

# Stop the other nodes until the command on n1 has ended, and let a second run succeed.
lose_lease() {
	wait_for 10 test -s "$RAN"
	kill -STOP "$(pid_of n2)" "$(pid_of n3)"
	wait_for 20 gone "$(<"$RAN")"
	: >"$RAN.enough"
	kill -CONT "$(pid_of n2)" "$(pid_of n3)"
}

# shellcheck disable=SC2016
UNTIL_ENOUGH='echo $$ >>"$RAN"; [ -e "$RAN.enough" ] || exec sleep 600'

@test "the only caller runs its command again after an outage of the quorum" {
	cluster 3
	once 1 job -- sh -c "$UNTIL_ENOUGH" </dev/null
	lose_lease
	ends 1 0
	ran 2
	[ -e "$(mnt n1)/done/job" ]
}

@test "a success that an outage has kept from being recorded is not called a failure" {
	MEMBER_ARGS=(--max-attempts 1)
	cluster 3
	once 1 job -- sh -c "$WAIT" </dev/null
	wait_for 10 ran 1
	split 1 "2 3"
	{ echo >&9; wait_for 30 test -e "$(mnt n2)/parked/job"; } 9<>"$GO"
	heal
	ends 1 1
	grep "'job': it has no result, because" "$BATS_TEST_TMPDIR/err1"
	run ! grep failed "$BATS_TEST_TMPDIR/err1"
}

@test "a command that had input is not run again on the rest of it" {
	cluster 3
	echo order >"$BATS_TEST_TMPDIR/input"
	# shellcheck disable=SC2016
	spawn sh -c 'exec "$@" <"$0"' "$BATS_TEST_TMPDIR/input" \
		"$RINGFS_BIN" once -m "$(mnt n1)" job -- sh -c "read -r _; $UNTIL_ENOUGH" \
		2>"$BATS_TEST_TMPDIR/err1"
	ONCE[1]=$!
	lose_lease
	ends 1 75
	ran 1
	[ ! -e "$(mnt n1)/done/job" ]
}

@test "if the daemon hangs, the command of work ends, too, and work then goes on" {
	cluster 3
	insist touch "$(mnt n1)/submit/job"
	for k in 1 2 3; do
		spawn "$RINGFS_BIN" work -m "$(mnt "n$k")" -- sh -c "$BEATS" \
			2>"$BATS_TEST_TMPDIR/err$k"
		ONCE[$k]=$!
	done
	hang
	wait_for 10 eval '[ -z "$(names n1 keys)" ]'
	for k in 1 2 3; do
		kill -TERM "${ONCE[$k]}"
		ends $k 0
	done
}

@test "if the daemon hangs for less than its --restart-grace, the command goes on" {
	MEMBER_ARGS=(--restart-grace 20000)
	cluster 3
	for k in 1 2 3; do once $k job -- sh -c "${BEATS#*; }"; done # without the trap
	wait_for 10 test -s "$RAN"
	first=$(awk '{ print $2; exit }' "$RAN")
	kill -STOP "$(pid_of "$first")"
	sleep 5 # twice its lease
	kill -CONT "$(pid_of "$first")"
	wait_for 10 is "$first" ready
	sleep 1 # a second command would show now
	: >"$RAN.enough"
	for k in 1 2 3; do ends $k 0; done
	[ "$(awk '{ print $2 }' "$RAN" | sort -u)" = "$first" ]
	# once warns if its periodic ping was sent just as the daemon stopped.
	run -1 grep -vxF 'ringfs: once: the daemon does not answer; waiting for it' \
		"$BATS_TEST_TMPDIR/err${first#n}"
}

# shellcheck disable=SC2016
@test "once refuses the name of a submitted job, which stays for its worker" {
	one_node
	local queue
	for queue in '' q; do
		ringfs submit -Q "$queue" --note mine k
		run -78 ringfs once -Q "$queue" k -- sh -c "$NOTE"
		[[ $output == *'a job of that name exists'* ]]
		ringfs cancel -Q "$queue" k
		run -1 ringfs once -Q "$queue" k -- sh -c "$NOTE"
		ringfs retry -Q "$queue" k
		run -78 ringfs once -Q "$queue" k -- sh -c "$NOTE"
		# While it runs, too.
		run -0 ringfs work -Q "$queue" --once -- \
			sh -c 'cat; "$0" once -Q "$RINGFS_QUEUE" k -- true 2>&-; echo " $?"' "$RINGFS_BIN"
		[[ $output == mine*' 78' ]]
	done
	[ ! -s "$RAN" ]
}

@test "once takes over a claim that was given back" {
	one_node
	touch "$M/keys/k"
	mv "$M/owned/k" "$M/recover/"
	run -0 ringfs once k -- sh -c "$NOTE"
	ran 1
}

@test "once waits for a claim, and accepts a name that was put into done/ by hand" {
	one_node
	touch "$M/keys/k"
	run -1 ringfs once --no-wait k -- sh -c "$NOTE"
	mv "$M/owned/k" "$M/done/"
	run -0 ringfs once k -- sh -c "$NOTE"
	[ ! -s "$RAN" ]
}
