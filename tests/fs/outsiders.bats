#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Users outside the mount's group see only health and counts (ringfs-security.7).
# Everything that they must not see contains the word "secret-".

load ../helper

GROUP=23456

local_setup() {
	need fuse root setpriv inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
	chmod a+x "$BATS_RUN_TMPDIR" # the other users need to get through
	install -D -m 755 "$RINGFS_BIN" bin/ringfs
	PATH=$PWD/bin:$PATH
}

local_teardown() {
	cd /
	[ -z "${OURS-}" ] || kill "$OURS"
}

outsider() { # COMMAND...
	setpriv --reuid 12345 --regid 12345 --clear-groups timeout 60 "$@"
}

member() { # COMMAND...
	setpriv --reuid 12346 --regid 12346 --groups $GROUP timeout 60 "$@"
}

is_denied() { # COMMAND...: to the outsider
	run ! outsider "$@" </dev/null
	[[ $output == *"Permission denied"* ]] || fail "$*: $output"
}

watch_is_denied() { # DIR
	[[ $(outsider inotifywait -t 1 "$M/$1" 2>&1) == *"Permission denied"* ]]
}

# A lookup by root comes first, which the kernel might cache.
cannot_watch() { # DIR...
	local dir
	for dir; do
		stat "$M/$dir" >/dev/null
		watch_is_denied "$dir" || fail "$dir can be watched"
	done
}

has_condition() { # NAME
	grep -q "^$1 " "$M/status/health"
}

@test "an outsider reads, lists, watches and calls nothing, and a member does" {
	local path dirs=(keys owned recover release parked "done" submit route model events
		leaders leading call serve queues/q/{keys,owned,recover,parked,done,submit,output})
	one_node --group $GROUP
	echo secret-note | tee "$M"/{keys/k,model/v,events/t} >/dev/null
	ringfs submit -Q q --note secret-note k
	spawn "$RINGFS_BIN" serve id -- echo secret-answer
	OURS=$!
	wait_for 10 cat "$M/call/id/k"
	for path in keys/k owned/k model/v events/t call/id/k queues/q/keys/k; do
		member grep -q secret- "$M/$path"
		is_denied cat "$M/$path"
		is_denied stat "$M/$path"
		is_denied getfattr -d "$M/$path"
	done
	for path in "${dirs[@]}"; do
		member ls "$M/$path" >/dev/null
		is_denied ls "$M/$path"
	done
	cannot_watch "${dirs[@]}" keys/k model/v call/id
	is_denied stat "$M/keys/none"
	is_denied readlink -v "$M/route/k"
	for path in ctl take queues/q/{ctl,take,next}; do
		is_denied bash -c 'exec 3<"$0"' "$M/$path"
	done
	for path in list 'list -Q q' 'show k' 'show -Q q k' 'output -Q q k' 'tail t' 'call id k'; do
		# shellcheck disable=SC2086 # several words
		run -77 outsider ringfs $path </dev/null
	done
}

@test "an outsider who is given a directory or a descriptor can open nothing through it" {
	one_node --group $GROUP
	echo secret-note >"$M/keys/k"
	exec 7<"$M/keys/k" 8<"$M/status/json"
	is_denied cat /proc/self/fd/7
	is_denied cat /proc/self/fd/8
	is_denied getfattr -n user.ring.holder /proc/self/fd/7
	[ "$(outsider cat <&7)" = secret-note ]
	exec 7<&- 8<&-
	cd "$M/keys"
	is_denied ls
	is_denied cat k
}

@test "an outsider gets the health and all counts, without keys, errors or the log" {
	local path
	one_node --group $GROUP
	ringfs queue / max_age=1s unattended=1s
	ringfs queue mail attempts=1 group_limit=1
	touch "$M/keys/secret-claim" "$M/submit/secret-offer"
	ringfs submit -Q mail secret-job
	run -1 ringfs work -Q mail --once -- sh -c 'echo secret-error >&2; false'
	ringfs submit -Q mail --group secret-group later last
	run -1 ringfs once --every 1d report -- sh -c 'echo secret-token >&2; false'
	run -1 ringfs once secret-once -- false
	spawn "$RINGFS_BIN" lead --value secret-value web -- sleep 100
	OURS=$!
	wait_for 10 grep -q secret-value "$M/leaders/web"
	for _ in 1 2 3; do
		run -42 ringfs lead shop -- sh -c 'echo secret-crash >&2; exit 42'
	done
	for path in keys_overdue keys_unattended once_failed service_failing; do
		wait_for 20 has_condition $path
	done
	for path in status/{json,index.html,health,log} queues/mail/status/json; do
		member grep -q secret- "$M/$path" || fail "$path"
	done
	run outsider grep -rs secret- "$M"
	[ -z "$output" ] || fail "$output"
	outsider ls -lR "$M" >listing
	outsider ringfs top >>listing
	outsider ringfs queues >>listing
	run -1 grep secret- listing
	member grep -q 'shop has failed 3 times in a row, last with status 42' "$M/status/health"
	grep -q 'shop has failed 3 times in a row' listing
	run -1 grep 'status 42' listing

	run -1 outsider ringfs status --check
	[[ $output == *keys_parked* && $output == *report* && $output != *secret-* ]]
	diff <(cut -d ' ' -f 1,2 "$M/status/health") <(outsider cut -d ' ' -f 1,2 "$M/status/health")
	diff <(sed 's/ [^ ]*$//' "$M/status/metrics.prom") \
		<(outsider ringfs status --prometheus | sed 's/ [^ ]*$//')
	[ "$(outsider cat "$M/queues/mail/status/parked")" = 1 ]
	grep -q secret- "$M/status/json"
}

@test "an outsider cannot watch a mount that has got its group in a restart, or has no daemon" {
	one_node --allow-other
	mkdir "$M/queues/q"
	local dirs=(keys submit model call queues/q/{keys,submit}) dir
	for dir in "${dirs[@]}"; do outsider ls "$M/$dir"; done
	stop_node a
	start_node a --group $GROUP
	for dir in "${dirs[@]}"; do wait_for 10 watch_is_denied "$dir"; done
	ringfs upgrade
	cannot_watch "${dirs[@]}"
	kill_node a
	for dir in "${dirs[@]}"; do
		run -2 member inotifywait -t 1 "$M/$dir"
		run -1 outsider inotifywait -t 1 "$M/$dir"
	done
	start_node a --group $GROUP
	cannot_watch "${dirs[@]}"
}

@test "the refusal of an outsider does not disturb a member in that directory" {
	one_node --group $GROUP
	mkdir "$M/queues/q"
	spawn setpriv --reuid 12346 --regid $GROUP --clear-groups \
		inotifywait -mq --format %f -e create "$M/queues/q/keys" >heard
	OURS=$!
	wait_for 10 has_watch "$OURS"
	cd "$M/queues/q/keys"
	is_denied ls "$M/queues/q/keys"
	wait_for 10 env pwd -P
	touch k
	wait_for 10 grep -qx k "$BATS_TEST_TMPDIR/heard"
}
