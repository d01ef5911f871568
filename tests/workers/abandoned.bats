#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# --recover-after. A key that was claimed later and has expired shows that the
# time of the earlier keys has passed, too. The exact rules are tested in virtual
# time, in tests/unit/keys/abandoned_test.c.
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
}

let_time_pass() { # KEY
	echo "note of $1" >"$M/keys/$1"
	wait_for 20 test -e "$M/recover/$1"
}

lock() { # FILE [OPTION]: the pid of its holder is in $!
	rm -f locked
	# shellcheck disable=SC2016
	spawn sh -c 'exec <"$0"; flock "$@" 0 && touch locked && exec sleep 600' "$@"
	wait_for 10 test -e locked
}

@test "an idle key is given back as a failure; locked, touched and workers' keys stay" {
	one_node --recover-after 4
	mkdir "$M/queues/q"
	touch "$M/keys/exclusive"
	lock "$M/owned/exclusive"
	holders=($!)
	touch "$M/keys/shared"
	lock "$M/keys/shared" -s
	holders+=($!)
	touch "$M/keys/attempt"
	lock "$M/$(getfattr --absolute-names --only-values -n user.ring.path "$M/owned/attempt")"
	holders+=($!)
	echo >"$M/queues/q/submit/job"
	spawn "$RINGFS_BIN" work -Q q --once -- sh -c 'until [ -e go ]; do sleep 0.1; done'
	worker=$!
	wait_for 10 test -e "$M/queues/q/owned/job"
	touch "$M/keys/touched" "$M/queues/q/keys/idle"
	echo half >"$M/keys/idle"
	# shellcheck disable=SC2016
	wait_for 20 sh -c 'touch -c "$0/owned/touched"; test -e "$0/recover/idle"' "$M"
	[ "$(names a owned | xargs)" = 'attempt exclusive shared touched' ]
	[ "$(names a queues/q/owned)" = job ]
	[ "$(<"$M/recover/idle") $(xattr a idle attempts)" = 'half 1' ]
	[[ $(xattr a idle error) == *abandoned* ]]
	# The unlock restarts the time, so this key expires no later than they do.
	touch "$M/keys/marker" go
	kill -KILL "${holders[@]}"
	wait_for 20 eval 'hides a owned shared || hides a owned attempt'
	hides a owned marker
	wait_for 20 shows a recover exclusive
	wait "$worker"
}

@test "keys expire after an upgrade, and many expire at once" {
	one_node --recover-after 3s
	{ echo claim && seq 3000; } >claims
	{ cat claims >&0 && cat >/dev/null; } <>"$M/ctl"
	ringfs upgrade
	let_time_pass last
	[ -z "$(names a owned)" ]
	[ "$(names a recover | wc -l)" = 3001 ]
}

@test "--recover-after expires no key while its node is isolated, and none of another node" {
	cluster 2
	stop_node n1
	back 1 --recover-after 4s
	M=$(mnt n1)
	insist touch "$(mnt n2)/keys/other"
	insist touch "$M/keys/k"
	kill -STOP "$(pid_of n2)"
	wait_for 20 is n1 isolated
	pause 4
	kill -CONT "$(pid_of n2)"
	wait_for 20 is n1 ready
	insist touch -c "$M/owned/k"
	shows n1 owned k
	[ "$(xattr n1 k attempts)" = 0 ]
	wait_for 20 hides n1 owned k
	shows n2 owned other
}
