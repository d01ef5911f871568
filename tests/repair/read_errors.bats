# SPDX-License-Identifier: MIT
# An error that says nothing about the files sets no state aside, and keeps no node down.
load ../helper
load ../hosts
load ../cluster
load advice
load automatic

ENOMEM=12 ETIMEDOUT=110

local_setup() {
	need fuse sqlite3
	cd "$BATS_TEST_TMPDIR" || return
	listed_cluster 3
	claim_noted n3 precious
	echo kept >n3/mnt/model/name
	stop_node n3
}

# Start n3 with a page of a database that cannot be read.
launch_with_bad_page() { # FILE [VARIABLE=VALUE...]
	sqlite3 "n3/state/$1" 'PRAGMA wal_checkpoint(TRUNCATE)' # so that the page is read there
	launch_shimmed 3 sector "RINGFS_SECTOR_INODE=$(stat -c %i "n3/state/$1")" "${@:2}"
}

nothing_is_set_aside() {
	run ! compgen -G 'n3/state/*damaged*'
	[ ! -e n3/state/repaired ]
}

@test "one failed read of a database is repeated" {
	local file
	for file in store/keys.db gossip/records.db; do
		truncate -s 1 count
		launch_with_bad_page $file "RINGFS_SECTOR_COUNT=$PWD/count"
		started n3
		[ ! -s count ]
		has_note n3 precious
		stop_node n3
	done
	run ! grep damage log/n3
	nothing_is_set_aside
}

@test "a node starts once more if the check finds no damage, but only once" {
	launch_with_bad_page store/keys.db RINGFS_SECTOR_UNLESS=RINGFS_REPAIR_REFUSAL
	has_given_up n3 'a check of the files has found no damage'
	[ "$(grep -c 'starting again' log/n3)" = 1 ]
	: >log/n3
	truncate -s 2 count
	launch_with_bad_page store/keys.db "RINGFS_SECTOR_COUNT=$PWD/count"
	is_whole precious
	grep 'has found no damage; starting again' log/n3
	nothing_is_set_aside
	ringfs upgrade -m n3/mnt
	run -1 grep -a RINGFS_REPAIR "/proc/$(pid_of n3)/environ"
}

@test "a sector of the store that stays unreadable is repaired" {
	launch_with_bad_page store/keys.db
	is_whole precious
	[ -e n3/state/damaged-1/store/keys.db ]
}

@test "a read that lacks memory or times out is not damage" {
	local file
	for file in store/keys.db gossip/records.db; do
		launch_with_bad_page $file RINGFS_SECTOR_ERRNO=$ENOMEM
		has_exited 71 n3
		launch_with_bad_page $file RINGFS_SECTOR_ERRNO=$ETIMEDOUT
		has_exited 75 n3
	done
	rm n3/state/boot
	launch_with_bad_page store/keys.db RINGFS_SECTOR_ERRNO=$ENOMEM
	has_exited 71 n3
	nothing_is_set_aside
	launch_listed 3
	is_whole precious
	[ "$(<n3/mnt/model/name)" = kept ]
}

@test "a repair that cannot write is repeated only if it lacks space" {
	local failing='strace -o injected -P rejoin.new -e inject=?renameat,?renameat2:error'
	need strace
	ASAN_OPTIONS+=:detect_leaks=0
	damage_log n3
	WRAPPER=$failing=EIO launch_listed 3
	has_given_up n3 'cannot use'
	WRAPPER=$failing=ENOSPC launch_listed 3
	has_exited 71 n3
	launch_listed 3
	is_whole precious
}

@test "a repair that cannot record its end gives up, and the next start loses nothing" {
	need strace
	ASAN_OPTIONS+=:detect_leaks=0
	damage_log n3
	WRAPPER='strace -o injected -P repaired.new -e inject=?renameat,?renameat2:error=EIO:when=2' \
		launch_listed 3
	has_exited 78 n3
	launch_listed 3
	is_whole precious
}

@test "restarts on a full disk repair a node only once, and it rejoins when there is space" {
	mv n3/state saved
	mkdir n3/state
	mount -t tmpfs -o size=64m,mode=700 none n3/state
	cp -a saved/. n3/state
	rm n3/state/place
	damage_log n3
	run ! cp /dev/zero n3/state/filler
	truncate -s -512K n3/state/filler
	launch_listed 3
	has_exited 71 n3
	grep 'no automatic repair: .*make room' log/n3
	nothing_is_set_aside
	truncate -s -1M n3/state/filler # enough for the repair, but not for a new log
	for _ in 1 2; do
		launch_listed 3
		has_exited 71 n3
	done
	rm n3/state/filler
	launch_listed 3
	is_whole precious
	[ "$(echo n3/state/damaged-*)" = n3/state/damaged-1 ]
	[ "$(grep -c 'repaired the state' log/n3)" = 1 ]
	unmount_node n3
	unmount_state n3/state
}
