#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs backup` and `ringfs mount --restore`.

load ../../helper
load ../../hosts
load ../../cluster

GOLDEN=$ROOT/tests/golden/1.1.0.backup

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

fill() {
	echo "two of three" >"$M/keys/claimed"
	offer offered failed finished
	echo "park-at $(xattr a failed token) failed" >"$M/ctl"
	mv "$M/recover/finished" "$M/owned/"
	mv "$M/owned/finished" "$M/done/"
	echo 300 >"$M/model/limit"
	echo build-7 >>"$M/events/deploy"
	touch "$M/leaders/deploy"
}

has_all() { # ID
	run -0 env -C "$1/mnt" sh -c 'grep . recover/* parked/* done/* model/* events/*'
	output_is <<-'EOF'
		recover/claimed:two of three
		recover/offered:note of offered
		parked/failed:note of failed
		done/finished:note of finished
		model/limit:300
		events/deploy:build-7
	EOF
	[ -e "$1/mnt/leaders/deploy" ]
}

@test "a restored backup bootstraps a new cluster with higher tokens, which other nodes can join" {
	one_node
	fill
	ringfs backup file
	[ "$(stat -c %a file)" = 600 ]
	[ -z "${KEEP_BACKUP-}" ] || cp file "$KEEP_BACKUP"
	touch "$M/keys/later"
	start_node b --restore file
	has_all b
	(($(xattr b claimed token) > $(xattr a later token)))
	start_node c --restore file
	(($(xattr c claimed token) > $(xattr b claimed token)))
	(($(ringfs lead -m b/mnt deploy -- printenv RINGFS_TERM) > $(xattr a later token)))
	join_node d b
	[ "$(<d/mnt/keys/claimed)" = "two of three" ]
	wait_for 10 grep -qx 300 d/mnt/model/limit
}

@test "a backup of 1.1.0 is restored, and --restore never replaces an existing state" {
	cp "$GOLDEN" file
	start_node b --restore file
	has_all b
	touch b/mnt/keys/new
	stop_node b
	rm file
	run -78 ringfs mount -f --state b/state --restore "$GOLDEN" b/mnt
	[[ $output == *"is not replaced"* ]]
	start_node b --restore file
	shows b keys new
}

@test "any member can write the backup, and the restored cluster rejects an old member's state" {
	one_node
	join_node b a
	echo "at a" >"$M/keys/one"
	echo "at b" >b/mnt/keys/two
	ringfs backup -m b/mnt file
	run -1 grep -qF "$(tail -n 1 a/state/key)" file
	stop_node b
	stop_node a
	start_node c --restore file --key-file a/state/key
	[ "$(cat c/mnt/recover/{one,two} | xargs)" = "at a at b" ]
	run -78 timeout 60 "$RINGFS_BIN" mount -f --name b --state b/state \
		--bind 127.0.0.1:0 b/mnt \
		--join "$(awk '/^address/ { print $2 }' c/mnt/peers/self)"
	[[ $output == *"belongs to another cluster"* ]]
	[ ! -e c/mnt/peers/b ]
}

@test "a damaged or truncated backup is rejected, and creates no cluster" {
	mkdir mnt
	cp "$GOLDEN" damaged
	flip damaged 200
	head -c -16 "$GOLDEN" >short
	run -78 ringfs mount -f --state state --restore damaged mnt
	[[ $output == *"is damaged"* ]]
	run -78 ringfs mount -f --state state --restore - mnt <short
	[[ $output == *"is incomplete"* ]]
	[ "$(ls state)" = lock ]
}

@test "a reader that stalls and dies, or a full disk, harms only the backup" {
	one_node
	for i in {1..60}; do head -c 65536 /dev/zero >"$M/keys/$i"; done
	mkfifo pipe
	spawn "$RINGFS_BIN" backup pipe
	writer=$!
	exec {reader}<pipe
	read -rN 6 -u "$reader" word
	[ "$word" = ringfs ]
	touch "$M/keys/meanwhile"
	exec {reader}<&-
	status=0
	wait "$writer" || status=$?
	((status == 71))
	run -71 ringfs backup /dev/full
	[[ $output == *"No space left"* ]]
	ringfs backup - >file
	start_node b --restore file
	shows b keys meanwhile
}

@test "without a majority, a backup is written only with --stale" {
	cluster 3
	claim_noted n1 k
	cut_power n2 n3
	wait_for 20 is n1 isolated
	echo former >file
	run -75 ringfs backup -m n1/mnt file
	[[ $output == *"with --stale"* ]]
	[ "$(<file)" = former ]
	run -0 ringfs backup --stale -m n1/mnt file
	[[ $output == *"may lack some" ]]
	start_node b --restore file
	[ "$(<b/mnt/recover/k)" = "note of k" ]
}

@test "an upgrade aborts the backups in progress, and the next backup is complete" {
	local i word writers=() readers=()
	one_node
	for i in {1..60}; do head -c 65536 /dev/zero >"$M/keys/$i"; done
	for i in 0 1; do
		mkfifo "pipe$i"
		spawn "$RINGFS_BIN" backup "pipe$i" 2>"said$i"
		writers+=($!)
		exec {reader}<"pipe$i"
		readers+=("$reader")
		read -rN 6 -u "$reader" word
	done
	ringfs upgrade
	for i in 0 1; do
		{ printf %s "$word" && cat; } <&"${readers[i]}" >part
		status=0
		wait "${writers[i]}" || status=$?
		((status == 75))
		[[ $(<"said$i") == *"because it was upgraded"* ]] || fail "$(<"said$i")"
	done
	[ "$(herald_of a | wc -l)" = 1 ] # it has no other child
	mkdir mnt
	run -78 ringfs mount -f --state state --restore part mnt
	[[ $output == *"is incomplete"* ]]
	ringfs backup file
	start_node b --restore file
	[ "$(names b keys | wc -l)" = 60 ]
}

# CALLS=all, as in `make soak`, kills it at every call that changes a file.
@test "a node that is killed at any step of a restore has all data after a restart" {
	need strace
	local call n was_killed calls=(renameat)
	[ "${CALLS-}" != all ] || calls+=(rename mkdir mkdirat unlink unlinkat
		fsync fdatasync ftruncate)
	for call in "${calls[@]}"; do
		for ((n = 1, was_killed = 1; was_killed; n++)); do
			rm -rf b/state
			ON="strace -D -qq -o /dev/null -e trace=?$call
				-e inject=?$call:signal=KILL:when=$n" \
				launch_node b --restore "$GOLDEN"
			wait_for 20 serves b
			gone "$(pid_of b)" || was_killed=0
			crash_node b 2>/dev/null || detach "$PWD/b/mnt"
			start_node b --restore "$GOLDEN"
			has_all b
			stop_node b
		done
		[ "$call" != renameat ] || ((n > 5))
	done
}

@test "a restore with other settings is refused at once, and a dangling link is not replaced" {
	one_node
	fill
	ln -s nowhere/file link
	run -71 ringfs backup link
	[ -L link ]
	ringfs backup file
	mkdir other
	run -78 ringfs mount -f --state other.state --bind 127.0.0.1:0 --restore file \
		--claims owner other
	[[ $output == *"--claims owner was given"* ]]
	start_node b --restore "$PWD/file"
	has_all b
	mkdir b/mnt/queues/q
}

has_queue() { # ID
	export RINGFS=$PWD/$1/mnt
	ringfs queue q | grep -x 'limit *7'
	getfattr --only-values -n user.ring.history "$1/mnt/queues/q/parked/bad" | grep failed
	run -0 --separate-stderr ringfs work -Q q --once -- echo
	[ "$(xargs <<<"$output")" = "urgent first second/item last" ]
	[ "$(names "$1" queues/q/keys | xargs)" = "bad later" ]
}

@test "a backup has the queues, with their policy, order, dependencies and history" {
	one_node
	ringfs queue q attempts=1 limit=7
	ringfs submit -Q q bad
	ringfs work -Q q --once -- false || true
	ringfs submit -Q q first second/item
	ringfs submit -Q q --priority 1 urgent
	ringfs submit -Q q --at 2099-01-01T00:00Z later
	ringfs submit -Q q --after q/second/item last
	exec 8<>"$M/queues/q/next"
	ringfs backup file
	exec 8>&-
	[ -z "${KEEP_BACKUP-}" ] || cp file "$KEEP_BACKUP"

	start_node b --restore "$PWD/file"
	has_queue b
}

@test "the backup of 1.1.0 with a queue is restored" {
	start_node b --restore "$ROOT/tests/golden/1.1.0-queue.backup"
	has_queue b
}

replace_in_memory() { # OLD NEW
	kill -STOP "$(pid_of a)"
	python3 "$BATS_TEST_DIRNAME/replace_in_memory.py" "$(pid_of a)" "$@"
	kill -CONT "$(pid_of a)"
}

@test "a node with damaged memory fails the backup, and the previous file remains" {
	local word
	need root python3
	one_node
	echo note-1000 >"$M/keys/k"
	touch "$M/leaders/election-1000"
	for word in note election; do
		ringfs backup --stale file
		replace_in_memory $word-1000 $word-9000
		run -71 ringfs backup --stale file
		[[ $output == *"damaged in memory"* ]]
		ringfs backup --verify file
		replace_in_memory $word-9000 $word-1000
	done
}

restore_key() { # DIR KEY
	sed -n '/^side=/,/^```/ { /^```/d; p; }' "$ROOT/man/ringfs-recovery.7.md" |
		sed "s|/var/backups/ringfs.09|$PWD/file|; s|queues/Q/|$1|g; s|keys/K|keys/$2|
			s|/srv/ring|$M|" >recipe
	PATH=${RINGFS_BIN%/*}:$PATH TMPDIR=$PWD sh recipe 3>&-
}

# bats test_tags=manual
@test "the manual's recipe restores a removed key, and keeps newer jobs" {
	need root
	one_node
	local q=$M/queues/q name
	ringfs submit -Q q first
	ringfs submit -Q q --priority 7 --group g --at +1d --after first --note input removed
	ringfs submit -Q q --after removed dependent
	echo top >"$M/submit/k"
	ringfs backup file
	for name in priority group at after; do
		getfattr -n user.ring.$name "$q/keys/removed"
	done >before
	rm "$q/keys/removed" "$M/keys/k"
	wait_for 10 test -e "$q/parked/dependent"
	ringfs submit -Q q newer

	restore_key queues/q/ removed
	restore_key '' k
	[ "$(<"$q/keys/removed") $(<"$M/recover/k")" = "input top" ]
	for name in priority group at after; do
		getfattr -n user.ring.$name "$q/keys/removed"
	done | diff before -
	run -0 ls "$q/recover"
	output_is <<<$'first\nnewer'
	[ "$(ls "$q/parked")" = dependent ]
	run ! compgen -G 'tmp.*'
	run -1 restore_key queues/q/ missing
}

# bats test_tags=manual
@test "the manual's recipe, if a dependency of the key is gone" {
	need root
	one_node
	local queue
	for queue in q ''; do
		ringfs submit -Q "$queue" first
		ringfs submit -Q "$queue" --after first --note input k
	done
	ringfs backup file
	rm "$M"/{queues/q,.}/keys/{k,first}

	restore_key '' k
	wait_for 10 grep -qx input "$M/recover/k"
	run -1 restore_key queues/q/ k
	[[ $output == *"No such process"* ]]
	restore_key queues/q/ first
	restore_key queues/q/ k
	[ "$(getfattr --only-values -n user.ring.after "$M/queues/q/keys/k")" = first ]
}
