# SPDX-License-Identifier: MIT
# Tests of the plain files that any set of command-line tools must pass. They are run
# by workers/toolsets.bats for GNU and BusyBox, and by uutils.bats.
# shellcheck shell=bash

TOOL_NAMES='cat chmod cp dd flock grep head install ls mkdir mkfifo mktemp mv realpath rm seq sh
	sleep stat tail tee touch truncate wc xargs'

local_setup() {
	need fuse inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
	WORKERS=()
}

local_teardown() {
	local pid
	for pid in "${WORKERS[@]}"; do kill -KILL -- "-$pid" 2>/dev/null || true; done
	cd /
}

# Put the tools of a multi-call binary first in PATH.
use_tools() { # BINARY
	local name
	need "$1"
	mkdir tools
	for name in $("$1" --list); do
		[[ " ${TOOL_NAMES//[$'\n\t']/ } " != *" $name "* ]] ||
			ln -s "$(command -v "$1")" "tools/$name"
	done
	PATH=$PWD/tools:$PATH
	[ "$(command -v cat)" = "$PWD/tools/cat" ]
}

start_worker() { # COMMAND...
	spawn setsid "$@" 2>>log/workers
	WORKERS+=($!)
}

# Read through a pipe, which is when cat uses splice(2) or sendfile(2).
holds() { # FILE EXPECTED_FILE
	# shellcheck disable=SC2002
	cat "$1" | cmp - "$2"
}

claims_have_one_winner() {
	local claim n=0 i pids
	# shellcheck disable=SC2016  # the inner shell's
	for claim in 'touch "$1"' 'echo x >"$1"' 'set -C; : >"$1"' 'cp note "$1"'; do
		n=$((n + 1)) pids=()
		for i in {1..8}; do
			spawn sh -c "{ $claim; } && echo $i >>winners.$n" sh "$M/keys/race$n" 2>/dev/null
			pids+=($!)
		done
		wait "${pids[@]}" || true
		[ "$(wc -l <"winners.$n")" = 1 ] || fail "$claim: $(<"winners.$n")"
		run ! sh -c "$claim" sh "$M/keys/race$n"
	done
	cp -a note "$M/keys/copied"
	holds "$M/owned/copied" note
}

notes_are_written_and_read() {
	touch "$M/keys/k"
	cat note >"$M/owned/k"
	holds "$M/keys/k" note
	echo short | tee "$M/owned/k" >want
	echo more | tee -a "$M/owned/k" >>want
	holds "$M/keys/k" want
	cp -p note "$M/owned/k"
	cp "$M/keys/k" copy
	cmp copy note
	[ "$(tail -n 1 "$M/keys/k")" = 10000 ]
	[ "$(wc -c <"$M/keys/k")" = "$(stat -c %s note)" ]
	echo scratch >"$M/owned/.k"
	mv "$M/owned/.k" "$M/owned/k"
	[ "$(cat "$M/keys/k")" = scratch ]
}

keys_are_finished() {
	touch "$M/keys/removed" "$M/keys/recorded" "$M/keys/failed"
	rm "$M/owned/removed"
	mv "$M/owned/recorded" "$M/done/"
	mv "$M/owned/failed" "$M/parked/"
	[ ! -e "$M/keys/removed" ]
	[ "$(ls "$M/done")" = recorded ]
	run ! touch "$M/keys/recorded"
	mv "$M/parked/failed" "$M/recover/"
	retry_on ENOENT,EROFS mv "$M/recover/failed" "$M/owned/"
	rm -f "$M/owned/failed"
	[ ! -e "$M/keys/failed" ]
}

# Return whether ringfs-limits(7) says that this copy can complain about its closed file.
# shellcheck disable=SC2154 # run sets status
is_known_error() { # COMMAND ROOT
	[[ $1 == 'cp -'* && $(cp --version 2>&1) == *uutils* ]] ||
		[[ $2 == */again && $status == 0 && $output == *"can't preserve"* ]]
}

# Each way to submit reports no error, and submits the whole note.
jobs_are_submitted() { # ROOT
	local how n=0
	# shellcheck disable=SC2016  # the inner shell's
	for how in 'cat note >"$1"' 'cp note "$1"' 'cp -p note "$1"' 'cp -a note "$1"' \
		'install -m 644 note "$1"' 'cp note moved && mv moved "$1"'; do
		n=$((n + 1))
		run sh -c "$how" sh "$1/submit/job$n"
		is_known_error "$how" "$1" || [[ $status == 0 && -z $output ]] ||
			fail "$how into $1: $status: $output"
		wait_for 10 test -e "$1/recover/job$n"
		holds "$1/recover/job$n" note
	done
	touch "$1/submit/empty"
	wait_for 10 test -e "$1/recover/empty"
}

streams_are_read() {
	mkdir "$M/queues/streams"
	cp note "$M/queues/streams/submit/k"
	cat 0<>"$M/queues/streams/next" | cmp - note
	ringfs work -m "$M" -Q streams --once -- sh -c cat >/dev/null
	holds "$M/queues/streams/output/k" note
	start_worker "$RINGFS_BIN" serve -m "$M" count -- sh -c 'cat | wc -l'
	echo 0 >want
	wait_for 10 holds "$M/call/count/k" want
	[ "$(ringfs call -m "$M" count k <note)" = 10000 ]
}

test_plain_files() {
	one_node
	seq 10000 >note
	mkdir "$M/queues/plain" "$M/queues/again"
	ringfs queue -m "$M" again again=1 >/dev/null
	claims_have_one_winner
	notes_are_written_and_read
	keys_are_finished
	jobs_are_submitted "$M"
	jobs_are_submitted "$M/queues/plain"
	jobs_are_submitted "$M/queues/again"
	streams_are_read
}

# The first attempt saves a checkpoint and fails, and the second resumes from it.
test_recover_script() {
	one_node
	seq 10000 >note
	cat >job <<-'EOF'
		cat >>"notes.$1"
		[ -e "failed.$1" ] || { touch "failed.$1"; echo half >"$RINGFS_NOTE"; exit 1; }
	EOF
	cp note "$M/submit/before"
	start_worker sh "$ROOT/man/examples/recover.sh" "$M" sh job
	wait_for 20 test ! -e "$M/keys/before"
	cp note "$M/submit/after"
	wait_for 20 test ! -e "$M/keys/after"
	echo half >>note
	cmp note notes.before
	cmp note notes.after
	kill "${WORKERS[0]}"
	exits_with 0 "${WORKERS[0]}"
}

# The tools differ only in the words of an error message, and the width of columns.
test_readme() {
	sed 's/^touch: .*: File exists$/touch: ... exists/; /^n1  n2/s/  /...  /g' \
		"$ROOT/README.md" >README.md
	play_readme "$PWD"
}
