#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The key of a failed claim or submission is parked as incomplete, and its name is free.
# shellcheck disable=SC2016 # inner shells have their own variables

load ../helper

local_setup() {
	need fuse
	T=$BATS_TEST_TMPDIR
	export LC_ALL=C
	RINGFS_DISK=$T/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 one_node --op-timeout 30s
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	PLACES=("$M" "$M/queues/q")
}

local_teardown() {
	cd /
	disk ok
}

disk() { # WORD: see shim/disk.c
	echo "$1" >"$T/disk.new"
	mv "$T/disk.new" "$T/disk"
}

is_only_parked() { # KEY
	wait_for 10 test -e "parked/$1"
	[ ! -e "keys/$1" ]
	[[ $'\n'$(ls keys)$'\n' != *$'\n'$1$'\n'* ]]
}

kill_producer() { # KEY
	run -137 bash -c 'exec >"$0"; echo half; kill -9 $$' "submit/$1"
	is_only_parked "$1"
}

# Kill COMMAND while its change waits for the disk.
abandon() { # COMMAND...
	disk stuck
	spawn "$@"
	local pid=$!
	wait_for 10 in_request $pid
	sleep 0.3 # until the last of its requests waits
	kill -KILL $pid
	wait $pid || true
	disk ok
}

@test "a key stays if its producer is killed after another caller has got EEXIST" {
	for place in "${PLACES[@]}"; do
		cd "$place"
		for dir in submit keys; do
			run -137 bash -c 'exec 7>"submit/$0"; echo half >&7
				(echo whole >"$0/$0") 7>&-; kill -9 $$' $dir
			[[ $output == *'File exists' ]]
			is_only_parked $dir
			[ "$(<parked/$dir)" = half ]
		done
	done
}

@test "holes 24: an abandoned claim is parked, and the next claim holds its key" {
	for place in "${PLACES[@]}"; do
		cd "$place"
		abandon bash -c 'echo note >keys/k'
		is_only_parked k
		run -0 ringfs show k
		[[ $output == *'its claim got an error or was interrupted'* ]]
		(set -C && echo mine >keys/k)
		[ "$(<owned/k)" = mine ]
		[ ! -e parked/k ]
		rm owned/k
	done
}

@test "an abandoned claim of an incomplete key parks it again" {
	cd "$M"
	kill_producer k
	abandon touch keys/k
	wait_for 10 eval 'ringfs show k | grep -q "its claim"'
	is_only_parked k
}

@test "an abandoned offer or submission through ctl is complete, and stays offered" {
	cd "$M"
	for verb in offer submit; do
		abandon bash -c 'echo "$0 $0" >ctl' $verb
		wait_for 10 test -e recover/$verb
	done
}

@test "claim, submit, once and map replace an incomplete key" {
	for place in "${PLACES[@]}"; do
		cd "$place"
		for key in claimed submitted once; do kill_producer $key; done
		ringfs claim claimed
		[ -e owned/claimed ]
		ringfs submit --note whole submitted
		[ "$(<keys/submitted)" = whole ]
		run -0 ringfs once once -- echo ran
		output_is <<<ran
		[ -z "$(ls parked)" ]
	done
	mkdir "$M/queues/batch"
	cd "$M/queues/batch"
	kill_producer item
	cd "$T"
	run -0 --separate-stderr ringfs map -Q batch echo ::: item
	output_is <<<item
}

@test "subcommands find an incomplete key, and only its name retries it" {
	for place in "${PLACES[@]}"; do
		cd "$place"
		for key in retried finished cancelled; do kill_producer $key; done
		run -0 ringfs list
		[[ $output == *retried* ]]
		run -1 ringfs wait retried
		run -1 ringfs wait
		[[ $output == *retried*incomplete* ]]
		ringfs submit --after retried next
		run -1 ringfs retry --all
		ringfs submit whole
		ringfs cancel whole
		run -1 bash -c '"$0" list --state parked | "$0" retry -' "$RINGFS_BIN"
		[[ $output == *"'retried': its note may be incomplete"* ]]
		[ ! -e parked/whole ]
		is_only_parked retried
		ringfs retry retried
		[ "$(<keys/retried)" = half ]
		ringfs finish --force finished
		[ ! -e parked/finished ]
		ringfs cancel cancelled
		[ -e keys/cancelled ]
	done
}

@test "watchers see an incomplete key leave keys/, and return when it is replaced" {
	need inotifywait
	cd "$M"
	spawn inotifywait -m -e create,delete --format '%e %w%f' keys parked >"$T/seen" 2>"$T/said"
	watcher=$!
	wait_for 10 grep -q established "$T/said"
	run -137 bash -c 'exec 7>submit/k; echo half >&7
		until grep -q "CREATE keys/k" "$0"; do sleep 0.02; done; kill -9 $$' "$T/seen"
	wait_for 10 grep -qx 'DELETE keys/k' "$T/seen"
	wait_for 10 grep -qx 'CREATE parked/k' "$T/seen"
	ringfs submit k
	wait_for 10 eval '[ "$(grep -cx "CREATE keys/k" "$T/seen")" = 2 ]'
	kill $watcher
}
