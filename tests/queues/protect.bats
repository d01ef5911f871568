#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The queue policy protect=1 (ringfs-queue.5).
# shellcheck disable=SC2016

load ../helper
load ../lib/batch

protected_queue() {
	batch_node
	retry_on EPROTONOSUPPORT,EROFS ringfs queue q protect=1
	Q=$M/queues/q
}

refused() { # COMMAND...
	run ! "$@"
	[[ $output == *'not permitted'* ]] || fail "$*: $output"
}

@test "no program can remove a protected job or its record, on any node" {
	need root busybox unshare
	protected_queue
	join_node b a
	echo new >fixed
	ringfs submit -Q q --note old held finished parked
	mv "$Q/recover/held" "$Q/owned/"
	mv "$Q/recover/finished" "$Q/done/"
	mv "$Q/recover/parked" "$Q/parked/"
	ringfs submit -Q q --note old waiting
	wait_for 10 test -e b/mnt/queues/q/recover/waiting
	local file
	for file in "$Q"/{keys/held,owned/held,done/finished,parked/parked,keys/waiting} \
		b/mnt/queues/q/{recover/waiting,keys/held,done/finished}; do
		refused rm "$file"
		refused busybox mv fixed "$file"
		refused install fixed "$file"
	done
	refused mv "$Q/owned/held" "$Q/owned/other"
	refused rm -rf "$Q"
	refused unshare --pid --fork find "$Q/parked" -type f -delete
	[ "$(cd "$Q" && grep -lx old keys/* done/* | xargs)" = \
		"keys/held keys/parked keys/waiting done/finished" ]
	[ "$(ls "$Q/owned")" = held ]

	ringfs queue q protect=0
	rm "$Q"/{owned/held,done/finished,parked/parked,keys/waiting}
}

@test "in a protected queue, notes can be edited, and claims and scratch files removed" {
	protected_queue
	ringfs submit -Q q --note old k
	mv "$Q/recover/k" "$Q/parked/"
	echo one >"$Q/parked/k"
	sed 's/$/ two/' "$Q/parked/k" >"$Q/parked/.k"
	mv "$Q/parked/.k" "$Q/parked/k"
	ringfs retry -Q q k
	retry_on ENOENT,EROFS mv "$Q/recover/k" "$Q/owned/"
	sed -i 's/$/ three/' "$Q/owned/k"
	[ "$(<"$Q/owned/k")" = "one two three" ]

	touch "$Q/keys/claim" "$Q/submit/.scratch"
	rm "$Q/owned/claim" "$Q/submit/.scratch"
	[ "$(ls "$Q/keys")" = k ]
}

@test "workers and subcommands end the jobs of a protected queue" {
	need inotifywait getfattr
	protected_queue
	ringfs submit -Q q by-work
	ringfs work -Q q --once -- true
	ringfs once -Q q by-once -- true
	refused rm "$Q/done/by-once"
	[ "$(ringfs map -Q q echo ::: by-map)" = by-map ]
	ringfs submit -Q q by-finish
	ringfs finish -Q q by-finish
	ringfs submit -Q q by-script
	spawn "$ROOT/man/examples/recover.sh" "$Q" touch
	local script=$!
	wait_for 10 test ! -e "$Q/keys/by-script"
	[ -e by-script ]
	kill "$script"
	wait "$script"
	[ -z "$(ls "$Q/keys")" ]

	refused rmdir "$Q"
	ringfs submit -Q q left
	run -1 ringfs queue q --remove
	refused rm "$Q/done/by-work"
	ringfs queue q --remove --force
	[ ! -e "$Q" ]
}
