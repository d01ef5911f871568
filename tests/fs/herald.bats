#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What the herald announces: row by row of the table of inotify events, then in
# bulk, then while the herald is stopped, slow or killed, and finally to common
# watchers. Each event must come exactly once, and listings must be right
# whatever the herald does. SEED replays the random parts.

load ../helper

local_setup() {
	need fuse
	M=$BATS_TEST_TMPDIR/a/mnt
	MARK=$BATS_TEST_TMPDIR/mark
	EVENTS=$BATS_TEST_TMPDIR/events
	SEED=${SEED:-$((EPOCHSECONDS % 32768))}
	RANDOM=$SEED
	mkdir "$MARK"
	cd "$BATS_TEST_TMPDIR" || return
	start_node a
}

local_teardown() {
	for pid in "${OTHERS[@]}"; do
		kill -CONT "$pid" 2>/dev/null && kill "$pid" || true
	done
	cd /
}

other() { # COMMAND...: in the background, until the test ends
	spawn "$@"
	OTHERS+=($!)
}

watch() { # [-a] PATH...: below the mount; see tests/tools/watch.c
	local flags=()
	[ "$1" != -a ] || { flags=(-a) && shift; }
	[ -d "$M/keys" ] # once looked up, these keep the herald busy, too
	[ -d "$M/owned" ]
	other "$TOOLS/watch" "${flags[@]}" "$MARK" "${@/#/$M/}" >"$EVENTS"
	WATCHER=$!
	wait_for 10 grep -qx watching "$EVENTS"
}

heard() { # DIR EVENT [NAME]
	grep -qxF -- "$*" "$EVENTS"
}

owes() { # NUMBER
	[ "$(sed -n 's/^ringfs_herald_waiting //p' "$M/status/metrics.prom")" = "$1" ]
}

# Waits until $EVENTS has everything that was announced so far, by sending a
# mark after it.
catch_up() {
	local mark=$MARK/$((++MARKS))
	: >"$mark"
	wait_for 10 heard mark CREATE "$MARKS"
}

# Waits until the herald has announced everything, and the watcher has printed
# it.
all_is_said() {
	wait_for 30 owes 0
	catch_up
}

# The same while nobody is watching yet.
nothing_is_owed() {
	wait_for 30 owes 0
}

owes_more_than() { # NUMBER
	(($(sed -n 's/^ringfs_herald_waiting //p' "$M/status/metrics.prom") > $1))
}

# Compares the events of DIRs, in order and without the marks, with standard
# input. Cookies are printed as the word "cookie"; the last one must come twice.
said_is() {
	run -0 awk '$1 == "mark" || $1 == "watching" { next }
		$4 { seen[$4]++; last = $4; $4 = "cookie" } { print }
		END { if (last) exit seen[last] != 2 }' "$EVENTS"
	output_is
}

said() { # DIR EVENT: prints the names, as often as they were heard, sorted
	awk -v d="$1" -v e="$2" '$1 == d && $2 == e { print $3 }' "$EVENTS" |
		sort
}

once_each() { # DIR EVENT: heard exactly the names on standard input, each once
	diff --label wanted --label heard <(sort) <(said "$@") |
		head -n 20 >&2
	return "${PIPESTATUS[0]}"
}

batch() { # VERB: for the names on standard input; all must succeed
	exec 8<>"$M/ctl"
	{ echo "$1" && cat; } >&8
	! grep -v '^ok ' <&8 || fail "$1 is refused"
	exec 8>&-
}

listed() { # DIR: prints the number of entries
	find "$M/$1" -mindepth 1 -printf x | wc -c
}

empty() { # DIR
	[ -z "$(ls "$M/$1")" ]
}

# ---- The table ----

@test "CREATE: a claim is announced in keys by the kernel, in owned by the herald" {
	watch -a keys owned
	mkfifo go
	(exec >"$M/keys/k" && read -r _ <go) 3>&- &
	wait_for 10 heard owned CREATE k
	echo >go
	wait $!
	all_is_said
	run -0 grep '^owned' "$EVENTS"
	output_is <<<"owned CREATE k"
	run -0 grep '^keys' "$EVENTS"
	output_is <<-EOT
		keys CREATE k
		keys OPEN k
		keys CLOSE_WRITE k
	EOT
}

announced() {
	sed -n 's/^ringfs_herald_announced_total //p' "$M/status/metrics.prom"
}

@test "keys are announced only in directories that were looked up" {
	seq 5000 | batch submit
	nothing_is_owed
	(($(announced) < 5000))
	watch recover
	echo late | batch submit
	all_is_said
	echo late | once_each recover CREATE
}

@test "CREATE: a submitted key is announced in keys and recover, and nowhere else" {
	watch -a keys recover owned
	batch submit <<<k
	wait_for 10 heard recover CLOSE_WRITE k
	all_is_said
	run -0 sort "$EVENTS"
	output_is <<-EOT
		keys CREATE k
		mark CLOSE_WRITE 1
		mark CREATE 1
		mark OPEN 1
		recover CLOSE_WRITE k
		recover CREATE k
		recover MODIFY k
		recover OPEN k
		watching
	EOT
}

@test "DELETE: rm in one directory is announced in the others that show the key" {
	touch "$M/keys/a" "$M/keys/b"
	batch submit <<<c
	nothing_is_owed
	watch keys owned recover
	rm "$M/owned/a"
	rm "$M/keys/b"
	rm "$M/recover/c"
	all_is_said
	for d in keys owned recover; do
		case $d in
		keys) printf '%s\n' a b c ;;
		owned) printf '%s\n' a b ;;
		*) echo c ;;
		esac | once_each $d DELETE
	done
}

@test "DELETE_SELF: on the file itself, only the remover's own directory reports it" {
	touch "$M/keys/k" "$M/keys/l"
	nothing_is_owed
	watch keys/k keys/l
	rm "$M/keys/k"
	rm "$M/owned/l" # the herald removes another file of that name
	all_is_said
	said_is <<-EOT
		k DELETE_SELF
		k IGNORED
	EOT
}

@test "MODIFY: a note is announced in keys, with no ATTRIB and no CLOSE" {
	touch "$M/keys/k"
	nothing_is_owed
	watch -a keys owned
	echo note >>"$M/owned/k"
	wait_for 10 heard keys MODIFY k
	all_is_said
	run -0 grep '^keys' "$EVENTS"
	output_is <<<"keys MODIFY k"
	run -0 grep '^owned' "$EVENTS"
	output_is <<-EOT
		owned OPEN k
		owned MODIFY k
		owned CLOSE_WRITE k
	EOT
}

@test "MODIFY: status/events is announced at every change" {
	watch status
	touch "$M/keys/k"
	wait_for 10 heard status MODIFY events
	all_is_said
	grep -qx 'claims 1' "$M/status/events"
	run -1 grep -v 'MODIFY events$' <(grep ^status "$EVENTS")
}

@test "MODIFY: status/state is announced when the node can no longer write" {
	need strace
	watch status
	other strace -qq -f -p "$(pid_of a)" -e trace=fdatasync,fsync \
		-e inject=fdatasync,fsync:error=EIO -o injected
	wait_for 10 grep -q '^TracerPid:.[1-9]' "/proc/$(pid_of a)/status"
	# Its threads are stopped one by one.
	# shellcheck disable=SC2016
	wait_for 10 sh -c '! touch "$0/keys/$$" 2>/dev/null' "$M"
	wait_for 10 heard status MODIFY state
	[ "$(<"$M/status/writable")" = 0 ]
	kill "${OTHERS[-1]}"
	wait_for 10 gone "${OTHERS[-1]}"
}

@test "ATTRIB, OPEN, ACCESS, CLOSE: only where the caller did it" {
	watch -a keys owned
	touch "$M/keys/k"
	[ -z "$(cat "$M/keys/k")" ]
	wait_for 10 heard owned CREATE k
	all_is_said
	run -0 grep -c '^owned ' "$EVENTS"
	output_is <<<1
	heard keys ATTRIB k
	heard keys CLOSE_NOWRITE k
}

@test "MOVED: take, give back and park are pairs with one cookie" {
	batch submit <<<k
	wait_for 10 test -e "$M/recover/k"
	nothing_is_owed
	watch recover owned parked
	mv "$M/recover/k" "$M/owned/"
	mv "$M/owned/k" "$M/parked/"
	mv "$M/parked/k" "$M/recover/"
	all_is_said
	said_is <<-EOT
		recover MOVED_FROM k cookie
		owned MOVED_TO k cookie
		owned MOVED_FROM k cookie
		parked MOVED_TO k cookie
		parked MOVED_FROM k cookie
		recover MOVED_TO k cookie
		recover CREATE k
		recover MODIFY k
	EOT
}

@test "MOVED: an event that turned out wrong is corrected: a key given back waits" {
	batch submit <<<k
	wait_for 10 test -e "$M/recover/k"
	mv "$M/recover/k" "$M/owned/"
	nothing_is_owed
	watch recover owned
	mv "$M/owned/k" "$M/recover/"
	wait_for 10 heard recover CREATE k
	all_is_said
	said_is <<-EOT
		owned MOVED_FROM k cookie
		recover MOVED_TO k cookie
		recover DELETE k
		recover CREATE k
		recover MODIFY k
	EOT
}

@test "a key given back for the last time is announced in parked" {
	stop_node a
	rm -r a/state
	start_node a --max-attempts 1
	batch submit <<<k
	wait_for 10 test -e "$M/recover/k"
	mv "$M/recover/k" "$M/owned/"
	nothing_is_owed
	watch owned recover parked
	mv "$M/owned/k" "$M/recover/"
	wait_for 10 heard parked CREATE k
	all_is_said
	once_each owned MOVED_FROM <<<k
	once_each recover MOVED_TO <<<k
	once_each recover DELETE <<<k
	once_each parked CREATE <<<k
}

@test "UNMOUNT and IGNORED: at umount, and with persistent=no when the daemon is killed" {
	local dirs=(keys owned recover release parked submit peers status)
	watch "${dirs[@]}"
	ringfs umount "$M"
	for d in "${dirs[@]}"; do
		wait_for 10 heard "$d" UNMOUNT
		wait_for 10 heard "$d" IGNORED
	done
	wait "$(pid_of a)"
	start_node a -o persistent=no
	watch "${dirs[@]}"
	kill_node a
	for d in "${dirs[@]}"; do wait_for 10 heard "$d" IGNORED; done
}

@test "negative control: while the herald is stopped there are no events, then all of them" {
	echo >"$M/keys/old"
	echo >"$M/keys/noted"
	nothing_is_owed
	watch keys owned recover
	herald=$(herald_of a)
	kill -STOP "$herald"
	batch claim <<<new
	batch submit <<<job
	rm "$M/owned/old"
	echo note >>"$M/owned/noted"
	wait_for 10 test -e "$M/recover/job"
	[ -e "$M/owned/new" ]
	wait_for 10 owes_more_than 5
	catch_up
	said_is <<-EOT
		owned DELETE old
		owned MODIFY noted
	EOT
	kill -CONT "$herald"
	all_is_said
	once_each keys CREATE <<<$'job\nnew'
	once_each owned CREATE <<<new
	once_each recover CREATE <<<job
	once_each keys DELETE <<<old
	heard keys MODIFY noted # equal records that wait are merged
}

# ---- In bulk ----

@test "100,000 keys of one batch: each CREATE once" {
	local n=100000
	! nm "$RINGFS_BIN" | grep -q __asan || n=20000
	watch recover
	seq $n | batch submit
	wait_for 60 owes 0
	catch_up
	seq $n | once_each recover CREATE
	[ "$(listed recover)" = $n ]
	run -1 grep Q_OVERFLOW "$EVENTS"
}

@test "the herald has priority, if it may" {
	local want
	want=$(sh -c 'renice -n -19 $$ >/dev/null 2>&1; nice')
	herald_has() { [ "$(ps -o ni= -p "$(herald_of a)")" -eq "$1" ]; }
	wait_for 10 herald_has "$want"
}

@test "so has the daemon, unless the user has chosen one; a backup has none" {
	local want pid
	want=$(sh -c '[ "$(nice)" != 0 ] || renice -n -15 $$ >/dev/null 2>&1; nice')
	nice_is() { [ "$(ps -o ni= -p "$1")" -eq "$2" ]; }
	nice_is "$(pid_of a)" "$want"
	ON="nice -n 3" start_node b
	nice_is "$(pid_of b)" "$(nice -n 3 nice)"

	for i in {1..20}; do head -c 65536 /dev/zero >"$M/keys/$i"; done
	exec {ctl}<>"$M/ctl"
	echo backup >&"$ctl" # and nobody reads it
	pid=$(herald_of a | tail -n 1)
	wait_for 10 grep -qx ringfs-backup "/proc/$pid/comm"
	wait_for 10 nice_is "$pid" $((want < 0 ? 0 : want))
	exec {ctl}>&-
}

# rename(2) does nothing if the kernel considers both names as one file (fuse 7).
@test "announced names are different files, even if nobody has looked them up" {
	printf '%s\n' a b | batch claim
	nothing_is_owed
	run ! perl -e 'rename($ARGV[0], $ARGV[1]) or die $!' "$M/owned/a" "$M/owned/b"
	[[ $output == 'Operation not permitted'* ]] # so the daemon was asked
}

@test "the first use of an announced name takes one lookup" {
	printf '%s\n' 5.14 "$(uname -r)" | sort -CV || skip "Linux ignores inode generations"
	local io before
	io=/proc/$(pid_of a)/task/$(pid_of a)/io # the loop writes little but replies
	watch owned
	seq 1000 | batch claim
	all_is_said
	before=$(awk '/^syscw/ { print $2 }' "$io")
	seq -f "$M/owned/%.0f" 1000 | xargs stat >/dev/null
	(($(awk '/^syscw/ { print $2 }' "$io") - before < 1500))
	seq 1000 | once_each owned CREATE
}

@test "a name that was looked up before still gets its CREATE" {
	run -2 ls "$M/recover/k" "$M/keys/k" "$M/owned/k"
	watch keys owned recover
	batch submit <<<k
	batch claim <<<c
	all_is_said
	once_each recover CREATE <<<k
	once_each owned CREATE <<<c
	once_each keys CREATE <<<$'c\nk'
}

@test "a key that is looked up and held open before its CREATE still gets it" {
	watch keys owned recover
	herald=$(herald_of a)
	kill -STOP "$herald"
	batch submit <<<k
	batch claim <<<c
	wait_for 10 test -e "$M/recover/k"
	mkfifo held
	(exec 4<"$M/recover/k" 5<"$M/keys/k" 6>>"$M/owned/c" 7<"$M/keys/c" &&
		: >opened && read -r _ <held && echo note >&6) 3>&- &
	wait_for 10 test -e opened
	kill -CONT "$herald"
	all_is_said
	once_each recover CREATE <<<k
	once_each owned CREATE <<<c
	once_each keys CREATE <<<$'c\nk'
	echo >held
	wait $! # the open file is still the key
	[ "$(<"$M/keys/c")" = note ]
}

@test "a key that another process holds open gets its CREATE when it is offered again" {
	batch submit <<<k
	wait_for 10 test -e "$M/recover/k"
	exec 7<"$M/recover/k" 8<"$M/keys/k"
	mv "$M/recover/k" "$M/owned/"
	nothing_is_owed
	watch recover
	mv "$M/owned/k" "$M/recover/"
	wait_for 10 heard recover CREATE k
	exec 7<&- 8<&-
}

@test "an overflow is reported, and a new listing has everything" {
	local n=$(($(</proc/sys/fs/inotify/max_queued_events) + 4000))
	watch recover
	kill -STOP "$WATCHER"
	seq $n | batch submit
	wait_for 30 owes 0
	kill -CONT "$WATCHER"
	wait_for 10 heard - Q_OVERFLOW
	(($(said recover CREATE | wc -l) < n))
	diff <(ls "$M/recover" | sort) <(seq $n | sort)
}

# ---- A herald that is stopped, slow or dead ----

# The load of these tests: COUNT batches of 50 keys, with pauses in between. All
# keys must be listed at once. Every third batch is finished again.
run_load() { # COUNT
	local i n=0
	for ((i = 1; i <= $1; i++)); do
		seq -f "$i.%g" 50 | batch submit
		((n += 50))
		[ "$(listed recover)" = $n ] || fail "batch $i is not listed"
		if ((i % 3 == 0)); then
			seq -f "$i.%g" 50 | batch finish
			((n -= 50))
			[ "$(listed recover)" = $n ] || fail "batch $i is not gone"
		fi
		sleep "0.0$((RANDOM % 9))"
	done
}

# Checks the events of the load: none may come twice. Names that remain must
# have a CREATE. Names that are gone may have a CREATE only with a DELETE; a
# late watcher may have got the DELETE alone, or nothing.
load_was_heard() { # COUNT
	run -0 sh -c 'grep "^recover " "$1" | sort | uniq -d' sh "$EVENTS"
	output_is <<<""
	diff <(for ((i = 1; i <= $1; i++)); do
		((i % 3 == 0)) || seq -f "$i.%g" 50
	done | sort) <(said recover CREATE | awk -F. '$1 % 3')
	run -0 comm -13 <(said recover DELETE) <(said recover CREATE |
		awk -F. '$1 % 3 == 0')
	output_is <<<""
}

@test "killed again and again: listings are right, and each event comes once" {
	echo "# seed $SEED" >&3
	watch recover
	(
		for ((i = 0; i < 10; i++)); do
			sleep "0.$((RANDOM % 10))5"
			kill -KILL "$(herald_of a)" 2>/dev/null || true
		done
	) 3>&- &
	run_load 40
	wait $!
	all_is_said
	load_was_heard 40
	grep -qE '^ringfs_herald_restarts_total ([5-9]|10)$' \
		"$M/status/metrics.prom"
}

@test "killed in the middle of 20,000 announcements, each event comes once" {
	watch recover
	local n=0 kills=0
	# However fast the herald is, it gets work until it was killed three times.
	while ((kills < 3 && n < 200000)); do
		seq $((n + 1)) $((n += 20000)) >"$BATS_TEST_TMPDIR/names"
		batch submit <"$BATS_TEST_TMPDIR/names"
		while ((kills < 50)) && ! owes 0; do
			kill -KILL "$(herald_of a)" 2>/dev/null || true
			kills=$((kills + 1))
			sleep "0.1$((RANDOM % 10))"
		done
	done
	((kills > 2))
	all_is_said
	seq $n | once_each recover CREATE
}

@test "stopped for 2 s: listings are right, and each event comes once" {
	watch recover
	run_load 3
	all_is_said
	herald=$(herald_of a)
	kill -STOP "$herald"
	begin=${EPOCHREALTIME/./}
	seq 300 | batch submit
	[ "$(listed recover)" = 400 ]
	catch_up
	run -1 grep -x 'recover CREATE [0-9]*' "$EVENTS"
	wait_for 10 eval '((${EPOCHREALTIME/./} - begin > 2000000))'
	kill -CONT "$herald"
	all_is_said
	sed -i '/^recover .* [0-9]*[.]/d' "$EVENTS"
	seq 300 | once_each recover CREATE
	[ "$herald" = "$(herald_of a)" ]
}

@test "killed while its socket is full: the daemon goes on, and each event comes once" {
	watch recover
	herald=$(herald_of a)
	kill -STOP "$herald"
	# One by one, so that each record has a packet of its own.
	for ((i = 1; i <= 300; i++)); do : >"$M/submit/$i"; done
	kill -KILL "$herald" || gone "$herald" # it is replaced after 10 s
	for ((; i <= 350; i++)); do : >"$M/submit/$i"; done
	wait_for 20 heard recover CREATE 350
	all_is_said
	seq 350 | once_each recover CREATE
}

@test "holes 10: a herald that is stopped for more than 10 s is replaced, and each event comes once" {
	watch recover
	herald=$(herald_of a)
	kill -STOP "$herald"
	seq 300 | batch submit
	[ "$(listed recover)" = 300 ]
	wait_for 20 gone "$herald"
	wait_for 20 owes 0
	catch_up
	seq 300 | once_each recover CREATE
}

@test "slow: the load does not wait for it, and each event comes once" {
	watch recover
	herald=$(herald_of a)
	(
		while [ ! -e enough ] && kill -STOP "$herald"; do
			sleep 0.1
			kill -CONT "$herald"
			sleep 0.01
		done
	) 3>&- &
	run_load 30
	: >enough
	wait $!
	all_is_said
	load_was_heard 30
}

@test "preempted: its MODIFY does not cut off a note that has grown since" {
	need python3
	touch "$M/keys/k"
	run -0 python3 "$BATS_TEST_DIRNAME/preempted.py" "$M" "$(herald_of a)"
	[ -z "$output" ]
}

@test "stopped after a MODIFY: the note is read before the herald is replaced" {
	need strace
	touch "$M/keys/k"
	nothing_is_owed
	watch keys
	herald=$(herald_of a)
	other strace -f -p "$herald" -e trace=utimensat -o injected \
		-e inject=utimensat:delay_exit=600s 2>attached
	wait_for 10 grep -q attached attached
	echo -n first >>"$M/owned/k"
	wait_for 10 heard keys MODIFY k
	echo -n second >>"$M/owned/k"
	[ "$(<"$M/keys/k")" = firstsecond ]
	run -1 grep 'it is replaced' "$(log_of a)"
	kill "${OTHERS[-1]}"
	nothing_is_owed
}

# ---- Scripts, and the usual watchers ----

# Submits COUNT keys, in bursts of random length with random pauses. For each
# key, a line "KEY SECONDS" with the time before its submission is written to
# "given"; WORK writes the time of its work to "worked".
random_load() { # COUNT
	local n=0 i burst
	while ((n < $1)); do
		burst=$((RANDOM % 8 + 1))
		for ((i = 0; i < burst && n < $1; i++)); do
			echo "$((++n)) $EPOCHREALTIME" >>given
			: >"$M/submit/$n"
		done
		sleep "0.$((RANDOM % 3))$((RANDOM % 10))"
	done
}

# Checks that every submitted key was worked on, once, and that none waited for
# more than SECONDS after it was submitted and the one before it was done.
done_within() { # SECONDS
	wait_for 30 empty keys
	diff <(cut -d" " -f1 given | sort) <(cut -d" " -f1 worked | sort)
	sort given | join - <(sort worked) | sort -k 3 | awk -v max="$1" '
		$3 - ($2 > last ? $2 : last) > max { print "too late:", $0; bad = 1 }
		{ last = $3 } END { exit bad }' || fail "a key had to wait"
}

# shellcheck disable=SC2016
WORK='echo "$1 $(date +%s.%N)" >>worked'

# bats test_tags=timed
@test "arm, list, work, wait: the script of the manual is never late" {
	need inotifywait getfattr
	echo "# seed $SEED" >&3
	other setsid sh "$ROOT/man/examples/recover.sh" "$M" \
		sh -c "$WORK" work
	random_load 60
	done_within $((5 * PATIENCE))
	kill -- "-${OTHERS[-1]}"
}

# bats test_tags=timed
@test "list, work, wait with a limit: the one-shot form loses nothing" {
	need inotifywait
	echo "# seed $SEED" >&3
	worker() {
		while [ -d "$M/recover" ]; do
			for k in "$M"/recover/*; do
				k=${k##*/}
				mv "$M/recover/$k" "$M/owned/" 2>/dev/null || continue
				sh -c "$WORK" work "$k" || continue
				rm "$M/owned/$k"
			done
			inotifywait -qq -t 2 -e create -e moved_to -e unmount \
				"$M/recover" || true
		done
	}
	worker 3>&- &
	random_load 60
	done_within $((5 * PATIENCE)) # 2 s, and time for the work
	stop_node a
	wait $! || true
	start_node a
}

# bats test_tags=timed
@test "a path unit with DirectoryNotEmpty: checked when armed, at events, and after each run" {
	need inotifywait
	echo "# seed $SEED" >&3
	: >"$M/submit/0" # before the unit is armed
	echo "0 $EPOCHREALTIME" >>given
	check() { # the service runs as long as it finds files
		local k
		while ! empty recover; do
			for k in "$M"/recover/*; do
				k=${k##*/}
				mv "$M/recover/$k" "$M/owned/" || continue
				sh -c "$WORK" work "$k" || continue
				rm "$M/owned/$k"
			done
		done
	}
	path_unit() {
		export RINGFS_TEST=$BATS_TEST_TMPDIR
		coproc inotifywait -m -e delete_self -e move_self -e attrib \
			-e create -e moved_to -e unmount "$M/recover" 2>&1
		local watcher=$COPROC_PID
		while read -r line; do
			case $line in
			*established*) check ;;
			*" CREATE "* | *" MOVED_TO "*) check ;;
			*UNMOUNT*) kill "$watcher" ;;
			esac
		done <&"${COPROC[0]}"
	}
	path_unit 3>&- &
	random_load 60
	done_within $((5 * PATIENCE))
	stop_node a
	wait $! || true
	start_node a
}

@test "inotifywait -m with a custom format reports keys that come and go" {
	need inotifywait
	other inotifywait -q -m -e create -e delete --format '%e %f' "$M/recover" \
		>heard
	# shellcheck disable=SC2016
	wait_for 10 sh -c ': >"$0/submit/arm$$"; sleep 0.05; [ -s heard ]' "$M"
	seq 100 | batch submit
	wait_for 10 grep -qx "CREATE 100" heard
	seq 100 | batch finish
	wait_for 10 grep -qx "DELETE 100" heard
	for e in CREATE DELETE; do
		diff <(seq 100) <(sed -n "/arm/d; s/^$e //p" heard)
	done
}

@test "fsnotifywait gets the herald's events, where fanotify can watch a FUSE mount" {
	need fsnotifywait root
	other fsnotifywait -m -e create -e delete --format '%e %f' "$M/recover" \
		>heard 2>said
	wait_for 10 grep -q . said
	if grep -qE "not supported|Invalid" said; then
		skip "this kernel's fanotify refuses FUSE: $(tail -n 1 said)"
	fi
	wait_for 10 grep -q established said
	batch submit <<<k
	wait_for 10 grep -qx "CREATE k" heard
	batch finish <<<k
	wait_for 10 grep -qx "DELETE k" heard
}

@test "entr runs its command when a note is written, and ends when a key comes" {
	need entr
	touch "$M/keys/k"
	echo "$M/owned/k" >files
	echo "$M/recover" >dirs
	other sh -c 'exec entr -nps "echo >>ran" <files'
	# It does not report when it is armed.
	# shellcheck disable=SC2016
	wait_for 10 sh -c 'echo note >"$0/owned/k"; sleep 0.1; [ -s ran ]' "$M"
	spawn sh -c 'exec entr -dnp true <dirs'
	for i in {1..50}; do
		: >"$M/submit/k$i"
		sleep 0.1
		! gone $! || break
	done
	exits_with 2 $!
}

@test "tail -F of keys/K shows what is appended through owned/K" {
	echo one >"$M/keys/k"
	other tail -n +1 -F "$M/keys/k" >followed 2>/dev/null
	wait_for 10 grep -qx one followed
	echo two >>"$M/owned/k"
	wait_for 10 grep -qx two followed
	diff followed - <<<$'one\ntwo'
}
