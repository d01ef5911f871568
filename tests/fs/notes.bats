#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A note is a checkpoint: the old one stays until a new one is accepted, and only the
# node that has the key can write it.
load ../helper

local_setup() {
	need fuse
	one_node
	cd "$BATS_TEST_TMPDIR" || return
	head -c 65537 /dev/urandom >big
	echo checkpoint >"$M/keys/k"
}

local_teardown() {
	cd /
}

is_refused() { # MESSAGE COMMAND: and the checkpoint is still there
	run ! bash -c "$2" - "$M/owned/k"
	[[ $output == *"$1"* ]] || fail "$2: $output"
	[ "$(<"$M/keys/k")" = checkpoint ] || fail "$2 has damaged the note"
}

# shellcheck disable=SC2016 # for the inner shell
@test "the old note is kept if the new one is too long, however it is written" {
	is_refused 'too large' 'cp big "$1"'
	is_refused 'too large' 'cat big >"$1"'
	is_refused 'too large' 'dd if=big of="$1" bs=4096'
	is_refused 'too large' '{ echo head; cat big; echo tail; } >"$1"'
	is_refused 'too large' 'truncate -s 70000 big && cp --sparse=always big "$1"'
	is_refused 'too large' 'perl -e "open F, q(+<), shift; truncate F, 0;
		syswrite F, q(x) x 65537 or die \$!" "$1"'
	stop_node a
	start_node a
	[ "$(<"$M/keys/k")" = checkpoint ]
}

# shellcheck disable=SC2016
@test "the old note is kept if the new one exceeds the memory limit" {
	echo memory 1 >"$M/ctl"
	for i in {1..20}; do head -c 65536 big >"$M/keys/fill-$i" || break; done
	is_refused 'No space' 'head -c 65536 big >"$1"'
	is_refused 'No space' 'dd if=big of="$1" bs=4096 count=16'
}

# bats test_tags=kernels-commits
@test "a claim whose note is too long keeps no part of it, unless it appends" {
	run ! dd if=big of="$M/keys/new" bs=4096
	[ "$(wc -c <"$M/keys/new")" = 0 ]
	run ! dd if=big of="$M/keys/log" bs=4096 oflag=append conv=notrunc
	[ "$(wc -c <"$M/keys/log")" = 65536 ]
}

@test "a rejected write does not undo synced or appended data, or a write through another open file" {
	run ! perl -MIO::Handle -e 'open F, ">", shift; syswrite F, "synced";
		F->sync; syswrite F, "x" x 65537 or die $!' "$M/owned/k"
	[ "$(<"$M/keys/k")" = synced ]
	{ printf +; cat big || true; } >>"$M/owned/k"
	[ "$(<"$M/keys/k")" = synced+ ]
	{ echo newer >"$M/owned/k"; cat big || true; } >"$M/owned/k"
	[ "$(<"$M/keys/k")" = newer ]
}

# Print the paths through which the note of k can be written.
paths_of_k() {
	echo "$M/owned/k"
	echo "$M/$(getfattr --absolute-names --only-values -n user.ring.path "$M/owned/k")"
}

@test "a script that has lost its key gets an error from its checkpoint, and no key is made in owned" {
	local root
	mkdir "$M/queues/q"
	touch "$M/queues/q/keys/k"
	for root in "$M" "$M/queues/q"; do
		rm "$root/owned/k"
		run ! sh -c 'echo stale >"$0"' "$root/owned/k"
		[[ $output == *'not permitted' ]]
		run ! touch "$root/owned/k.tmp"
		run ! flock "$root/owned/k" true
		echo stale >"$root/owned/.k"
		run ! mv "$root/owned/.k" "$root/owned/k"
		[ -z "$(ls "$root/keys")" ]
	done
}

@test "the checkpoint survives a crash of the node while a step computes the next one" {
	exec 7>"$M/owned/k"
	crash_node a
	exec 7>&-
	start_node a
	[ "$(<"$M/keys/k")" = checkpoint ]
}

@test "the checkpoint survives a step that is killed before its first write" {
	need getfattr
	local path
	for path in $(paths_of_k); do
		run -137 sh -c 'exec >"$0"; kill -KILL $$' "$path"
		run -137 sh -c '{ sh -c "kill -KILL \$\$"; } 2>/dev/null >"$0"' "$path"
		sync "$M/status"
		[ "$(<"$path")" = checkpoint ]
	done
}

@test "a command without output empties the note, and later calls see that" {
	need getfattr
	local path
	for path in $(paths_of_k); do
		echo step >"$path"
		sed 1d <<<step >"$path"
		[ ! -s "$path" ]
		[ -z "$(<"$path")" ]
		echo old >"$path"
		: >"$path"
		echo new >>"$path"
		[ "$(<"$path")" = new ]
	done
	mv "$M/owned/k" "$M/parked/"
	: >"$M/parked/k"
	sync "$M/status"
	crash_node a
	start_node a
	[ "$(wc -c <"$M/parked/k")" = 0 ]
}

@test "a file that was opened with > for a lock does not erase a checkpoint that was saved meanwhile" {
	local note
	for note in checkpoint newer; do
		{ flock 9 && echo $note >"$M/owned/k"; } 9>"$M/owned/k"
		sync "$M/status"
		[ "$(<"$M/owned/k")" = $note ]
	done
	{ mv "$M/owned/k" "$M/recover/"; } 9>"$M/owned/k"
	[ "$(<"$M/keys/k")" = newer ]
}

@test "an upgrade keeps a truncation that waits for the first write" {
	need getfattr
	local paths
	mapfile -t paths < <(paths_of_k)
	echo 'a long note' | tee "$M/keys/"{written,unwritten} >/dev/null
	offer offered
	exec 5>"$M/owned/written" 6>"$M/owned/unwritten" 7>"${paths[1]}" 8>"$M/recover/offered"
	"$RINGFS_BIN" upgrade -m "$M" 5>&- 6>&- 7>&- 8>&-
	[ "$(cat "$M/keys/"{unwritten,k})" = $'a long note\ncheckpoint' ]
	echo one >&5
	echo two >&8
	exec 5>&- 6>&- 7>&- 8>&-
	[ "$(cat "$M/keys/"{written,unwritten,k,offered})" = $'one\ntwo' ]
}

@test "a top-level key accepts a note in recover, also after a restart, and stays offered" {
	local key
	stop_node a
	start_node a
	offer submitted
	for key in k submitted; do
		wait_for 10 test -e "$M/recover/$key"
		echo packed >"$M/recover/$key"
		echo shipped >>"$M/recover/$key"
		[ "$(<"$M/recover/$key")" = $'packed\nshipped' ]
	done
	exec 7>>"$M/recover/k"
	mv "$M/recover/k" "$M/owned/"
	run ! bash -c 'echo stale >&7'
	[[ $output == *'Stale file handle' ]]
	exec 7>&-
	[ "$(<"$M/owned/k")" = $'packed\nshipped' ]
	rm "$M/recover/submitted"
	run ! sh -c 'echo late >"$0"' "$M/recover/submitted"
	[ ! -e "$M/keys/submitted" ]
}

@test "in recover, an open without a write changes nothing, and a queue accepts no note" {
	offer job
	: >"$M/recover/job"
	{ flock -n 9; } 9>"$M/recover/job"
	sync "$M/status"
	[ "$(<"$M/keys/job")" = 'note of job' ]

	mkdir "$M/queues/q"
	"$RINGFS_BIN" submit -m "$M" -Q q --note old job
	run ! sh -c 'echo new >"$0"' "$M/queues/q/recover/job"
	[[ $output == *'not permitted' ]]
	[ "$(<"$M/queues/q/recover/job")" = old ]
}

@test "a note in recover raises CLOSE_WRITE, but no CREATE" {
	need inotifywait
	offer job
	wait_for 10 has_announced "$M"
	spawn inotifywait -m -e create,close_write --format '%e %f' "$M/recover" >heard 2>ready
	local watcher=$!
	wait_for 10 grep -q established ready
	echo packed >"$M/recover/job"
	offer last
	wait_for 10 grep -q 'CREATE last' heard
	kill "$watcher"
	wait "$watcher" || true
	run -0 grep job heard
	output_is <<<'CLOSE_WRITE,CLOSE job'
}
