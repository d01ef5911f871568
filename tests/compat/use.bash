# SPDX-License-Identifier: MIT
# Helpers that use node n1 in many ways, and check that an upgrade disturbs none of them.
# Load this file after compat.bash.
# shellcheck shell=bash disable=SC2034,SC2154 # used by bats and tests

start_tagged_cluster() {
	MEMBER_ARGS=(--tag rack=7 --tag role=web --weight 50 --group 1234
		--restart-grace 20000 --lease 5000)
	cluster_of "$OLD" "$OLD" "$OLD"
}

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
	stat -c '%g %a' "$M/queues"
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
