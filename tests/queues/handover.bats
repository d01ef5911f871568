#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A key that is asked for moves only when its worker has ended, with its last note.
# shellcheck disable=SC2016 # inner shells have their own variables
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse flock getfattr
	T=$BATS_TEST_TMPDIR
	A=$T/a/mnt
	B=$T/b/mnt
}

local_teardown() {
	cd /
}

get() { # FILE WORD
	getfattr --absolute-names --only-values -n "user.ring.$2" "$1"
}

has() { # FILE WORD VALUE
	[ "$(get "$1" "$2")" = "$3" ]
}

# With claims owner, a worker on node a locks the key k through DIR, and then a is
# asked for k. The worker's pid is in $WORKER.
asked_for() { # DIR [ARG...]
	local dir=$1
	shift
	one_node --claims owner "$@"
	if [ "$dir" = recover ]; then offer k; else touch "$A/keys/k"; fi
	spawn sh -c 'exec 9<"$1"; flock 9 && touch "$2" && exec sleep 100' \
		- "$A/$dir/k" "$T/locked"
	WORKER=$!
	wait_for 10 test -e "$T/locked"
	join_node b a
	ringfs drain
}

# The worker writes a last note and ends; only then is k offered to b.
moves_at_its_end() { # [STATE]
	wait_for 10 agree a b
	has "$A/keys/k" state "${1-leaving}"
	hides b recover k
	insist sh -c 'echo last >"$1"' - "$A/owned/k"
	kill "$WORKER"
	wait_for 10 shows b recover k
	[ "$(<"$B/recover/k")" = last ]
	has "$B/keys/k" reason moved
	has "$B/keys/k" attempts 0
}

@test "rm release/K waits for the worker that has taken K, also through an upgrade" {
	asked_for recover
	wait_for 10 shows a release k
	watch a release owned
	rm "$A/release/k"
	hides a release k
	retry_on EBUSY ringfs upgrade
	hides a release k
	moves_at_its_end
	wait_for 10 heard a 'owned DELETE k' 1
	heard a 'release (CREATE|DELETE) k' 1
}

@test "rm release/K waits for a lock in owned/, too" {
	asked_for owned
	retry_on ENOENT,EROFS rm "$A/release/k"
	moves_at_its_end
}

@test "a worker that exits while its key is in release/ causes a handover, not a failure" {
	asked_for recover
	wait_for 10 shows a release k
	moves_at_its_end releasing
}

@test "after the handover timeout a worker has time to end, but not for ever" {
	asked_for recover --handover-timeout 1
	wait_for 10 has "$A/keys/k" state leaving
	hides a release k
	wait_for 20 shows b recover k
	run ! gone "$WORKER"
	kill "$WORKER"
}

@test "after rm release/K, work stops the command, and the next holder starts with the last note" {
	one_node --claims owner
	offer k
	cat >"$T/consume" <<-'EOF'
		echo "begins on $RINGFS_NODE at $(cat)"
		trap 'sleep 0.5; echo last >"$RINGFS_MOUNT/owned/$1" && echo ends; exit 1' TERM
		while :; do sleep 0.05; done
	EOF
	spawn "$RINGFS_BIN" work -- sh "$T/consume" >>"$T/story"
	local old=$!
	wait_for 10 grep -q begins "$T/story"
	join_node b a
	spawn "$RINGFS_BIN" work -m "$B" -- sh "$T/consume" >>"$T/story"
	local heir=$!
	ringfs drain
	retry_on ENOENT,EROFS rm "$A/release/k"
	wait_for 20 grep -q 'on b' "$T/story"
	run cat "$T/story"
	output_is <<-'EOF'
		begins on a at note of k
		ends
		begins on b at last
	EOF
	has "$B/keys/k" attempts 0
	kill -KILL $old $heir
}

@test "a shard whose command ignores SIGTERM moves when it has been killed" {
	one_node
	join_node b a
	retry_on EPROTONOSUPPORT,EROFS mkdir "$A/queues/q"
	ringfs queue q spread=even
	ringfs submit -Q q k
	cat >"$T/consume" <<-'EOF'
		trap '' TERM
		exec 9>"$1.lock"
		flock -n 9 && echo "$RINGFS_NODE is alone"
		exec sleep 100
	EOF
	cd "$T"
	spawn "$RINGFS_BIN" work -Q q -- sh consume >>story
	local old=$!
	wait_for 10 grep -qx 'a is alone' story
	spawn "$RINGFS_BIN" work -m "$B" -Q q -- sh consume >>story
	local heir=$!
	ringfs drain --wait --timeout 100
	wait_for 10 grep -qx 'b is alone' story
	has "$B/queues/q/keys/k" attempts 0
	kill -KILL $old $heir
}

# Workers in shell: each waits in next, and is ended
# when a watcher has heard its key appear in release/.
shell_workers() { # QUEUE
	for _ in 1 2; do
		spawn sh -c 'while exec 9<>"$1/next"; do
			k=$(getfattr --only-values -n user.ring.key /dev/fd/9 2>/dev/null)
			echo "$k begins at $(cat <&9)" >>"$2"
			until [ -e "$1/release/$k" ] && grep -qs "CREATE $k" "$3"; do sleep 0.05; done
			cat "$1/release/$k" >>"$2"
			echo last >"$1/owned/$k"
			exec 9<&-
		done' - "$1" "$T/story" "$T/a.events"
		WORKERS+=($!)
	done
}

holds() { # QUEUE N
	[ "$(find "$1/owned" -type f | wc -l)" = "$2" ]
}

@test "a shell worker hands a shard over, and calls are routed to the new holder" {
	one_node
	join_node b a
	retry_on EPROTONOSUPPORT,EROFS mkdir "$A/queues/q"
	setfattr -n user.ring.spread -v even "$A/queues/q"
	for k in 1 2; do echo first >"$A/queues/q/submit/$k"; done
	run -1 cat "$A/queues/q/call/where/1"
	[[ $output == *'No route to host' ]]
	for id in a b; do
		spawn "$RINGFS_BIN" serve -m "$T/$id/mnt" where -- \
			sh -c 'echo "$RINGFS_QUEUE/$RINGFS_KEY on $0"' $id
		WORKERS+=($!)
	done
	shell_workers "$A/queues/q"
	wait_for 10 holds "$A/queues/q" 2
	wait_for 10 grep -qx 'q/1 on a' "$B/queues/q/call/where/1"
	watch a queues/q/release
	shell_workers "$B/queues/q"
	wait_for 20 grep -q 'begins at last' "$T/story"
	k=$(ls "$B/queues/q/owned")
	[ "$(tail -n 2 "$T/story")" = $'moved\n'"$k begins at last" ]
	holds "$A/queues/q" 1
	wait_for 10 heard a ".*release CREATE $k" 1
	has "$B/queues/q/keys/$k" attempts 0
	wait_for 10 grep -qx "q/$k on b" "$A/queues/q/call/where/$k"
	run -0 ringfs call -Q q where "$k" </dev/null
	output_is <<<"q/$k on b"
	run -0 ringfs call -Q q where .a </dev/null
	output_is <<<"/.a on a"
	run -1 ringfs call -Q q where 3 </dev/null
	[[ $output == *'there is no such key'* ]]
	ringfs submit -Q q --at +1h 3
	run -75 ringfs call -Q q where 3 </dev/null
	[[ $output == *'no node runs this key: it is delayed'* ]]
	kill "${WORKERS[@]}" "$WATCHER"
}

@test "drain --wait waits for the keys of queues, too" {
	one_node
	ringfs submit -Q q k
	exec 8<>"$A/queues/q/next"
	run -124 ringfs drain --wait --timeout 1s
	[[ $output == *"still holds 1 key;"* ]]
	exec 8>&-
	ringfs drain --wait --timeout 100
}
