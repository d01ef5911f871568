#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs upgrade` from an earlier release, and back to it.

load ../helper
load ../hosts
load ../cluster
load compat

# Let programs of the release use n1: a worker with a job, a lock and a caller that
# waits for it, the leader of an election, an open file, and a watcher.
begin_use() {
	M=$(mnt n1)
	can_claim n1 open
	can_claim n1 locked
	exec 7>>"$M/owned/open" 8<"$M/owned/locked"
	flock 8
	spawn flock "$M/owned/locked" touch got-lock 7>&- 8<&-
	# shellcheck disable=SC2016 # the inner shell's
	local stay='echo $$ >>"$0"; exec sleep 300'
	spawn "$OLD" work -m "$M" -- sh -c "$stay" job 7>&- 8<&-
	USERS=($!)
	spawn "$OLD" lead -m "$M" db -- sh -c "$stay" service 7>&- 8<&-
	USERS+=($!)
	insist touch "$M/submit/task"
	wait_for 20 test -s job
	wait_for 20 test -s service
	watch n1 keys 7>&- 8<&-
	USERS+=("$WATCHER")
	HERALD=$(herald_of n1)
	OPTIONS=$(options_seen)
}

options_seen() {
	jq -c '[.mountpoint, .address, .limits.restart_grace_ms,
		(.nodes[] | select(.self) | .name, .weight)]' "$M/status/json"
	stat -c '%g %a' "$M/keys"
}

has_tags() {
	[ "$(fact n2 n1 tag.rack) $(fact n2 n1 tag.role)" = "7 web" ]
}

still_used() { # WORD: new in each call
	[ "$(herald_of n1)" = "$HERALD" ]
	[ "$(options_seen)" = "$OPTIONS" ]
	wait_for 10 has_tags
	[ "$(cat job service | wc -l)" = 2 ]
	kill -0 "$(<job)" "$(<service)"
	[ "$(xattr n1 task holder) $(xattr n1 task attempts)" = "n1 0" ]
	[ -e "$M/leading/db" ]
	run -1 flock -n "$M/owned/locked" true
	[ ! -e got-lock ]
	echo "$1" >&7
	[ "$(tail -n 1 "$M/owned/open")" = "$1" ]
	can_claim n2 "$1"
	wait_for 10 grep -q "CREATE.*$1" n1.events
}

end_use() {
	exec 7>&- 8<&-
	wait_for 10 test -e got-lock
	kill "${USERS[@]}" "$(<job)"
	for pid in "${USERS[@]}"; do wait_for 20 gone "$pid"; done
}

knows_no_older_member() { # ID
	jq -e '.level_reason // "" | contains("upgrade ringfs on") | not' "$(mnt "$1")/status/json"
}

downgrade_is_refused_if_level_rises() {
	if level_rises; then
		install_on n1 "$OLD"
		run -1 ringfs upgrade -m "$M"
		[[ $output == *"too old for this cluster, whose feature level has risen"* ]]
	else
		upgrade_to n1 "$OLD"
	fi
}

@test "short: a rolling upgrade works, and can be reverted until the feature level rises" {
	MEMBER_ARGS=(--tag rack=7 --tag role=web --weight 50 --group 1234
		--restart-grace 20000 --lease 5000)
	cluster_of "$OLD" "$OLD" "$OLD"
	begin_use

	upgrade_to n1 "$NEW"
	still_used upgraded
	upgrade_to n1 "$NEW"
	still_used again
	upgrade_to n2 "$NEW"
	! level_rises || wait_for 10 waits_for n2 n3
	if ((OLD_LEVEL < 3)); then
		run -1 mkdir "$M/queues/q"
		[[ $output == *"Protocol not supported"* ]]
	fi
	upgrade_to n1 "$OLD"
	still_used back
	((OLD_LEVEL >= 3)) || [ ! -e "$M/queues" ]

	upgrade_to n3 "$NEW"
	! level_rises || wait_for 10 waits_for n3 n1
	upgrade_to n1 "$NEW"
	wait_for 10 knows_no_older_member n1
	# The level may rise at any moment now, so the way back is closed already.
	downgrade_is_refused_if_level_rises
	for id in n1 n2 n3; do wait_for 20 has_level $id "$NEW_LEVEL"; done
	still_used risen

	downgrade_is_refused_if_level_rises
	upgrade_to n1 "$NEW"
	still_used refused
	wait_for 10 agree n1 n2 n3
	end_use

	# The herald is still that of the release, which may know no queues.
	mkdir "$(mnt n2)/queues/q"
	wait_for 10 test -d "$M/queues/q"
	watch n1 queues/q/keys
	touch "$(mnt n2)/queues/q/submit/job"
	wait_for 10 grep -q "CREATE.*job" n1.events
	kill "$WATCHER"
}

@test "an upgrade is refused if the new binary lacks the cluster's feature level or an option in use" {
	local head='rrfs pas\7\0\0\0'
	# shellcheck disable=SC2059 # escapes
	printf "$head"'\10\1\143' >message
	run -78 "$NEW" takeover --check 3<message
	[[ $output == *"the cluster has feature level 99"* ]]
	# shellcheck disable=SC2059 # escapes
	printf "$head"'\143\2ab\1\15\5\0\0\0later\0\0\0\0' >message
	run -78 "$NEW" takeover --check 3<message
	[[ $output == *"has no option --later"* ]]
}

@test "a downgrade names the option that the old release lacks" {
	((OLD_LEVEL < 7)) || OLD=$("$ROOT/tests/compat/release.bash" 1.4.0) # the last without it
	hosts 2
	cluster_of "$OLD"
	install_on n2 "$NEW"
	as n2 member 2 --remind 1m
	install_on n2 "$OLD"
	run -1 ringfs upgrade -m "$(mnt n2)"
	[[ $output == *"has no option --remind"* ]]
}

@test "recover.sh works with the old release, and attempt paths work before the feature level rises" {
	need inotifywait getfattr
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	# shellcheck disable=SC2016 # the inner shell's
	spawn sh "$ROOT/man/examples/recover.sh" "$M" \
		sh -c 'echo saved >"$RINGFS_NOTE" && echo "$RINGFS_NOTE" >>"$0"' paths
	local script=$! path
	insist touch "$M/keys/first"
	mv "$M/owned/first" "$M/recover/"
	wait_for 20 hides n1 keys first
	if ((OLD_LEVEL < 6)); then grep -q /owned/first paths; else grep -q /.attempts/ paths; fi
	kill "$script"
	wait "$script"

	upgrade_to n1 "$NEW"
	can_claim n1 k
	if ((OLD_LEVEL < 3)); then
		[ ! -e "$M/.attempts" ]
		return
	fi
	path=$M/$(xattr n1 k path)
	echo saved >"$path"
	upgrade_to n1 "$OLD"
	if ((OLD_LEVEL < 6)); then run ! rm "$path"; else [ "$(<"$path")" = saved ]; fi
	upgrade_to n1 "$NEW"
	[ "$(<"$path")" = saved ]
	mv "$path" "$M/submit/"
	[ "$(xattr n1 k attempts)" = 0 ]
}

# Every node has edited this file. If the package's copy differs, dpkg stops at a question.
@test "short: the package's configuration file is unchanged since the old release" {
	cmp "$ROOT/fs/packaging/units/ringfs.conf" "$(find "${OLD%/build/ringfs}/fs" -name ringfs.conf)"
}

@test "RINGFS_NOTE works with an old daemon, and protect=0 is accepted before the feature level rises" {
	((OLD_LEVEL >= 3)) || skip "the release has no queues"
	cluster_of "$OLD" "$OLD"
	M=$(mnt n1)
	insist "$NEW" submit -m "$M" -Q q k
	# shellcheck disable=SC2016 # the inner shell's
	"$NEW" work -m "$M" -Q q --once --keep --attempts 1 -- sh -c 'echo saved >"$RINGFS_NOTE"'
	[ "$(<"$M/queues/q/done/k")" = saved ]
	upgrade_to n1 "$NEW"
	insist "$NEW" queue -m "$M" q protect=0
	((OLD_LEVEL >= 6)) || run ! "$NEW" queue -m "$M" q protect=1
}
