#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What watchers are told, above all about changes that were not made through the
# kernel of their own machine.

load ../helper

local_setup() {
	need fuse inotifywait
	EVENTS=$BATS_TEST_TMPDIR/events
	one_node
}

local_teardown() {
	for pid in "${WATCHERS[@]}"; do kill "$pid" 2>/dev/null || true; done
}

watch() { # DIR...: events appear in $EVENTS as "DIR EVENT NAME"
	wait_for 10 has_announced "$M"
	spawn inotifywait -m -e create -e delete -e moved_to -e moved_from \
		-e modify -e unmount --format '%w %e %f' "${@/#/$M/}" \
		>>"$EVENTS" 2>"$BATS_TEST_TMPDIR/watch"
	WATCHERS+=($!)
	wait_for 10 grep -q established "$BATS_TEST_TMPDIR/watch"
}

heard() { # DIR EVENT NAME
	grep -qxF "$M/$1/ $2 $3" "$EVENTS"
}

count() { # DIR EVENT NAME
	grep -cxF "$M/$1/ $2 $3" "$EVENTS" || true
}

# bats test_tags=kernels-changed,kernels-commits
@test "a claim in keys raises CREATE in owned, once" {
	watch keys owned
	touch "$M/keys/k"
	wait_for 10 heard keys CREATE k
	wait_for 10 heard owned CREATE k
	touch "$M/keys/end"
	wait_for 10 heard owned CREATE end
	[ "$(count owned CREATE k)" = 1 ]
	[ "$(count keys CREATE k)" = 1 ]
}

# bats test_tags=kernels-commits
@test "rm in owned raises DELETE in keys, and rm in keys in owned" {
	touch "$M/keys/a" "$M/keys/b"
	watch keys owned
	rm "$M/owned/a"
	wait_for 10 heard keys DELETE a
	rm "$M/keys/b"
	wait_for 10 heard owned DELETE b
	[ "$(count keys DELETE b)" = 1 ]
}

# bats test_tags=kernels-changed,kernels-commits
@test "a taken key moves from recover to owned" {
	touch "$M/keys/k"
	stop_node a
	start_node a
	watch recover owned
	mv "$M/recover/k" "$M/owned/"
	wait_for 10 heard recover MOVED_FROM k
	wait_for 10 heard owned MOVED_TO k
	[ "$(count owned CREATE k)" = 0 ]
}

# bats test_tags=kernels-commits
@test "a key given back raises CREATE in recover when it is offered again" {
	touch "$M/keys/k"
	stop_node a
	start_node a
	mv "$M/recover/k" "$M/owned/"
	watch recover
	mv "$M/owned/k" "$M/recover/"
	wait_for 10 heard recover CREATE k
	[ -e "$M/recover/k" ]
}

@test "a submitted key raises CREATE in recover and in keys" {
	watch recover keys
	echo work >"$M/submit/job"
	wait_for 10 heard recover CREATE job
	wait_for 10 heard keys CREATE job
	[ "$(<"$M/recover/job")" = work ]
}

@test "a parked and retried key is announced in parked and in recover" {
	touch "$M/keys/k"
	watch owned parked recover
	mv "$M/owned/k" "$M/parked/"
	wait_for 10 heard parked MOVED_TO k
	mv "$M/parked/k" "$M/recover/"
	wait_for 10 heard recover MOVED_TO k
}

@test "a batch of a thousand claims is announced completely in owned" {
	watch owned
	exec 8<>"$M/ctl"
	{ echo claim && seq 1000; } >&8
	cat <&8 >/dev/null
	exec 8>&-
	wait_for 10 heard owned CREATE 1000
	[ "$(grep -c ' CREATE ' "$EVENTS")" = 1000 ]
	for i in 1 500 999; do heard owned CREATE $i; done
}

# With three writers at a time, the herald is often late for the first finish.
@test "the last event of a key that was claimed and finished twice is no CREATE" {
	local writer writers=() i
	watch owned keys
	for writer in a b c; do
		for i in {1..100}; do
			: >"$M/keys/$writer$i"
			echo "finish $writer$i" >"$M/ctl"
			echo "claim $writer$i" >"$M/ctl"
			echo "finish $writer$i" >"$M/ctl"
		done 3>&- &
		writers+=($!)
	done
	for writer in "${writers[@]}"; do wait "$writer"; done
	echo "claim end" >"$M/ctl"
	wait_for 10 heard owned CREATE end
	wait_for 10 heard keys CREATE end
	run -0 awk '$3 != "end" { last[$1 $3] = $2 }
		END { for (k in last) if (last[k] == "CREATE") print k }' "$EVENTS"
	[ -z "$output" ] || fail "no DELETE for $output"
}

# bats test_tags=kernels-commits
@test "a key made by a rename is announced once in each directory" {
	watch keys owned
	echo note >"$M/keys/.new"
	mv "$M/keys/.new" "$M/keys/new"
	wait_for 10 heard owned CREATE new
	heard keys MOVED_TO new
	touch "$M/keys/end"
	wait_for 10 heard owned CREATE end
	heard keys CREATE end
	[ "$(grep -c ' CREATE new$' "$EVENTS")" = 1 ]
	[ "$(grep -c ' CREATE end$' "$EVENTS")" = 2 ]
}

@test "the name exists when its event arrives" {
	spawn inotifywait -m -q -e create --format '%f' "$M/owned" \
		>"$EVENTS" 2>"$BATS_TEST_TMPDIR/watch"
	WATCHERS+=($!)
	for i in {1..100}; do
		echo "$i" >"$M/submit/k$i"
		wait_for 10 test -e "$M/recover/k$i" # the last close does not wait for it
		mv -T "$M/recover/k$i" "$M/owned/k$i"
		[ "$(<"$M/owned/k$i")" = "$i" ]
	done
}

# bats test_tags=kernels-commits
@test "refused and failed operations raise no events" {
	touch "$M/keys/k"
	watch keys owned recover parked
	run -1 touch "$M/keys/k"
	run -1 rm "$M/keys/none"
	run -1 touch "$M/recover/none"
	cat "$M/keys/k" "$M/owned/k" >/dev/null
	ls -lR "$M" >/dev/null
	touch "$M/keys/end"
	wait_for 10 heard owned CREATE end
	run -0 grep -v ' CREATE end$' "$EVENTS" || [ -z "$output" ]
}

@test "without the herald the listing is right, and the event comes later" {
	watch owned
	herald=$(herald_of a)
	kill -STOP "$herald"
	touch "$M/keys/k"
	[ -e "$M/owned/k" ]
	run -0 ls "$M/owned"
	output_is <<<k
	sleep 0.3 # negative control: no event may come otherwise
	! heard owned CREATE k || fail "heard without the herald"
	kill -CONT "$herald"
	wait_for 10 heard owned CREATE k
}

@test "a killed herald is replaced, and what it owed is announced" {
	watch owned
	herald=$(herald_of a)
	kill -STOP "$herald"
	touch "$M/keys/k"
	kill -KILL "$herald"
	wait_for 10 heard owned CREATE k
	[ "$(herald_of a)" != "$herald" ]
	touch "$M/keys/l"
	wait_for 10 heard owned CREATE l
}

@test "only the herald may make or remove what it announces" {
	touch "$M/keys/k"
	for d in recover release parked; do
		run -1 touch "$M/$d/mine"
		[[ $output == *"Operation not permitted" ]] || fail "$d: $output"
	done
	run -1 rm "$M/peers/a"
	run -1 rm "$M/status/state"
}

# bats test_tags=kernels-changed
@test "watchers are told of the unmount when a daemon with persistent=no is killed" {
	stop_node a
	start_node a -o persistent=no
	watch recover
	crash_node a
	wait_for 10 heard recover UNMOUNT,ISDIR ""
}

@test "the one-shot form of the manual wakes for a key in recover" {
	spawn inotifywait -qq -t 30 -e create -e moved_to -e unmount "$M/recover"
	watcher=$!
	WATCHERS+=("$watcher")
	for i in {1..200}; do # each is a new key: the watch may not be armed yet
		touch "$M/submit/k$i"
		sleep 0.05
		! gone "$watcher" || break
	done
	wait "$watcher"
}
