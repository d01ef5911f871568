#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs once as a whole cron job, and ringfs history. Each caller has a clock of
# its own.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../hosts
load ../../cluster
load ../../lib/batch

NOTE='echo "$RINGFS_ITEM" >>ran'
HOLD="$NOTE; read -r _ <>never"

# Run COMMAND on a machine whose clock shows 03:00 UTC on this day of January 2094.
# The day must be in the future, because the daemon and the kernel use the real clock.
on_day() { # DAY COMMAND...
	RINGFS_CLOCK_S=$((3913153200 + ($1 - 1) * 86400 - EPOCHSECONDS)) \
		LD_PRELOAD=$TOOLS/../shim/clock.so:${MORE_SHIMS-} \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "${@:2}"
}

results() { # DAY [ARG...]: the first two columns of the history, as seen then
	on_day "$1" ringfs history "${@:2}" | awk 'NR > 1 { print $1, $2 }'
}

@test "a job runs once per time slot, whatever the callers' time zones are" {
	batch_node
	TZ=NZST-12 on_day 1 ringfs once --every 1d /bin/job -- sh -c "$NOTE"
	TZ=HST10 on_day 1 ringfs once --every 1d /bin/job -- sh -c "$NOTE"
	on_day 2 ringfs once -Q cron --every 1h /bin/job -- sh -c "$NOTE"
	[ "$(<ran)" = $'/bin/job@2094-01-01_1d\n/bin/job@2094-01-02T03:00Z_1h' ]
	[ "$(results 1 /bin/job)" = '2094-01-01 done' ]
	run -0 on_day 9 ringfs history -Q cron --json /bin/job
	[ "$(jq -c '[.slots[] | .result, .slots]' <<<"$output")" = '["done",1,"missed",167]' ]
	run -1 ringfs history job
	run -64 ringfs once --overlap job -- true
}

@test "the ends of a job have no attempt for a skipped run, and no row for a running one" {
	batch_node
	on_day 1 spawn "$RINGFS_BIN" once --every 1d job -- sh -c "$HOLD"
	local first=$!
	wait_for 10 ran 1
	on_day 2 ringfs once --every 1d job -- sh -c "$NOTE"
	ringfs history --json --since 1h job |
		jq -e '[.ends[] | .result, .attempts, .took_ms] == ["skipped", 0, null]'
	echo >never
	wait "$first"
}

@test "a daily job runs every night around the start of daylight saving time" {
	local day # The nights must be later than the daemon's clock
	batch_node
	export TZ=CET-1CEST,M3.5.0,M10.5.0/3
	for day in 27 28 29 30; do
		RINGFS_CLOCK_S=$(($(date -d "2094-03-$day 01:00:01" +%s) - EPOCHSECONDS)) \
			LD_PRELOAD=$TOOLS/../shim/clock.so \
			ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
			ringfs once --every 1d job -- sh -c "$NOTE"
	done
	diff ran <(printf 'job@2094-03-%d_1d\n' 27 28 29 30)
}

@test "on a terminal, a once that runs nothing says when and where the work was done" {
	need script
	batch_node
	local line="'$RINGFS_BIN' once job -- true" since
	run -0 script -qec "$line" /dev/null </dev/null
	[ -z "$output" ]
	since=$(getfattr --absolute-names --only-values -n user.ring.since "$M/done/job")
	run -0 script -qec "$line" /dev/null </dev/null
	output=${output%$'\r'}
	output_is <<<"ringfs: once: 'job': nothing to run: it was done at $(date -u -d "@$since" +%FT%TZ) on a"
	run -0 ringfs once job -- false
	[ -z "$output" ]
}

@test "callers with and without daylight saving time run a job once, in either order" {
	local zone sydney=AEST-10AEDT,M10.1.0,M4.1.0/3
	batch_node
	for zone in "a UTC" "a $sydney" "b $sydney" "b UTC" "b $sydney"; do
		TZ=${zone#* } RINGFS_CLOCK_S=$(($(date -d 2026-01-15T03:30Z +%s) - EPOCHSECONDS)) \
			LD_PRELOAD=$TOOLS/../shim/clock.so \
			ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \
			ringfs once --every 2h "${zone% *}" -- sh -c "$NOTE"
	done
	diff ran <(printf '%s@2026-01-15T02:00Z_2h\n' a b)
}

@test "a job does not run twice in one time slot, even if --keep is shorter than the slot" {
	local queue
	batch_node --keep 1s
	for queue in '' q; do
		on_day 1 ringfs once -Q "$queue" --every 30d job -- sh -c "$NOTE"
		ringfs once -Q "$queue" plain -- true
	done
	stop_node a
	start_node a --keep 1s
	ringfs once later -- true
	wait_for 10 test ! -e "$M/done/later"
	wait_for 10 test ! -e "$M/queues/q/done/plain"
	for queue in '' q; do
		on_day 1 ringfs once -Q "$queue" --every 30d job -- sh -c "$NOTE"
	done
	ran 2
}

@test "a run that would overlap is skipped quietly, unless --overlap is given" {
	batch_node
	on_day 1 start first once --every 1d job -- sh -c "$HOLD"
	wait_for 10 ran 1
	run -0 on_day 2 ringfs once --every 1d job -- sh -c "$NOTE"
	[ -z "$output" ]
	on_day 3 ringfs once --every 1d --overlap job -- sh -c "$NOTE"
	on_day 3 ringfs once --every 1d other -- true
	run -0 results 3 job
	output_is < <(printf '2094-01-0%s\n' '1 running' '2 skipped' '3 done')
	run -0 on_day 4 script -qec "'$RINGFS_BIN' once --every 1d job -- false" /dev/null
	[[ $output == *'skipped: the run of another slot is under way'* ]]
	echo >never
	ends first 0
	on_day 2 ringfs once --every 1d job -- sh -c "$NOTE"
	ran 2
}

@test "a slot is skipped for a run on another node, but not after that node has died" {
	three_nodes --restart-grace 8s
	on_day 1 start first once -m c/mnt --every 1d job -- sh -c "$HOLD"
	wait_for 10 ran 1
	ringfs upgrade -m c/mnt # raises its boot count, like a restart
	on_day 2 ringfs once --every 1d job -- sh -c "$NOTE"
	ran 1
	crash_node c
	kill -KILL "${PID[first]}"
	wait_for 20 grep -qx 'state dead' a/mnt/peers/c
	on_day 3 ringfs once --every 1d job -- sh -c "$NOTE"
	ran 2
	run ! grep unconfirmed a/mnt/peers/c
}

@test "a slot is not skipped for a run whose node has failed unnoticed" {
	three_nodes
	on_day 1 start first once -m c/mnt -Q q --every 1d job -- sh -c "$HOLD"
	wait_for 10 ran 1
	on_day 2 ringfs once -Q q --every 1d job -- sh -c "$NOTE"
	ran 1
	kill -STOP "$(pid_of c)"
	on_day 3 ringfs once -Q q --every 1d job -- sh -c "$NOTE"
	crash_node c
	kill -KILL "${PID[first]}" || true
	ran 2
}

@test "without a link to the node of a run, a slot is skipped only while that node lives" {
	local here there
	# shellcheck disable=SC2034 # for hosts.bash
	MEMBER_ARGS=(--lease 6s)
	cluster 3
	read -r here there < <(others 3 "$(leader n1)" | xargs)
	on_day 1 start first once -m "$there/mnt" --every 1d job -- sh -c "$HOLD"
	wait_for 10 ran 1
	split "${here#n}" "${there#n}"
	on_day 2 ringfs once -m "$here/mnt" --every 1d job -- sh -c "$NOTE"
	[ "$(results 2 -m "$here/mnt" job | xargs)" = '2094-01-01 running 2094-01-02 skipped' ]
	cut_power "$there"
	kill -KILL "${PID[first]}" || true
	on_day 3 ringfs once -m "$here/mnt" --every 1d job -- sh -c "$NOTE"
	ran 2
}

@test "a slot is not skipped for a run that has died in a reboot" {
	batch_node --restart-grace 6s
	on_day 1 start first once -Q q --every 1d job -- sh -c "$HOLD"
	wait_for 10 ran 1
	kill_node a
	detach_now "$M"
	kill -KILL "${PID[first]}"
	wait_for 20 eval '[ -z "$(ours)" ]'
	start_node a
	run -0 on_day 2 ringfs once -Q q --every 1d job -- sh -c "$NOTE"
	[ -z "$output" ]
	ran 2
}

@test "of runs that begin together, exactly one is not skipped" {
	local day
	batch_node
	for day in 1 2 3 4; do
		on_day $day start $day once -Q q --every 1d job -- sh -c "$HOLD"
	done
	wait_for 20 counts q "done" 3
	wait_for 10 ran 1
	echo >never
	for day in 1 2 3 4; do ends $day 0; done
}

@test "once exits with status 0 and runs nothing if its cancelled time slot is moved to done/" {
	local key=job@2094-01-01_1d
	batch_node
	run -3 on_day 1 ringfs once --every 1d job -- sh -c 'exit 3'
	ringfs cancel $key
	run -1 on_day 1 ringfs once --every 1d job -- true
	[[ $output == *'was cancelled'* ]]
	# The slow clock stretches the two seconds for which the caller waits.
	MORE_SHIMS=$TOOLS/../shim/slow.so on_day 1 start late once --every 1d job -- sh -c "$NOTE"
	wait_for 10 awaits_event "${PID[late]}"
	mv "$M/parked/$key" "$M/done/"
	ends late 0
	ran 0
}

@test "a success removes a failed run in a future slot, unless the successful caller's clock is behind" {
	batch_node
	off_by() { # DAYS COMMAND...
		on_day $(($1 + (EPOCHSECONDS - 3913153200) / 86400 + 1)) "${@:2}"
	}
	run -3 off_by 365 ringfs once --every 1d job -- sh -c 'exit 3'
	ringfs once --every 1d job -- true
	ringfs status --check
	off_by 365 ringfs once --every 1d job -- sh -c "$NOTE"
	ran 1
	run -3 ringfs once --every 1d other -- sh -c 'exit 3'
	off_by -365 ringfs once --every 1d other -- true
	[[ $(ls "$M/keys") == other@* ]]
}

@test "--timeout stops a run, and --attempts parks it" {
	batch_node
	run -124 ringfs once --timeout 100ms --attempts 2 k -- sh -c 'read -r _ <>never'
	run -3 ringfs once --attempts 2 k -- sh -c 'exit 3'
	run -1 ringfs once k -- true
	[[ $output == *parked* ]]
}

@test "once does not retry another caller's failed key after its own --deadline has passed" {
	batch_node
	start first once k -- sh -c "$HOLD; exit 3"
	wait_for 10 ran 1
	start late once --deadline 1ms k -- sh -c "$NOTE"
	pause 0.1 # only makes it likely that it waits by now
	echo >never
	ends first 3
	ends late 124
	[[ $(<late.err) == *deadline* ]]
	run -124 ringfs once --deadline 2001-01-01 other -- sh -c "$NOTE"
	ran 1
	ringfs once --deadline 1h k -- sh -c "$NOTE"
	ringfs once --deadline 2001-01-01 k -- false
}

@test "a relative time counts from the leader's clock, and the end of a backoff is shown correctly after a clock change" {
	local ahead="env LD_PRELOAD=$TOOLS/../shim/clock.so ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"
	is_in_an_hour() { # KEY
		local ready
		ready=$(getfattr --only-values -n user.ring.ready "a/mnt/queues/q/keys/$1")
		((${ready%.*} > EPOCHSECONDS + 3000 && ${ready%.*} < EPOCHSECONDS + 4000))
	}
	need getfattr
	ON=$ahead batch_node
	ringfs queue q backoff=1h..1h
	ringfs submit -Q q failed
	start w work -Q q -- false
	wait_for 10 counts q delayed 1
	kill "${PID[w]}"
	wait "${PID[w]}" || true
	stop_node a
	start_node a
	is_in_an_hour failed

	ON=$ahead join_node b a --client
	wait_for 10 test -d b/mnt/queues/q
	$ahead "$RINGFS_BIN" submit -m b/mnt -Q q --at +1h option
	$ahead "$RINGFS_BIN" submit -m b/mnt -Q q --jsonl - <<<'{"key": "line", "at": "+1h"}'
	wait_for 10 counts q delayed 3
	is_in_an_hour option
	is_in_an_hour line
}

@test "history is correct for a month with slow clocks, reboots and an outage" {
	local day id
	three_nodes --keep 60d
	cron() { # DAY ID COMMAND [ARG...]: that machine's cron starts the job
		on_day "$1" start "$2$1" once -m "$2/mnt" --every 1d "${@:4}" job -- sh -c "$3"
	}
	ordinary() { # DAY...: c's clock is a day late
		for day; do
			cron "$day" a "$NOTE"
			cron "$day" b "$NOTE"
			ends "a$day" 0
			ends "b$day" 0
			((day == $1)) || cron $((day - 1)) c "$NOTE"
			((day == $1)) || ends c$((day - 1)) 0
		done
	}
	ordinary {1..7}

	# On the 8th, b reboots while it runs the job, and a takes over.
	cron 8 b "$HOLD"
	wait_for 10 ran 8
	cron 8 a "$NOTE"
	crash_node b
	kill -KILL "${PID[b8]}"
	ends b8 137
	ends a8 0
	start_node b --keep 60d
	ordinary {9..12}

	# The run of the 13th takes two days more.
	cron 13 c "$HOLD"
	wait_for 10 ran 14
	ordinary 14 15
	echo >never
	ends c13 0

	# On the 16th it fails, which status shows until a later run has succeeded.
	cron 16 a "$NOTE; exit 3"
	ends a16 3
	run -1 ringfs status --check
	[[ $output == *once* ]]
	ordinary 17
	wait_for 10 ringfs status --check

	# From the 18th to the 23rd a is alone. Its callers give up in time, so that
	# they do not run together afterwards.
	stop_node b
	stop_node c
	wait_for 20 grep -qx isolated "$M/status/state"
	for day in {18..23}; do cron "$day" a "$NOTE" --deadline 300ms; done
	for day in {18..23}; do ends "a$day" 124; done
	launch_node b --keep 60d
	launch_node c --keep 60d
	for id in a b c; do started $id; done
	ordinary {24..31}

	diff ran <(printf 'job@2094-01-%02d_1d\n' {1..8} {8..13} 16 17 {24..31})
	run -0 results 31 -m c/mnt job
	output_is < <(
		printf '2094-01-%02d done\n' {1..13}
		printf '2094-01-%s\n' 1{4,5}' skipped' '16 failed' '17 done' {18..23}' missed' {24..31}' done'
	)
	run -0 on_day 31 ringfs history job
	grep -E '^2094-01-08 +done +a .* 2 +-$' <<<"$output"
	grep -E '^2094-01-16 +failed +a .* 1 +.*status 3$' <<<"$output"
}
