#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs migrate`, with states of release a6dedb8 that tests/compat/migrate.bats
# has made. The file `listing` beside each is what the old program showed.

load ../../helper
load ../../hosts
load ../../cluster
load migrate

local_setup() {
	need fuse python3
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
	! is_mounted "$BATS_TEST_TMPDIR/small" || umount "$BATS_TEST_TMPDIR/small"
}

unpack() { # NAME
	rm -rf n1
	tar -xzf "$ROOT/tests/golden/a6dedb8-$1.tgz" --no-same-owner
	mkdir n1/mnt
}

mount_is_refused() { # TEXT
	run -78 ringfs mount -f --state n1/state --bind 127.0.0.1:0 n1/mnt
	[[ $output == *"$1"*"ringfs migrate --state $PWD/n1/state" ]] ||
		fail "$output"
}

is_whole() {
	start_node n1
	wait_for 20 matches_listing n1
}

@test "mount leaves an old state unchanged, and advises ringfs migrate" {
	unpack snapshot
	before=$(sums n1/state; ls -lAR --full-time n1/state)
	mount_is_refused "a ringfs before 1.0.0"
	run -78 ringfs mount -f --state n1/state --join 127.0.0.1:9 n1/mnt
	[[ $output == *"ringfs migrate"* ]]
	run -78 ringfs recover-quorum --state n1/state
	[[ $output == *"ringfs migrate"* ]]
	[ "$(sums n1/state; ls -lAR --full-time n1/state)" = "$before" ]
}

@test "migrating a log without a snapshot keeps keys, notes, tokens, failures and settings" {
	unpack log
	before=$(sums n1/state)
	run -0 ringfs migrate --state n1/state
	output_is <<-'EOF'
		migrated: n1/state
		keys: 7
		peers: 0
		original: n1/state/before-migration
	EOF
	[ "$(sums n1/state/before-migration)" = "$before" ]
	is_whole
	[ "$(xattr n1 taken attempts) $(xattr n1 failed attempts)" = "0 1" ]
	grep -x -e 'vnodes 64' -e 'claims owner' -e 'max_attempts 3' \
		-e 'lease_ms 2000' n1/mnt/status/limits >found
	(($(wc -l <found) == 4))
	touch n1/mnt/keys/new
	(($(xattr n1 new token) > $(cut -d' ' -f6 listing | sort -n | tail -n 1)))

	run -78 ringfs migrate --state n1/state
	[[ $output == *"in use by another ringfs"* ]]
	stop_node n1
	run -0 ringfs migrate --state n1/state
	[ "$output" = "'n1/state' needs no migration" ]
	start_node n1
	shows n1 keys new
}

@test "migrate applies the log entries that follow a snapshot" {
	unpack snapshot
	migrate n1
	is_whole
}

@test "two of three migrated nodes resume, and the third discards an entry that only it had" {
	unpack three
	migrate n1 n2 n3
	hosts 3
	for k in 2 3; do launch_again $k; done
	for k in 2 3; do started n$k; done
	listing n3 | lasting | diff -u <(lasting listing) -
	wait_for 20 sees n3 n1 dead
	can_claim n3 new
	back 1
	wait_for 20 agree n1 n2 n3
	hides n1 keys in-doubt
	shows n1 keys late
	wait_for 20 voters n1 3
}

@test "after a migration, the node with the shortest log catches up from the longest" {
	unpack three
	migrate n1 n2 n3
	hosts 3
	for k in 1 3; do launch_again $k; done
	for k in 1 3; do started n$k; done
	back 2
	wait_for 20 agree n1 n2 n3
	listing n2 | grep -v ^in-doubt | lasting | diff -u <(lasting listing) -
	shows n3 keys in-doubt
}

# CALLS=all, as in `make soak`, kills it at every call that changes a file.
@test "a migration that is killed at any step gives the same state when it is run again" {
	need strace sqlite3
	local call n calls=(renameat) n_half=0
	[ "${CALLS-}" != all ] || calls+=(rename mkdir mkdirat unlink unlinkat
		rmdir fsync fdatasync ftruncate)
	unpack snapshot
	before=$(sums n1/state)
	migrate n1
	want=$(sqlite3 n1/state/store/keys.db .dump; cat n1/state/identity; ls n1/state)
	for call in "${calls[@]}"; do
		for ((n = 1; ; n++)); do
			unpack snapshot
			ASAN_OPTIONS=detect_leaks=0 strace -qq -o /dev/null -e "trace=?$call" \
				-e "inject=?$call:signal=KILL:when=$n" \
				"$RINGFS_BIN" migrate --state n1/state >/dev/null && break
			if [ ! -e n1/state/identity ]; then
				mount_is_refused "half converted"
				n_half=$((n_half + 1))
			fi
			migrate n1
			[ "$(sums n1/state/before-migration)" = "$before" ]
			[ "$(sqlite3 n1/state/store/keys.db .dump
				cat n1/state/identity; ls n1/state)" = "$want" ]
		done
	done
	((n_half >= 8))
	is_whole
}

@test "a damaged or truncated store, or a damaged log, is rejected and left unchanged" {
	local store=n1/state/store/data.mdb how
	for how in note cut pages log; do
		unpack snapshot
		case $how in
		note) flip $store "$(grep -abo 'note of parked' $store | tail -n 1 | cut -d: -f1)" ;;
		cut) truncate -s 8192 $store ;;
		pages) yes | dd of=$store bs=4096 seek=2 count=2 iflag=fullblock conv=notrunc status=none ;;
		log) flip n1/state/wal/0000000000000001.seg 4300 ;;
		esac
		before=$(sums n1/state)
		run -78 ringfs migrate --state n1/state
		[[ $output == *damaged* && $output != *remove* && $output != *scratch* ]] ||
			fail "$how: $output"
		[ "$(sums n1/state)" = "$before" ]
	done
}

@test "on a full disk the state stays as it is" {
	need root
	mkdir small
	mount -t tmpfs -o size=22m,mode=700 none small
	unpack snapshot
	cp -a n1/state small/
	before=$(sums small/state)
	run -71 ringfs migrate --state small/state
	[[ $output == *"No space left"* ]]
	[ "$(sums small/state)" = "$before" ]
	mount -o remount,size=64m small
	ringfs migrate --state small/state
}

@test "only migrate needs liblmdb" {
	need ldd
	run -0 ldd "$RINGFS_BIN"
	[[ $output != *lmdb* ]]
	unpack log
	mkdir lib
	: >lib/liblmdb.so.0 # found first, and cannot be loaded
	LD_LIBRARY_PATH=$PWD/lib run -69 ringfs migrate --state n1/state
	[[ $output == *"install LMDB"* ]]
}
