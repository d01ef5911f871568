#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# States and backups that the releases from 1.2.0 on wrote at their highest feature
# level. tests/compat/write_state.bash adds those of a new release.
#
# The queues "stored" and "logged" have the same keys. The first is in the store, and
# the second only in the log. RELEASE.contents is that release's output of contents().
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load golden

GOLDEN=$ROOT/tests/golden

local_setup() {
	need fuse getfattr jq
	cd "$BATS_TEST_TMPDIR" || return
}

queues_work() {
	local q
	for q in stored logged; do
		[ "$(ringfs output -Q $q good)" = "output of good" ]
		ringfs wait -Q $q good
		run -1 ringfs wait -Q $q bad
		run -1 ringfs wait -Q $q cancelled
		ringfs retry -Q $q bad
		ringfs work -Q $q --once -- sh -c 'echo "$0:$(cat)" >>"$RINGFS_QUEUE"'
		[ "$(sort $q | xargs)" = "a/path: bad:text blocked: first:new second:old" ]
		[ "$(grep -E '^(first|second)' $q | xargs)" = "first:new second:old" ]
	done
}

state_opens() { # RELEASE
	mkdir a
	tar -xzf "$GOLDEN/$1-state.tgz" --no-same-owner -C a
	one_node --insecure
	contents "$1" | diff "$GOLDEN/$1.contents" -
	crash_node a
	one_node --insecure
	contents "$1" | diff "$GOLDEN/$1.contents" -
	queues_work
}

backup_opens() { # RELEASE
	one_node --restore "$GOLDEN/$1.backup"
	contents "$1" | diff "$GOLDEN/$1.contents" -
	queues_work
}

protection_holds() {
	local q
	for q in stored logged; do
		run -1 rm "$M/queues/$q-protected/keys/k"
		[[ $output == *"not permitted" ]]
	done
}

# The daemon was killed while these keys ran.
only_supervised_keys_are_reserved() {
	local q
	for q in stored logged; do
		[ "$(ls "$M/queues/$q-running/recover")" = unsupervised ]
		[ -e "$M/queues/$q-running/keys/supervised" ]
	done
}

key_with_refused_checkpoint_runs() {
	ringfs show -Q refused k | grep -x 'cause no-space'
	[ "$(ringfs work -Q refused --once -- sh -c cat)" = text ]
}

cron_jobs_keep_their_patience() {
	[ "$(jq -c '[.cron[].patience_s]' "$M/status/json")" = '[259200,259200]' ]
}

policies_hold() {
	local q
	ringfs queue / | grep -E '^attempts.25$'
	for q in stored logged; do
		ringfs queue $q-overdue | grep -E '^heartbeat.1h$'
	done
	wait_for 20 grep keys_overdue "$M/status/health"
}

only_uncancelled_incomplete_keys_are_replaced() {
	local q key
	for q in "$M"/queues/{stored,logged}-incomplete; do
		for key in replaced cancelled; do
			run -1 tee "$q/submit/$key" <<<again
			[[ $output == *'File exists'* ]]
		done
		ringfs submit -Q "${q##*/}" --note again parked
		[ "$(ringfs work -Q "${q##*/}" --once -- sh -c cat | xargs)" = 'whole again' ]
	done
}

value_version_rises() {
	local before
	before=$(getfattr --only-values -n user.ring.version "$M/model/stored")
	echo 301 >"$M/model/stored"
	(($(getfattr --only-values -n user.ring.version "$M/model/stored") > before))
}

interrupted_batches_resume() {
	local q
	for q in stored logged; do
		[ "$(ringfs map -Q $q-interrupted --resume echo <<<item)" = item ]
	done
}

only_one_secret_key_is_left() {
	[ "$(ringfs keys | grep -cE '^[0-9a-f]{16} ')" = 1 ]
}

@test "a state of 1.2.0 opens with all its contents, and its queues work" {
	state_opens 1.2.0
}

@test "a backup of 1.2.0 is restored with all its contents, and its queues work" {
	backup_opens 1.2.0
}

@test "a state of 1.3.0 opens with all its contents, and its queues work" {
	state_opens 1.3.0
	ringfs output -Q stored-map large | cmp - <(yes | head -c 4000000)
}

@test "a backup of 1.3.0 is restored with all its contents, and its queues work" {
	backup_opens 1.3.0
}

@test "a state of 1.4.0 opens with all its contents, and its queues work" {
	state_opens 1.4.0
	protection_holds
	only_supervised_keys_are_reserved
}

@test "a backup of 1.4.0 is restored with all its contents, and its queues work" {
	backup_opens 1.4.0
	protection_holds
}

@test "a state of 1.5.0 opens with all its contents, and its queues work" {
	state_opens 1.5.0
	protection_holds
	only_supervised_keys_are_reserved
	key_with_refused_checkpoint_runs
}

@test "a backup of 1.5.0 is restored with all its contents, and its queues work" {
	backup_opens 1.5.0
	protection_holds
	key_with_refused_checkpoint_runs
}

@test "a state of 1.6.0 opens with all its contents, and its queues work" {
	state_opens 1.6.0
	protection_holds
	only_supervised_keys_are_reserved
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
}

@test "a backup of 1.6.0 is restored with all its contents, and its queues work" {
	backup_opens 1.6.0
	protection_holds
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
}

@test "a state of 1.7.0 opens with all its contents, and its queues work" {
	state_opens 1.7.0
	protection_holds
	only_supervised_keys_are_reserved
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
}

@test "a backup of 1.7.0 is restored with all its contents, and its queues work" {
	backup_opens 1.7.0
	protection_holds
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
}

@test "a state of 1.8.0 opens with all its contents, and its queues work" {
	state_opens 1.8.0
	protection_holds
	only_supervised_keys_are_reserved
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
	only_uncancelled_incomplete_keys_are_replaced
	value_version_rises
}

@test "a backup of 1.8.0 is restored with all its contents, and its queues work" {
	backup_opens 1.8.0
	protection_holds
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
	only_uncancelled_incomplete_keys_are_replaced
	value_version_rises
}

@test "a state of 1.9.0 opens with all its contents, and its queues work" {
	state_opens 1.9.0
	protection_holds
	only_supervised_keys_are_reserved
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
	only_uncancelled_incomplete_keys_are_replaced
	value_version_rises
	interrupted_batches_resume
}

@test "a backup of 1.9.0 is restored with all its contents, and its queues work" {
	backup_opens 1.9.0
	protection_holds
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
	only_uncancelled_incomplete_keys_are_replaced
	value_version_rises
	interrupted_batches_resume
}

recent_state_works() { # RELEASE: 1.10.0 or later
	state_opens "$1"
	protection_holds
	only_supervised_keys_are_reserved
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
	only_uncancelled_incomplete_keys_are_replaced
	value_version_rises
	interrupted_batches_resume
	only_one_secret_key_is_left
}

recent_backup_works() { # RELEASE: 1.10.0 or later
	backup_opens "$1"
	protection_holds
	key_with_refused_checkpoint_runs
	cron_jobs_keep_their_patience
	policies_hold
	only_uncancelled_incomplete_keys_are_replaced
	value_version_rises
	interrupted_batches_resume
}

@test "a state of 1.10.0 opens with all its contents, and its queues work" {
	recent_state_works 1.10.0
}

@test "a backup of 1.10.0 is restored with all its contents, and its queues work" {
	recent_backup_works 1.10.0
}

@test "a state of 1.11.0 opens with all its contents, and its queues work" {
	recent_state_works 1.11.0
}

@test "a backup of 1.11.0 is restored with all its contents, and its queues work" {
	recent_backup_works 1.11.0
}

level_12_contents_work() {
	local q
	ringfs queue / | grep -E '^unattended.none$'
	for q in stored logged; do
		ringfs queue $q-overdue | grep -E '^unattended.2h$'
		ringfs once -Q $q-once migration -- false
		[ "$(ringfs map -Q $q-expiring --resume echo <<<item)" = item ]
		getfattr --only-values -n user.ring.batch "$M/queues/$q-attempts" |
			grep -x 'has_attempts 1'
		[ ! -e "$M/queues/$q-withdrawn/keys/k" ]
		ringfs claim -Q $q-withdrawn k
		{ seq 1000 | paste -s && echo end; } | cmp - "$M/queues/$q-appended/parked/k"
		[ "$(<"$M/keys/$q-offered")" = checkpoint ]
		[ "$(<"$M/model/.$q")" = hidden ]
	done
}

# The failures of leaders and the record of ended keys expire by the wall clock.
start_at_time_of() { # RELEASE [ARG...]
	local written_s
	written_s=$(tar -xzf "$GOLDEN/$1-state.tgz" --to-command='echo "${TAR_MTIME%.*}"' state/ended)
	ON="env LD_PRELOAD=$TOOLS/../shim/clock.so RINGFS_CLOCK_S=$((written_s - EPOCHSECONDS))
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0" one_node "${@:2}"
}

services_are_failing() {
	local name
	for name in stored logged; do
		wait_for 20 grep "$name-failing has failed 3 times in a row, last with status 3" \
			"$M/status/health"
	done
}

@test "a state of 2.0.0 opens with all its contents, and its queues work" {
	recent_state_works 2.0.0
	level_12_contents_work
}

@test "a backup of 2.0.0 is restored with all its contents, and its queues work" {
	recent_backup_works 2.0.0
	level_12_contents_work
}

@test "a state of 2.0.0 has the failures of its leaders, and the ends of its keys" {
	mkdir a
	tar -xzf "$GOLDEN/2.0.0-state.tgz" --no-same-owner -C a
	start_at_time_of 2.0.0 --insecure
	services_are_failing
	for name in {stored,logged}-{finished,discarded}; do
		[ "$(ringfs history --json $name | jq -r '.ends[].state')" = "${name#*-}" ]
	done
}

@test "a backup of 2.0.0 has the failures of its leaders" {
	start_at_time_of 2.0.0 --restore "$GOLDEN/2.0.0.backup"
	services_are_failing
}

level_13_contents_work() {
	local name q
	for name in stored logged; do
		rm "$M/keys/$name"-{submitted,claimed}
		run -1 ringfs wait $name-submitted
		ringfs wait $name-claimed
		q=$name-closed
		[ "$(ringfs show -Q $q --json closed | jq .closed_by)" = 0 ]
		ringfs work -Q $q --once -- true
		[ "$(ringfs history -Q $q --json --since 1m again | jq '.ends[-1].attempts')" = 1 ]
	done
}

@test "a state of 2.1.0 opens with all its contents, and its queues work" {
	recent_state_works 2.1.0
	level_12_contents_work
	level_13_contents_work
}

@test "a backup of 2.1.0 is restored with all its contents, and its queues work" {
	recent_backup_works 2.1.0
	level_12_contents_work
	level_13_contents_work
}

# Only the election whose ttl was never set follows a new lease.
level_14_contents_work() {
	local name
	ringfs queue / lease=30s
	for name in stored logged; do
		wait_for 20 has_ttl $name-follows 30
		has_ttl $name-fixed 10
	done
}

has_ttl() { # ELECTION SECONDS
	[ "$(getfattr --only-values -n user.ring.ttl "$M/leaders/$1" 2>/dev/null)" = "$2" ]
}

@test "a state of 2.2.0 opens with all its contents, and its queues work" {
	recent_state_works 2.2.0
	level_12_contents_work
	level_13_contents_work
	level_14_contents_work
}

@test "a backup of 2.2.0 is restored with all its contents, and its queues work" {
	recent_backup_works 2.2.0
	level_12_contents_work
	level_13_contents_work
	level_14_contents_work
}
