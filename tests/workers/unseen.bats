#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The event of a key that is offered while nobody watches recover/ is delayed, and never
# repeated. The times are tested in watchers_core_test.c.
#
# Unseen keys are announced together, in the order of the listing. To show that a key gets no
# event, a test waits for that of an unseen key.
# shellcheck disable=SC2016 # evaluated later
load ../helper
load ../lib/persistent
load ../lib/unwatched

local_setup() {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR" || return
	: >events
}

start_pruning() { # [ARG...]
	need_prune
	one_node "$@"
	test -d "$M/recover" # the mount's first lookup has a shorter delay
	wait_for 20 is_unwatched a
}

listen() { # appends the names of new keys to "events"
	spawn inotifywait -qm -e create --format %f "$M/recover" >>events
	WATCHER=$!
	wait_for 10 has_watch $!
}

end_watch() {
	kill "$WATCHER"
	wait "$WATCHER" || true
}

# A mark follows all events that the daemon has posted.
heard_once() { # KEY...: and no others
	local mark=mark-$((++MARKS))
	printf '%s\n' "$@" | sort >wanted
	wait_for 30 eval '[ -z "$(sort events | comm -13 - wanted)" ]'
	ringfs submit $mark
	wait_for 30 grep -qx $mark events
	ringfs finish --force $mark
	diff <(grep -v -e ^mark- -e '^[.]' events | sort) wanted
}

@test "a script that was down gets each key of that time once" {
	start_pruning
	listen
	ringfs submit running
	heard_once running
	end_watch
	wait_for 20 is_unwatched a
	seq 1500 | ringfs submit -
	listen
	heard_once running {1..1500}
}

@test "a look at the mount is not a watch" {
	need_prune
	one_node
	ls -l "$M"
	wait_for 20 is_unwatched a
	ringfs submit job
	listen
	heard_once job
}

@test "names that were used in recover/, or a working directory there, do not hide the end of a script" {
	start_pruning
	listen
	ringfs submit moved removed read open
	wait_for 30 grep -qx open events
	mv "$M/recover/moved" "$M/owned/"
	rm "$M/recover/removed"
	cat "$M/recover/read"
	echo >"$M/recover/.scratch"
	stat "$M"/recover/missing-{1..600} 2>/dev/null || true
	exec {file}<"$M/recover/open"
	cd "$M/recover"
	end_watch
	exec {file}<&-
	cd "$BATS_TEST_TMPDIR"
	wait_for 20 is_unwatched a
	ringfs submit late
	listen
	heard_once moved removed read open late
	[ -e "$M/recover/.scratch" ]
}

@test "a lock on a key that is gone does not count as a watch" {
	start_pruning
	run -1 flock -n "$M/recover/gone" true
	wait_for 20 is_unwatched a
	ringfs submit job
	listen
	heard_once job
}

@test "keys that have moved away while the daemon was down do not count as a watch" {
	start_pruning -o persistent=yes
	ringfs submit {1..20}
	exec {file}<"$M/recover/1" # no sweep can drop this name
	stat "$M"/recover/{1..20} >/dev/null
	join_node b a {file}<&-
	join_node c a {file}<&-
	wait_for 20 grep -qx 'voters 3' b/mnt/status/quorum
	kill_node a
	wait_for 20 test -e b/mnt/recover/1 -o -e c/mnt/recover/1
	exec {file}<&-
	one_node -o persistent=yes
	wait_for 20 is_unwatched a
}

@test "a key that was listed or looked up gets no late event" {
	start_pruning
	ringfs submit listed
	ls "$M/recover"
	wait_for 20 is_unwatched a
	ringfs submit tested
	test -e "$M/recover/tested"
	wait_for 20 is_unwatched a
	ringfs submit last
	listen
	heard_once last
}

@test "a key that was taken is a new offer when it returns" {
	start_pruning
	listen
	ringfs submit job
	heard_once job
	mv "$M/recover/job" "$M/parked/"
	end_watch
	wait_for 20 is_unwatched a
	ringfs retry job
	listen
	heard_once job job
}

restart_keeps_events() { # COMMAND...: it ends the daemon
	start_pruning -o persistent=yes
	listen
	ringfs submit running
	heard_once running
	ringfs claim held
	end_watch
	wait_for 20 is_unwatched a
	ringfs submit waiting
	"$@"
	one_node -o persistent=yes
	wait_for 20 is_unwatched a
	listen
	heard_once running waiting held
}

@test "after a crash, a new watcher gets the held and the unseen keys, but no running job" {
	restart_keeps_events kill_node a
}

@test "after a restart, a new watcher gets the held and the unseen keys, but no running job" {
	restart_keeps_events stop_node a
}

@test "a job that a restart has offered gets no second event after the next one" {
	start_pruning -o persistent=yes
	ringfs claim job
	listen
	kill_node a
	one_node -o persistent=yes
	heard_once job
	end_watch
	wait_for 20 is_unwatched a
	ringfs submit waiting
	kill_node a
	one_node -o persistent=yes
	wait_for 20 is_unwatched a
	listen
	heard_once job waiting
}

@test "the next daemon sweeps the names that a killed one has left in the kernel" {
	start_pruning -o persistent=yes
	# The directory is never quiet, so nothing is swept.
	spawn bash -c 'while [ -d "$0" ]; do [ -e "$0/missing-$((++n % 100))" ]; ((n != 100)) || : >used; done' "$M/recover"
	wait_for 10 test -e used
	kill_node a
	wait $! || true
	one_node -o persistent=yes
	wait_for 20 is_unwatched a
}

@test "an upgrade keeps the unseen keys, and repeats no event" {
	start_pruning
	listen
	ringfs submit running
	heard_once running
	test ! -e "$M/recover/missing"
	ringfs upgrade
	end_watch
	wait_for 20 is_unwatched a
	ringfs submit waiting
	ringfs upgrade
	listen
	ringfs upgrade
	heard_once running waiting
}

# bats test_tags=kernels
@test "a watcher hears each key once beside other users, and through a restart" {
	one_node -o persistent=yes
	listen
	spawn sh -c 'while sleep 0.03; do ls "$0"; test -e "$0/missing"; sleep 0.15; done' "$M/recover" &>/dev/null
	for key in {1..10}; do
		ringfs submit $key
		pause 0.1
	done
	heard_once {1..10}
	rm "$M"/recover/*
	ringfs claim held
	kill_node a
	one_node -o persistent=yes
	heard_once {1..10} held
}

# bats test_tags=kernels
@test "a mount on recover/, and a watch through a bind mount or a working directory, go on working" {
	need root
	one_node
	mkdir bound
	mount --bind "$M/recover" bound
	mount --bind "$M/recover" "$M/recover"
	spawn sh -c 'cd "$0" && sleep 1.5 && /bin/pwd && exec inotifywait -qm -e create --format %f .' bound >said
	test ! -e bound/missing
	wait_for 20 has_watch $!
	umount -l "$M/recover"
	ringfs submit job
	wait_for 20 grep -qx job said
	[ "$(head -n 1 said)" = "$PWD/bound" ]
}

# Without proof that a watch has ended, a key is announced when it arrives.
check_lookup_counts() {
	LD_PRELOAD=$TOOLS/../shim/no_prune.so ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
		one_node -o persistent=yes
	ringfs submit early
	listen
	heard_once early
	end_watch
	pause 1.5 # the longest time between two prunes is 1 s
	run -1 is_unwatched a
	ringfs submit missed
	wait_for 20 has_announced "$M"
	listen
	heard_once early
}

# bats test_tags=kernels
@test "on a kernel that cannot prune, every lookup counts as a watch" {
	check_lookup_counts
	run -1 grep warning: "$(log_of a)"
}

@test "if a watch does not pin its inode, every lookup counts as a watch" {
	need_prune
	RINGFS_NO_PIN=1 check_lookup_counts
	grep 'does not show whether recover/ is watched' "$(log_of a)"
}
