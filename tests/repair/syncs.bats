#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Each durable file is synced before it gets its name, and each name before the next
# step relies on it. kill -9 cannot show that, so these tests read the system calls.
# Power losses within the log and the store are simulated in tests/unit/disk/.

load ../helper
load ../hosts
load ../cluster
load advice

local_setup() {
	need fuse strace
	cd "$BATS_TEST_TMPDIR" || return
	mkdir calls
	TRACE="strace -D -ff -qq -y -z -s 0 -o calls/thread -E ASAN_OPTIONS=detect_leaks=0
		-e trace=/^(open|p?write|f(data)?sync|mkdir|(un|sym)?link|rename)"
}

traced() { # ARG...
	$TRACE "$RINGFS_BIN" "$@"
}

steps() {
	awk -v top="$(pwd -P)" -f "$ROOT/tests/lib/syncs.awk" calls/* |
		sed 's|[^ ]*/state/||g; s|[^ ]*/state|STATE|g'
}

has_steps() { # PATTERN
	steps | grep -q ", $1," || fail "$(steps)"
}

# One thread has taken these steps, with no others between them.
did() { # STEP...
	local pattern
	printf -v pattern '%s, ' "$@"
	wait_for 10 has_steps "${pattern%, }"
}

replaced() { # FILE...
	local f
	for f; do did "write $f.new" "sync $f.new" "rename $f.new $f" 'sync STATE'; done
}

@test "a new node syncs each file of its state, and a restarted one its log" {
	ON=$TRACE one_node --state a/new/state
	echo value >"$M/model/name"
	ringfs keys add
	stop_node a
	did 'mkdir a/new' 'sync a' 'mkdir STATE' 'sync a/new'
	replaced identity boot launch place
	did 'write key.new' 'sync key.new' 'link key' 'remove key.new' 'sync STATE'
	did 'write key.N.new' 'sync key.N.new' 'rename key.N.new key' 'sync STATE'
	did 'mkdir wal' 'sync STATE' 'create wal/spare' 'write wal/spare' 'sync wal/spare' \
		'write wal/spare' 'sync wal/spare' 'rename wal/spare wal/N.seg' 'sync wal'
	did 'sync store.new' 'rename store.new store' 'sync STATE'
	did 'create started' 'sync started' 'sync STATE'
	did 'create flushed-N-N' 'write flushed-N-N' 'sync STATE'
	did 'sync flushed-N-N' 'sync STATE'
	# The start ends with a transaction on gossip's records.
	did 'write gossip/records.db-wal' 'sync gossip/records.db-wal' 'mkdir wal'
	rm -f calls/* a/new/state/wal/spare
	ON=$TRACE one_node --state a/new/state
	did 'sync wal/N.seg' 'sync wal' 'sync wal/N.seg'
}

@test "the log of a first start that failed is renamed durably before its removal" {
	mkdir -p a/mnt
	run ! strace -o /dev/null -P "$PWD/a/state/started" -e inject=openat:error=EIO \
		-E ASAN_OPTIONS=detect_leaks=0 "$RINGFS_BIN" mount -f --state "$PWD/a/state" \
		--bind 127.0.0.1:0 a/mnt
	ON=$TRACE one_node
	did 'rename wal wal.old' 'sync STATE'
}

@test "a backup and its restore are synced" {
	one_node
	traced backup saved
	did 'sync \(N, link \)\?saved.N' 'rename saved.N saved' 'sync \.'
	stop_node a
	rm -r a/state
	ON=$TRACE one_node --restore saved
	replaced restored
	did 'sync wal/N.seg' 'remove wal/N.seg' 'sync wal'
}

@test "a repair syncs what it corrects, and each file that it sets aside" {
	one_node
	ringfs submit k
	stop_node a
	flip "$(segment a)" 4200
	traced repair --state a/state
	did 'write wal/N.seg' 'sync wal/N.seg'
	traced repair --state a/state --force
	did 'link damaged-1/boot' 'sync damaged-1'
	for f in wal store started; do did "rename $f damaged-1/$f" 'sync damaged-1' 'sync STATE'; done
}

@test "a salvaged log is synced before the damaged one is moved" {
	mkdir a
	tar -xzf "$ROOT/tests/golden/1.2.0-state.tgz" --no-same-owner -C a
	flip "$(segment a)" 4200
	traced repair --state a/state
	did 'write wal/large' 'sync wal/large' 'rename wal/large wal/N.seg' 'sync wal' \
		'rename wal/N.seg damaged-log/N.seg' 'sync wal'
}

@test "each step of a migration is synced before the next" {
	local new=migrating old=migrating/original
	tar -xzf "$ROOT/tests/golden/a6dedb8-log.tgz" --no-same-owner
	traced migrate --state n1/state
	did "write $old/key" "sync $old/key"
	did 'sync STATE' "sync $new" "rename identity $old/identity" "sync $old" 'sync STATE'
	did "rename gossip $old/gossip" "sync $old" 'sync STATE' \
		"rename $old before-migration" "sync $new" 'sync STATE'
	did "rename $new/gossip gossip" 'sync STATE' "sync $new" \
		"rename $new/identity identity" 'sync STATE' "sync $new"
}

@test "joining, leaving without a quorum, and recover-quorum are synced" {
	hosts 2
	member 1
	ON="nsenter --net=/run/netns/$(host_ns 2) $TRACE" BIND=$(addr 2) \
		start_node n2 --join "$(addr 1)" --key-file "$(key_of n1)"
	did 'write STATE.member' 'sync STATE.member' 'sync n2'
	wait_for 20 voters n2 2
	cut_power n1
	wait_for 20 is n2 isolated
	ringfs leave -m n2/mnt --force
	did 'create left' 'sync left' 'sync STATE'
	stop_node n2
	rm calls/*
	traced recover-quorum --state n1/state --yes-lose-what-only-they-had
	did 'write wal/N.seg' 'sync wal/N.seg'
	did 'remove flushed-N-N' 'sync STATE'
}

@test "a start after a crash syncs the log of a database before it relies on it" {
	one_node
	echo value >"$M/model/name"
	crash_node a
	ON=$TRACE one_node
	# The main thread opens the databases, and only other threads write to them.
	for f in records keys; do
		wait_for 10 grep "sync(.*/$f.db-wal>" "calls/thread.$(pid_of a)"
	done
}
