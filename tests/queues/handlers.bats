#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What happens to a handler's key when something else interferes.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

@test "removing a key of ringfs work in keys/ is logged, unlike other ways to finish" {
	batch_node
	ringfs submit -Q q taken own backup
	local q=$M/queues/q
	mv "$q/recover/taken" "$q/owned/"
	touch "$q/keys/claimed"
	start w work -Q q -j2 -- sh -c 'touch "$0"; exec sleep 600'
	wait_for 10 test -e own -a -e backup
	rm "$q"/{keys/taken,keys/claimed,owned/own,keys/backup}
	wait_for 10 grep "user $UID removed 1 running key.*keys/backup (rm, pid" "$M/status/log"
	[ "$(grep -c 'running key' "$M/status/log")" = 1 ]
	kill "${PID[w]}"
	wait "${PID[w]}"
}

@test "claims of names that another node keeps finishing fail only with EEXIST" {
	batch_node
	join_node b a
	local id pid pids=()
	for id in a b a b a b; do
		perl -e 'for (1 .. 200) {
			if (open my $f, ">", $ARGV[0]) { unlink $ARGV[0] or die "unlink: $!" }
			elsif (!$!{EEXIST}) { die "open: $!" } }' "$id/mnt/keys/k" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid"; done
}

@test "under recover.sh, a failure after a refused rename is not counted" {
	need root inotifywait
	small_state a 300m
	batch_node
	ringfs submit --note old k
	resize_state a "$(($(df -m --output=used a/state | tail -1) + 12))m"
	wait_for 30 grep -qx 0 "$M/status/writable"
	spawn "$ROOT/man/examples/recover.sh" "$M" sh -c \
		'echo longer >"$RINGFS_NOTE.tmp" || exit 0; mv "$RINGFS_NOTE.tmp" "$RINGFS_NOTE"'
	local script=$!
	wait_for 10 eval 'ringfs show k | grep -x "cause no-space"'
	ringfs show k | grep -x 'attempts 0'
	ringfs show k | grep '^error.*exit status 1'
	[ "$(<"$M/keys/k")" = old ]
	kill "$script"
	wait "$script"
}
