#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Calls that are under way while their node is partitioned, or the ring changes. The
# variants are in tests/unit/node/ring_cluster_late_test.c.
# shellcheck disable=SC2016 # perl has its own variables
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse perl
	T=$BATS_TEST_TMPDIR
	PLACES=(. queues/q)
}

# Start a producer on n3 that writes once, waits for the file $T/WHEN, and then runs
# CODE. Its result goes to $T/results/PLACE/NAME.
producer() { # PLACE NAME WHEN CODE
	mkdir -p "$T/results/$1"
	spawn perl -e '($path, $when, $code, $result) = @ARGV;
		open F, ">", $path and syswrite F, "old" or die $!;
		open R, ">", $result;
		select undef, undef, undef, 0.05 until -e $when;
		$error = eval $code ? "ok" : (grep { $!{$_} } keys %!)[0];
		close F; print R $error' \
		"$(mnt n3)/$1/submit/$2" "$T/$3" "$4" "$T/results/$1/$2"
	wait_for 10 test -e "$T/results/$1/$2"
}

result_is() { # PLACE NAME ERRNO
	wait_for 20 test -s "$T/results/$1/$2"
	[ "$(<"$T/results/$1/$2")" = "$3" ] || fail "$1/$2: $(<"$T/results/$1/$2")"
}

@test "holes 35: a partitioned producer cannot remove a newer job, and its close is in doubt" {
	cluster 3
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p "$(mnt n3)/queues/q"
	for place in "${PLACES[@]}"; do
		for name in again retried alone refused replaced; do
			producer "$place" $name cut 'syswrite F, "more"'
		done
		producer "$place" closed cut 'close F'
		insist sync "$(mnt n1)/status"
		run -1 bash -c ': >"$0"' "$(mnt n1)/$place/submit/refused"
		[[ $output == *'File exists' ]]
	done
	producer queues/q running healed 'syswrite F, "more"'
	split 3 '1 2'
	wait_for 20 is n3 isolated
	touch "$T/cut"
	for place in "${PLACES[@]}"; do
		for name in again retried alone; do result_is "$place" $name EROFS; done
		result_is "$place" closed ETIMEDOUT
		wait_for 30 shows n1 "$place/parked" retried
		insist mv "$(mnt n1)/$place/parked/retried" "$(mnt n1)/$place/recover/"
		(cd "$(mnt n1)/$place" && insist ringfs submit -m "$(mnt n1)" --ignore-existing --note new replaced)
	done
	insist ringfs submit -m "$(mnt n1)" --again --note new again
	insist ringfs submit -m "$(mnt n1)" -Q q --again --note new again running
	# A parked key has no holder, so any node could remove it.
	insist ringfs cancel -m "$(mnt n1)" again retried

	heal
	# A node shows its keys again when its withdrawals have ended.
	for place in "${PLACES[@]}"; do wait_for 30 shows n3 "$place/parked" alone; done
	wait_for 20 sync "$(mnt n3)/status"
	for place in "${PLACES[@]}"; do
		[ "$(<"$(mnt n3)/$place/keys/again")" = new ]
		[ "$(<"$(mnt n3)/$place/keys/retried")" = old ]
		[ "$(<"$(mnt n3)/$place/keys/replaced")" = new ]
		wait_for 10 shows n3 "$place/parked" refused
	done

	local queue
	queue=$(mnt n3)/queues/q
	retry_on ENOENT,EROFS mv "$queue/recover/running" "$queue/owned/"
	touch "$T/healed"
	result_is queues/q running ESTALE
	[ "$(<"$queue/keys/running")" = new ]
}

is_offered_elsewhere() { # NODE KEY...: none of them is offered to NODE
	local key
	for key in "${@:2}"; do [ "$(xattr n1 "$key" holder)" != "$1" ] || return; done
}

# n3 is stopped, so it handles the writes and closes before it learns of the new tokens.
@test "a submission succeeds although its ring owner changes while a call is under way" {
	MEMBER_ARGS=(--lease 30s)
	cluster 3
	local name names=({write,close}{1..12})
	for name in "${names[@]}"; do
		code='syswrite F, "er" and close F'
		[[ $name == write* ]] || code='close F'
		producer . "$name" go "$code"
	done
	wait_for 10 agree n1 n3
	run ! is_offered_elsewhere n2 "${names[@]}"
	kill -STOP "$(pid_of n3)"
	touch "$T/go"
	ringfs drain -m "$(mnt n2)"
	wait_for 10 is_offered_elsewhere n2 "${names[@]}"
	kill -CONT "$(pid_of n3)"
	for name in "${names[@]}"; do result_is . "$name" ok; done
	[ "$(cat "$(mnt n3)"/keys/{write,close}12)" = olderold ]
}

# A leader would commit the finish when the others are back, so the node must not lead.
@test "a watcher gets CREATE for a key that reappears after its rm has timed out" {
	need inotifywait
	local id=n3 other=n2
	MEMBER_ARGS=(--lease 30s)
	cluster 3
	! grep -qx n3 "$(mnt n3)/status/leader" || id=n2 other=n3
	M=$(mnt $id)
	spawn inotifywait -m -e create,delete --format '%e %f' "$M/owned" >"$T/seen" 2>"$T/said"
	watcher=$!
	wait_for 10 grep -q established "$T/said"
	kill -STOP "$(herald_of $id)"
	insist touch "$M/keys/k"
	kill -STOP "$(pid_of n1)" "$(pid_of $other)"
	run -1 rm "$M/keys/k"
	[ ! -e "$M/owned/k" ]
	kill -CONT "$(herald_of $id)"
	wait_for 10 has_announced "$M"
	kill -CONT "$(pid_of n1)" "$(pid_of $other)"
	wait_for 30 test -e "$M/owned/k"
	wait_for 10 sh -c 'tail -n 1 "$0" | grep -qx "CREATE k"' "$T/seen"
	kill $watcher
}

@test "a create that is repeated after a timeout does not meet its own first try" {
	local head id path pids
	cluster 3
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p "$(mnt n1)/queues/q"
	for path in keys/a submit/b queues/q/submit/c; do
		wait_for 30 sync "$T"/n?/mnt/status
		head=$(leader n1) pids=()
		for id in $(others 3 "$head"); do pids+=("$(pid_of "$id")"); done
		kill -STOP "${pids[@]}"
		run -1 bash -c 'echo first >"$0"' "$(mnt "$head")/$path"
		wait_for 20 is "$head" isolated
		kill -CONT "${pids[@]}"
		perl -e 'until (open F, ">", $ARGV[0] and syswrite F, "second" or $!{EEXIST}) {
			select undef, undef, undef, 0.01 }' "$(mnt "$head")/$path"
		wait_for 10 test -e "$(mnt "$head")/${path/submit/keys}"
	done
}
