#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Who may do what with the keys and queues of other users (ringfs-security.7).
# Root has mounted the ring, and runs workers. The users are just numbers.

load ../helper

GROUP=23456 # of the mount
TEAM=23457
declare -gA UIDS=([root]=0 [ann]=12346 [bob]=12347 [cat]=12348 [stranger]=12345)
declare -gA GROUPS_OF=([root]=0 [ann]="$GROUP,$TEAM" [bob]=$GROUP
	[cat]="$GROUP,$TEAM" [stranger]=12345)

local_setup() {
	need fuse root setpriv
	cd "$BATS_TEST_TMPDIR" || return
	chmod a+x "$BATS_RUN_TMPDIR" # the other users need to get through
	install -D -m 755 "$RINGFS_BIN" bin/ringfs
	M=$BATS_TEST_TMPDIR/a/mnt
	start_node a --group "$GROUP" --allow-other
	wait_for 20 mkdir "$M/queues/open"
}

local_teardown() {
	cd /
}

as() { # USER COMMAND...
	setpriv --reuid "${UIDS[$1]}" --regid "${UIDS[$1]}" --groups "${GROUPS_OF[$1]}" \
		env RINGFS="$M" PATH="$BATS_TEST_TMPDIR/bin:$PATH" timeout 60 "${@:2}"
}

attribute() { # PATH NAME
	getfattr --absolute-names --only-values -n "user.ring.$2" "$M/$1"
}

is_in_state() { # PATH STATE
	[ "$(attribute "$1" state)" = "$2" ]
}

@test "another user's item that leads out of a folder reaches no command" {
	as ann ringfs submit ../private /etc/x .profile a/../../b docs/a
	as root ringfs submit ../mine
	[ "$(as root ringfs work --once -- echo | sort | xargs)" = "../mine docs/a" ]
	[[ $(as bob ringfs show ../private) == *"a worker of user ${UIDS[ann]}, or one with --unsafe-items"* ]]
	# It does not become root's by passing through root's hands.
	local name
	name=$(cd "$M/recover" && echo private~*)
	mv "$M/recover/$name" "$M/owned/"
	echo "return-at $(attribute "keys/$name" token) $name" >"$M/ctl"
	[ "$(attribute "recover/$name" submitter)" = "${UIDS[ann]}" ]
	[ -z "$(as root ringfs work --once -- echo)" ]
	[ "$(as ann ringfs work --once --only '/*' -- echo)" = /etc/x ]
	[ "$(as root ringfs work --once --unsafe-items -- echo | LC_ALL=C sort | xargs)" = \
		"../private .profile a/../../b" ]
}

@test "an item must have the name of its key" {
	local name dir
	name=docs_a~$(printf docs/a | b2sum -l 128 | cut -d ' ' -f 1)
	for dir in "$M" "$M/queues/open"; do
		exec 7<>"$dir/ctl"
		printf 'records\nsubmit key=%d:%s item=8:../other\n' ${#name} "$name" >&7
		[ "$(tr -d '\0' <&7)" = "EINVAL $name" ]
		exec 7>&-
		[ ! -e "$dir/keys/$name" ]
		exec 7>"$dir/submit/$name"
		run -1 setfattr -n user.ring.item -v ../other /proc/self/fd/7 7>&7
		[[ $output == *"Invalid argument" ]]
		exec 7>&- || true
	done
	as ann ringfs submit -Q open docs/a
	[ "$(attribute "queues/open/keys/$name" item)" = docs/a ]
}

@test "a submitter can cancel and retry a job that another user has taken" {
	local key=queues/open/keys/job
	as ann ringfs submit -Q open job
	spawn "$RINGFS_BIN" work -m "$M" -Q open -- sh -c 'exec sleep 100'
	local worker=$!
	wait_for 20 is_in_state $key held
	run -77 as bob ringfs cancel -Q open job
	run ! as ann rm -f "$M/queues/open/owned/job" # that would be a success
	as ann ringfs cancel -Q open job
	wait_for 20 is_in_state $key parked
	kill $worker
	wait $worker
	run -77 as bob ringfs retry -Q open job
	as ann ringfs retry -Q open job
	is_in_state $key offered
}

@test "what root's worker has finished still counts for its submitter" {
	echo memory 1 >"$M/ctl"
	head -c 30000 /dev/zero >note
	local i=0
	while as ann cp note "$M/submit/k$((++i))"; do
		wait_for 10 mv "$M/recover/k$i" "$M/owned/"
		mv "$M/owned/k$i" "$M/done/"
	done
	((i > 4 && i < 10)) # a quarter
	as bob cp note "$M/submit/his"
	as ann rm -f "$M"/done/k[12]
	as ann cp note "$M/submit/more"
}

@test "one member can make only a quarter of the queues" {
	run -1 as ann mkdir "$M"/queues/q{1..1025}
	[[ $output == *q1025*"No space left on device" && ${#lines[@]} == 1 ]]
	as bob mkdir "$M/queues/his"
}
