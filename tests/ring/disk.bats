#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A disk that is full or turns read-only: callers are told, and reading goes on.

load ../helper

local_setup() {
	need fuse root
	M=$BATS_TEST_TMPDIR/a/mnt
	S=$BATS_TEST_TMPDIR/a/state
	DISKS=()
	mkdir -p "$M" "$S"
}

local_teardown() {
	[ -z "${STRACE-}" ] || kill "$STRACE"
	stop_nodes || true # before its disk goes
	local dir
	for dir in "${DISKS[@]}"; do
		umount "$dir" || umount -l "$dir"
	done
}

small_disk() { # SIZE [ID [TYPE]]: a file system of its own for the state of that node
	local dir=$BATS_TEST_TMPDIR/${2-a}/state type=${3-ext4} options=()
	need loop "mkfs.$type"
	[ "$type" != ext4 ] || options=(-m 0)
	mkdir -p "$dir"
	truncate -s "$1" "$dir.image"
	"mkfs.$type" -q "${options[@]}" "$dir.image"
	mount -o loop "$dir.image" "$dir"
	DISKS+=("$dir")
	chmod 700 "$dir"
	rm -df "$dir/lost+found"
}

fill() { # all that is left of the disk but what root could still take
	dd if=/dev/zero of="$S/filler" bs=64K status=none 2>/dev/null || true
	sync "$S"
}

# Claim with notes of SIZE until the tree refuses; $refusal is what it said.
claim_until_refused() { # SIZE PREFIX
	local i
	head -c "$1" /dev/urandom >"$BATS_TEST_TMPDIR/note"
	for ((i = 0; i < 3000; i++)); do
		refusal=$(cp "$BATS_TEST_TMPDIR/note" "$M/keys/$2$i" 2>&1) || return 0
	done
	fail "never refused"
}

can_claim() {
	echo again >"$M/keys/again"
}

@test "on a full disk claims fail with No space left, and reading goes on" {
	small_disk 96M
	start_node a
	echo note >"$M/keys/before"
	fill
	for size in 60000 3000 0; do # until there is not even room for a name
		claim_until_refused $size "f$size-"
		[[ $refusal == *"No space left on device"* ]] || fail "said: $refusal"
	done
	[ "$(<"$M/owned/before")" = note ]
	[ "$(<"$M/status/writable")" = 0 ]
	grep -qiE 'full|space' "$M/status/reason"
	ls "$M/keys" >/dev/null
	rm "$M/owned/before"
}

@test "on a full disk a submission to a queue fails, and its keys can be worked on" {
	small_disk 96M
	start_node a
	wait_for 10 mkdir "$M/queues/q"
	echo note >"$M/queues/q/submit/before"
	fill
	claim_until_refused 60000 f
	run -1 cp "$BATS_TEST_TMPDIR/note" "$M/queues/q/submit/late"
	[[ $output == *"No space left on device"* ]]
	exec 7<>"$M/queues/q/next"
	[ "$(cat <&7)" = note ]
	rm "$M/queues/q/owned/before"
	exec 7<&-
	[ -z "$(ls "$M/queues/q/keys")" ]
}

@test "if new keys find no room, submit and status say so" {
	small_disk 96M
	start_node a
	export RINGFS=$M
	fill
	claim_until_refused 60000 f
	run -75 ringfs submit --note-file "$BATS_TEST_TMPDIR/note" k
	[[ $output == *"'k': No space left on device"* ]] || fail "said: $output"
	wait_for 10 eval '[ ! -e "$M/keys/k" ]'
	run -1 ringfs status
	[[ ${lines[0]} == degraded ]]
	wait_for 10 grep -x 0 "$M/status/writable"
	run -2 ringfs status --check
	[[ $output == "RINGFS CRITICAL: "*"disk "*"full"*not_writable* ]]
	rm "$S/filler"
	sync "$S"
	wait_for 10 eval 'ringfs status | grep -qx ok'
	ringfs submit --note-file "$BATS_TEST_TMPDIR/note" k
}

@test "when a full disk has room again, claims succeed, without a restart" {
	small_disk 96M
	start_node a
	fill
	claim_until_refused 60000 f
	rm "$S/filler"
	sync "$S"
	wait_for 10 can_claim
	[ "$(<"$M/status/writable")" = 1 ]
	[ "$(<"$M/status/state")" = ready ]
}

# The node says that its disk is full, and after COMMAND it goes on. Nothing is lost.
survives_full_disk() { # COMMAND...
	wait_for 20 eval '! touch "$M/keys/k$EPOCHREALTIME" && grep -qx 0 "$M/status/writable"'
	grep -E 'full|space' "$M/status/reason"
	"$@"
	wait_for 20 eval 'echo after >"$M/keys/after$EPOCHREALTIME"'
	echo last >"$M/keys/last"
	kill_node a
	start_node a
	wait_for 20 grep -qx first "$M/keys/first"
	grep -qx last "$M/keys/last"
}

free_disk() {
	kill "$FILLER"
	wait "$FILLER" || true
	rm "$S/filler"
	sync -f "$S"
}

@test "on btrfs, where overwriting needs space, a node goes on when a full disk has room again" {
	small_disk 256M a btrfs
	start_node a
	echo first >"$M/keys/first"
	touch "$M"/keys/done{1..200}
	fill
	# Each overwrite frees a block, so keep taking what is left.
	spawn perl -e 'open F, ">>", shift; while (1) { syswrite F, "x" x 4096 or select undef, undef, undef, 0.01 }' "$S/filler"
	FILLER=$!
	# Keys can be finished until the log itself cannot be written.
	run ! bash -c 'for key; do rm "$key" || exit; sleep 0.05; done' - "$M"/keys/done*
	survives_full_disk free_disk
}

@test "a node goes on after flushes that have found the disk full" {
	local disk=$BATS_TEST_TMPDIR/disk
	ON="env LD_PRELOAD=$TOOLS/../shim/disk.so RINGFS_DISK=$disk
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0" start_node a
	echo first >"$M/keys/first"
	echo error ENOSPC >"$disk"
	run ! touch "$M/keys/unflushed"
	survives_full_disk rm "$disk"
}

@test "if the keys themselves fill the disk, they can be finished, and then there is room" {
	small_disk 64M
	start_node a
	for size in 60000 3000 0; do # a note is refused while a shorter one still fits
		claim_until_refused $size "f$size-"
		[[ $refusal == *"No space left on device"* ]] || fail "said: $refusal"
		[ "$(<"$M/status/writable")" = 1 ] || break
	done
	grep -q "can be finished" "$M/status/reason"
	(($(ls "$M/owned" | wc -l) > 100)) || fail "it is full too early"
	rm "$M"/owned/*
	for i in {1..100}; do # each may be refused until the room is given back
		wait_for 10 touch "$M/keys/g$i"
		wait_for 10 cp "$BATS_TEST_TMPDIR/note" "$M/owned/g$i"
	done
}

@test "if the disks of two voters are smaller, the third refuses keys in time" {
	small_disk 64M b
	small_disk 64M c
	start_node a
	join_node b a
	join_node c a
	wait_for 20 grep -qx "voters 3" "$M/status/quorum"
	claim_until_refused 60000 f
	[[ $refusal == *"No space left on device"* ]] || fail "said: $refusal"
	# A voter may have compacted its log since, so status/reason may be empty again.
	wait_for 10 grep -q "voters .*too few have room.*can be finished" "$(log_of a)"
	rm "$M"/owned/*
	wait_for 10 can_claim
	[ "$(<"$M/status/writable")" = 1 ]
}

@test "what was acknowledged while the disk filled up is there after kill -9" {
	small_disk 96M
	start_node a
	fill
	claim_until_refused 60000 f
	names=$(ls "$M/keys")
	crash_node a
	rm "$S/filler"
	start_node a
	[ "$(ls "$M/recover")" = "$names" ]
	for k in $names; do # the last may have been refused in its middle
		cmp -s "$BATS_TEST_TMPDIR/note" "$M/recover/$k" || odd+=("$k")
	done
	((${#odd[@]} <= 1)) || fail "wrong notes: ${odd[*]}"
}

@test "a node starts on a full disk, or says that the disk is full" {
	small_disk 96M
	start_node a
	touch "$M/keys/k"
	stop_node a
	fill
	launch_node a
	wait_for 10 eval 'gone $(pid_of a) || serves a'
	if gone "$(pid_of a)"; then
		grep -q "No space left" "$(log_of a)"
		rm "$BATS_TEST_TMPDIR/a.pid"
		rm "$S/filler"
		start_node a
	fi
	[ -e "$M/recover/k" ]
	rm -f "$S/filler"
}

# From now on each flush of node a's disk fails, until heal_disk.
break_disk() {
	spawn strace -qq -f -p "$(pid_of a)" -o "$BATS_TEST_TMPDIR/strace" \
		-e trace=fdatasync,fsync -e inject=fdatasync,fsync:error=EIO
	STRACE=$!
	wait_for 10 grep -q '^TracerPid:.[1-9]' "/proc/$(pid_of a)/status"
}

heal_disk() {
	kill "$STRACE"
	wait "$STRACE" || true
	STRACE=
}

@test "when the disk fails, claims fail with Read-only, and reading goes on" {
	need strace
	start_node a
	echo note >"$M/keys/before"
	break_disk
	run -1 touch "$M/keys/in-doubt"
	run -1 touch "$M/keys/after"
	[[ $output == *"Read-only file system" ]] || fail "said: $output"
	heal_disk
	run -1 touch "$M/keys/later" # it is unknown what is on disk
	[[ $output == *"Read-only file system" ]] || fail "said: $output"
	[ "$(<"$M/owned/before")" = note ]
	[ "$(<"$M/status/writable")" = 0 ]
	[ "$(ls "$M/owned")" = before ]
	stop_node a
	start_node a
	[ "$(<"$M/recover/before")" = note ]
	touch "$M/keys/after"
}
