#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The conditions of real clusters begin with a fault, and end by themselves.

load ../helper
load ../hosts
load ../cluster
load ../lib/remedy

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

has_exactly() { # ID [CONDITION...]
	local active
	active=$(jq -r '[.conditions[].name] | join(" ")' "$(mnt "$1")/status/json")
	[ "$active" = "${*:2}" ] || fail "$1 has: $active"
}

# All reports name the same conditions.
all_report() { # ID CONDITION...
	local dir names="${*:2}"
	dir=$(mnt "$1")
	wait_for 20 has_exactly "$@"
	run -1 ringfs status --check -m "$dir"
	[[ $output == "RINGFS WARNING: "*" [${names// /, }]"* ]]
	[ "$(cut -d ' ' -f 1 "$dir/status/health" | xargs)" = "$names" ]
	run -0 ringfs top -m "$dir"
	[ "${lines[0]}" = "ATTENTION: ${names// /, }" ]
	[ "$(ringfs status -m "$dir" | awk '$1 == "condition" { print $2 }' | xargs)" = "$names" ]
	[ "$(sed -n 's/^ringfs_condition{name="\([a-z_]*\)".* 1$/\1/p' "$dir/status/metrics.prom" |
		xargs)" = "$names" ]
	[ "$(grep -o '<p><b class=bad>[a-z_]*' "$dir/status/index.html" | cut -d '>' -f 3 |
		xargs)" = "$names" ]
}

last_logged() { # ID CONDITION begun|ended
	grep "condition $2 has" "$(log_of "$1")" | tail -n 1 | grep "has $3"
}

three_nodes() { # [ARG...]: the first one expects three
	launch_node a --expect 3 "$@"
	wait_for 20 test -e a/mnt/peers/self
	join_node b a "$@"
	join_node c a "$@"
	wait_for 20 voters a 3
	wait_for 20 is_healed a b c
}

# The nodes that start from now on find a day gone when the file `leap` is made.
allow_leap() {
	ON="env LD_PRELOAD=$TOOLS/../shim/leap.so RINGFS_LEAP=$PWD/leap
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"
}

@test "a dead voter is in all reports and in the log, until it is back" {
	three_nodes
	crash_node c
	# Nobody reads the status of b.
	wait_for 20 last_logged b member_down begun
	wait_for 20 last_logged b no_failover begun
	all_report a member_down no_failover
	run -1 ringfs status --check -m a/mnt --ignore member_down
	run -0 ringfs status --check -m a/mnt --ignore member_down --ignore no_failover
	[[ $output == 'RINGFS OK: '*' [ignored: member_down, no_failover] | '* ]]
	join_node c a
	wait_for 20 last_logged b member_down ended
	wait_for 20 last_logged b no_failover ended
	wait_for 20 is_healed a b c
}

@test "the end of a voter's short pause is logged, although no member has changed" {
	three_nodes --preset wan
	local id other
	id=$(leader a)
	other=$([ "$id" = c ] && echo b || echo c)
	pause 4 # News of the start would also cause a look at the conditions.
	kill -STOP "$(pid_of "$other")"
	wait_for 20 grep -q '^no_failover' "$id/mnt/status/health"
	kill -CONT "$(pid_of "$other")"
	wait_for 20 last_logged "$id" no_failover ended
}

@test "with --expect 3, two nodes warn after the third is forgotten, until another joins" {
	three_nodes
	crash_node c
	retry_on EBUSY,EROFS follow_remedy a member_down 'ringfs forget' NAME=c
	all_report a too_few_voters
	is_ok a
	join_node d a --expect 3
	wait_for 20 is_healed a b d
}

@test "with --expect 3, a dead third machine is still an alarm a day later" {
	allow_leap
	three_nodes --elastic
	crash_node c
	wait_for 20 has_exactly a member_down no_failover
	touch leap
	retry_on ETIMEDOUT can_claim a tomorrow
	for _ in {1..30}; do
		run ! ringfs status --check -m a/mnt
		pause 0.1
	done
	join_node d a --expect 3 --elastic
	wait_for 30 is_healed a b d
	cut_power a b d # a clean stop would wait for a standby
}

@test "a ring that is meant to have two voters is healthy, also with a client" {
	launch_node a --expect 2
	wait_for 20 has_exactly a joining not_writable
	run -2 ringfs status --check -m a/mnt
	join_node b a --expect 2
	wait_for 20 is_healed a b
	join_node c a --expect 3 --client
	wait_for 20 is_healed a b c
	voters c 2
}

crash_and_restart() { # ID
	crash_node "$1"
	join_node "$1" a
	wait_for 20 is "$1" ready
}

@test "a node that keeps crashing is a warning between its crashes, until it stays up" {
	allow_leap
	three_nodes
	crash_and_restart c
	wait_for 20 is_healed a b c
	for _ in {1..4}; do crash_and_restart c; done
	all_report a member_flapping
	is_ok a
	wait_for 20 last_logged b member_flapping begun
	touch leap
	wait_for 30 is_healed a b c
	wait_for 20 last_logged b member_flapping ended
}

@test "the states of a node are conditions of that node only" {
	start_node a
	join_node b a
	wait_for 20 voters b 2
	wait_for 20 is_healed a b
	ringfs drain -m b/mnt
	all_report b draining
	has_exactly a
	follow_remedy b draining 'ringfs resume'
	wait_for 20 is_healed a b
	kill -STOP "$(pid_of a)"
	wait_for 20 has_condition b isolated
	run -2 ringfs status --check -m b/mnt
	kill -CONT "$(pid_of a)"
	wait_for 20 is_healed a b
}

@test "a zone is critical until a third one has a node" {
	start_node a --zone x
	join_node b a --zone x
	join_node c a --zone y
	all_report a zone_critical
	join_node d a --zone z
	wait_for 30 is_healed a b c d
}

@test "clock skew causes a warning until the clock is corrected" {
	start_node a
	ON="env LD_PRELOAD=$TOOLS/../shim/clock.so
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0" join_node b a
	all_report a clock_skew
	stop_node b
	join_node b a
	wait_for 20 is_healed a b
}

@test "a foreign cluster is reported until it stops contacting this node" {
	start_node a
	join_node b a --client
	address=$(fact b self address)
	crash_node b
	allow_leap
	BIND=$address start_node other
	wait_for 60 has_condition other foreign_cluster
	forget=$(remedy other foreign_cluster 'ringfs forget' NAME=b)
	wait_for 20 run_as_admin a "$forget"
	wait_for 20 test ! -e a/mnt/peers/b
	crash_node a # no message that it has already queued may follow the leap
	touch leap
	wait_for 20 is_healed other
}

@test "--ignore accepts only the named condition, and refuses other words" {
	one_node --max-attempts 1
	echo >"$M/submit/k"
	run ringfs work --once -- false
	all_report a keys_parked
	run -1 ringfs status --check --ignore clock_skew
	run -0 ringfs status --check --ignore keys_parked
	run -3 ringfs status --check --ignore parked
	[[ $output != *'did you mean'* ]]
	run -3 ringfs status --check --ignore keys-parked
	[[ $output == *"did you mean 'keys_parked'?"* ]]
	run -64 ringfs status --ignore keys_parked
	grep -x 'keys_parked warning Keys .* Details: 1 parked' "$M/status/health"
	ringfs retry k
	run -0 ringfs status --check
	wait_for 20 cmp /dev/null "$M/status/health"
	last_logged a keys_parked ended
	stop_node a
	run -2 ringfs status --check --ignore isolated
}

@test "the remedies for a parked key work in a queue and at the top level" {
	one_node --max-attempts 1
	ringfs queue mail attempts=1
	for queue in mail ''; do
		ringfs submit -Q "$queue" k
		for verb in retry finish; do
			run ringfs work -Q "$queue" --once -- sh -c 'exit 3'
			run -0 follow_remedy a keys_parked 'ringfs show' QUEUE="$queue" KEY=k
			[[ $output == *'status 3'* ]]
			follow_remedy a keys_parked "ringfs $verb" QUEUE="$queue" KEY=k
			wait_for 20 cmp /dev/null "$M/status/health"
		done
	done
}

# bats test_tags=manual
@test "the manual lists the conditions as the code has them" {
	sed -n '/^| condition | severity |/,/^$/p' "$ROOT/man/ringfs-status.5.md" |
		awk -F '[ `|]+' '/^\| `/ { print $2, $3 }' >manual
	"$TOOLS/conditions" | diff - manual
}

@test "the rules for Prometheus name only conditions that exist" {
	one_node
	names=$(grep -oP 'name[=!]~"\K[^"]*' "$ROOT/man/examples/alerts.yml" | tr '|' ' ')
	[ -n "$names" ]
	for name in $names; do
		grep -F "ringfs_condition{name=\"$name\"" "$M/status/metrics.prom"
	done
}
