#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# What status and the metrics say of cron jobs, and the rules for Prometheus.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch
load ../lib/remedy

# Run COMMAND on a machine whose clock is so many days behind.
days_ago() { # DAYS COMMAND...
	TZ=UTC RINGFS_CLOCK_S=$((-$1 * 86400)) LD_PRELOAD=$TOOLS/../shim/clock.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "${@:2}"
}

job_state() { ringfs history | awk -v name="$1" '$1 == name { print $4 }'; }

@test "missed runs of a cron job are a warning, until it runs again or is retired" {
	batch_node
	days_ago 6 ringfs once --every 1d /bin/backup -- true
	days_ago 3 ringfs once -Q cron --every 1d report -- true
	days_ago 0 ringfs once --every 1d well -- true
	run -1 ringfs status --check
	[[ $output == *'cron job /bin/backup has missed 5 runs'* ]]
	[[ $output == *'cron job report in cron has missed 2 runs'* ]]
	[[ $output != *well* ]]
	grep -x 'ringfs_cron_missed{queue="cron",name="report"} 2' "$M/status/metrics.prom"
	[ "$(ringfs history -Q cron --json | jq -r '.jobs[].name')" = report ]

	ringfs history -Q cron --retire report
	ringfs history -Q cron --retire report
	stop_node a
	start_node a
	[ "$(job_state report) $(job_state /bin/backup) $(job_state well)" = 'retired missed ok' ]
	run ! grep 'name="report"' "$M/status/metrics.prom"
	days_ago 0 ringfs once --every 1d /bin/backup -- true
	ringfs status --check

	days_ago 2 ringfs once -Q cron --every 1d report -- true
	run -1 ringfs status --check
	[[ $output == *'report in cron has missed 1 run '* ]]
	run -1 ringfs history --retire unknown
	run -64 ringfs history --retire
}

missed() { ringfs status --json | jq --arg name "$1" '.cron[] | select(.name == $name).missed'; }
is_missing() { (($(missed "$1") > 0)); }

@test "a run with a clock in the future does not hide missed runs" {
	batch_node
	days_ago -365 ringfs once --every 1s stopped -- true
	ringfs once --every 1s stopped -- true
	days_ago -365 ringfs once --every 1s only -- true
	days_ago -365 ringfs once --every 1d well -- true
	days_ago 3 ringfs once --every 1d well -- true
	is_missed() { [ "$(job_state "$1")" = missed ]; }
	wait_for 10 is_missed stopped
	wait_for 10 is_missed only
	# It did run today, whatever its caller believed.
	[ "$(job_state well)" = ok ]
	run -1 ringfs status --check

	ringfs history --retire stopped
	ringfs history --retire only
	ringfs status --check
	# A later run ends the retirement, and the job can be retired again.
	ringfs once --every 1s stopped -- true
	wait_for 10 is_missed stopped
	ringfs history --retire stopped
	ringfs status --check
}

results() { ringfs history --json "$1" | jq -r '.slots[] | "\(.every_s):\(.result)"' | uniq | xargs; }

@test "after a change of --every, only the period of the latest run counts" {
	local job
	batch_node
	for job in longer retired; do
		ringfs once --every 1s --deadline 1h $job -- true
		wait_for 10 is_missing $job
		ringfs once --every 366d $job -- true
	done
	ringfs once --every 366d shorter -- true
	ringfs once --every 1s --deadline 1h shorter -- true
	wait_for 10 is_missing shorter
	ringfs history --retire retired
	for _ in running restarted; do
		[ "$(job_state longer) $(job_state retired) $(job_state shorter)" = 'ok retired missed' ]
		[ "$(results longer)" = '1:done 1:missed 31622400:done' ]
		[ "$(results shorter)" = '31622400:done 1:done 1:missed' ]
		stop_node a
		start_node a
	done
	ringfs history --retire shorter
	ringfs status --check
}

@test "a job stays retired if only its slot that begins last is marked, as by 1.10.0" {
	batch_node
	ringfs once --every 1s --deadline 1h job -- true
	ringfs once --every 366d job -- true
	ringfs history --retire job
	rm "$M"/done/job@*_366d+end
	[ "$(job_state job)" = retired ]
}

@test "a run with a clock in the future does not hide a run that hangs" {
	local day hanging
	batch_node
	mkfifo go
	days_ago -365 ringfs once --every 1d sync -- true
	days_ago 3 spawn "$RINGFS_BIN" once --every 1d sync -- sh -c 'touch begun; read -r _ <go'
	hanging=$!
	wait_for 10 test -e begun
	for day in 2 1 0; do days_ago $day ringfs once --every 1d sync -- false; done
	[ "$(job_state sync)" = hangs ]
	echo >go
	wait "$hanging"
	ringfs status --check
}

@test "a gap between runs counts as missed only if it exceeds --patience" {
	batch_node
	days_ago 6 ringfs once --every 1d --patience 2d weekdays -- true
	days_ago 3 ringfs once --every 1d --patience 2d weekdays -- true
	ringfs status --check
	[ "$(ringfs history weekdays | awk 'NR > 1 { print $2 }' | xargs)" = 'done done' ]

	days_ago 4 ringfs once -Q cron --every 1d --patience 2d late -- true
	stop_node a
	start_node a
	run -1 ringfs status --check
	[[ $output == *'late in cron has missed 1 run '* && $output != *weekdays* ]]
	[ "$(ringfs history -Q cron late | awk 'NR > 1 { print $2 }' | xargs)" = 'done missed' ]
	once=$(remedy a cron_overdue 'once --patience' TIME=2d)
	days_ago 0 run_as_admin a "ringfs $once -Q cron --every 1d late -- true"
	ringfs status --check

	# The latest run sets the patience, and only for its own job.
	days_ago 2 ringfs once --every 1d weekdays -- true
	[ "$(missed weekdays) $(missed late)" = '1 0' ]
	run -64 ringfs once --patience 2d job -- true
	run -64 ringfs once --every 1d --patience 367d job -- true
	run -64 ringfs once --every 366d --patience 1d job -- true
}

@test "a job with --patience stays retired until its last run is forgotten" {
	batch_node
	ringfs queue cron keep=1s
	ringfs once -Q cron --every 1s --patience 1h job -- true
	ringfs history -Q cron --retire job
	ringfs once -Q cron --every 2s witness -- true
	ringfs history -Q cron --retire witness
	is_forgotten() { [ -z "$(job_state witness)" ]; }
	wait_for 30 is_forgotten
	[ "$(job_state job)" = retired ]
}

@test "the warning about a stopped cron job outlasts the keep time, until the job is retired" {
	batch_node
	ringfs queue cron keep=6s
	ringfs once -Q cron --every 1s stopped -- true
	ringfs once -Q cron --every 1s retired -- true
	ringfs history -Q cron --retire retired
	sleep 3
	ringfs once -Q cron witness -- true # it expires after both runs
	wait_for 30 test ! -e "$M/queues/cron/done/witness"
	[ "$(job_state stopped),$(job_state retired)" = missed, ]
	stop_node a
	start_node a
	run -1 ringfs status --check
	[[ $output == *'stopped in cron has missed '*'history -Q QUEUE --retire NAME'* ]]
	follow_remedy a cron_overdue 'ringfs history' QUEUE=cron NAME=stopped
	ringfs status --check
	wait_for 30 counts cron "done" 0
	ringfs status --check
}

@test "retiring a failed run does not make the next caller of once succeed" {
	batch_node
	run -3 ringfs once --every 366d job -- sh -c 'exit 3'
	grep -x 'ringfs_once_failed 1' "$M/status/metrics.prom"
	follow_remedy a once_failed 'ringfs history' NAME=job
	grep -x 'ringfs_once_failed 0' "$M/status/metrics.prom"
	run -1 ringfs once --every 366d job -- touch ran
	[[ $output == *'has failed, and was retired'* ]]
	ringfs retry "$(ringfs list --state "done" | grep -v 'end$')"
	ringfs once --every 366d job -- touch ran
	[ -e ran ]
	ringfs once --every 366d job -- false
}

@test "the remedy for a failed command of once works in a queue" {
	batch_node
	run -3 ringfs once -Q cron job -- sh -c 'exit 3'
	run -0 follow_remedy a once_failed 'ringfs show' QUEUE=cron KEY=job
	[[ $output == *'status 3'* ]]
	follow_remedy a once_failed 'ringfs finish' QUEUE=cron KEY=job
	wait_for 20 ringfs status --check
}

@test "a job that never succeeds leaves two keys, a warning, and its whole history" {
	local day
	batch_node
	for day in 6 5 4; do
		run -3 days_ago $day ringfs once --every 1d job -- sh -c 'exit 3'
	done
	for day in 3 2 1 0; do
		run -3 days_ago $day ringfs once --every 1d --attempts 1 job -- sh -c 'exit 3'
	done
	[ "$(ls "$M/keys" | wc -l)" = 2 ]
	run -1 ringfs status --check
	[[ $output == *'2 parked'* ]]
	[ "$(ringfs history job | grep -c ' failed .* status 3$')" = 7 ]
}

@test "runs skipped because of a hung run cause a warning until that run ends" {
	batch_node
	mkfifo go
	days_ago 3 spawn "$RINGFS_BIN" once --every 1d sync -- sh -c 'touch begun; read -r _ <go'
	local hanging=$!
	wait_for 10 test -e begun
	days_ago 2 ringfs once --every 1d sync -- false
	days_ago 1 ringfs once --every 1d sync -- false
	ringfs status --check
	days_ago 0 ringfs once --every 1d sync -- false
	run -1 ringfs status --check
	[[ $output == *'cron job sync has run for '*', and 3 runs were skipped'* ]]
	local metric='ringfs_cron_last_success_timestamp_seconds{queue="",name="sync"}'
	grep -x "$metric 0" "$M/status/metrics.prom"
	local before=$EPOCHSECONDS
	echo >go
	wait "$hanging"
	ringfs status --check
	[ "$(grep "^$metric" "$M/status/metrics.prom" | cut -d' ' -f2)" -ge "$before" ]
}

@test "a failed run keeps the end of its standard error, and passes it on" {
	batch_node
	run -3 --separate-stderr ringfs once --every 366d job -- \
		sh -c 'echo out; echo first >&2; echo disk on fire >&2; exit 3'
	[ "$output" = out ]
	[[ $stderr == $'first\ndisk on fire\n'* ]]
	ringfs history job | grep 'failed.*disk on fire'
	ringfs show "$(ls "$M/keys")" | grep -w first
	[ "$(job_state job)" = failed ]
	ringfs history --retire job
	ringfs status --check
}

@test "background processes of a finished run can still write to its standard error" {
	batch_node
	mkfifo go
	ringfs once --every 366d job -- \
		sh -c '(read -r _ <go; echo late >&2; echo later >&2) &' 2>err 3>&- >/dev/null
	echo >go
	wait_for 10 grep -qx later err
}

@test "status --prometheus prints the metrics, or nothing if the daemon hangs" {
	need promtool
	batch_node
	ringfs once --every 1d 'a "job"' -- true
	ringfs status --prometheus >metrics
	grep -F 'ringfs_cron_skipped{queue="",name="a \"job\""} 0' metrics
	run promtool check metrics <metrics
	[[ $status == [03] ]] # 3: it has advice about names
	kill -STOP "$(pid_of a)"
	run -69 --separate-stderr ringfs status --prometheus
	kill -CONT "$(pid_of a)"
	[ -z "$output" ]
}

@test "the rules for Prometheus raise their alerts, and clear them" {
	need promtool
	cp "$ROOT/man/examples/alerts.yml" "$ROOT"/tests/status/alerts_*.yml "$BATS_TEST_TMPDIR"
	cd "$BATS_TEST_TMPDIR"
	promtool test rules alerts_*.yml
}

@test "the dashboard shows one cluster, and only its current numbers" {
	need promtool jq
	cd "$BATS_TEST_TMPDIR"
	cp "$ROOT/tests/status/dashboard_test.yml" .
	sed 's/$job/live/g; s/$cluster//g' "$ROOT/man/examples/dashboard.json" |
		jq '{groups: [{name: "panels", rules: [.panels[] | .title as $title | .targets[] |
			{record: .refId, labels: {$title}, expr}]}]}' >panels.yml
	promtool test rules dashboard_test.yml
}

@test "the dashboard's counts of unfinished and done keys are never red" {
	need jq
	# Without thresholds, Grafana shows a number from 80 in red.
	run -0 jq -c '[.panels[] | select(.title == "Unfinished" or .title == "Done") |
		.fieldConfig.defaults.thresholds.steps[].color]' "$ROOT/man/examples/dashboard.json"
	[ "$output" = '["text","text"]' ]
}

page_text() { sed 's/<[^>]*>/ /g; s/  */ /g; s/^ //; s/ $//' "$M/status/index.html"; }
has_row() { tr -s ' ' <<<"$output" | grep -qxE -- "$1" || fail "no '$1' in: $output"; }
day_of() { date -u -d "@$(($1))" +%F; }

@test "top and the page show each cron job with its last result and its next slot" {
	batch_node
	run -0 ringfs top
	[[ $output != *'CRON JOB'* ]]
	run ! grep 'Cron jobs' "$M/status/index.html"
	# Slots of a year, so that none ends during the test.
	local every=$((366 * 86400)) job
	local now=$((EPOCHSECONDS / every * every))
	local last next earlier
	last=$(day_of now) next=$(day_of now+every) earlier=$(day_of now-every)
	days_ago 0 ringfs once --every 366d '<well>' -- true
	days_ago 366 ringfs once -Q cron --every 366d broken -- true
	run -3 days_ago 0 ringfs once -Q cron --every 366d broken -- sh -c 'exit 3'
	days_ago 366 ringfs once --every 366d due -- true
	days_ago 366 ringfs once --every 366d busy -- true
	days_ago 0 ringfs once --every 366d former -- true
	ringfs history --retire former
	mkfifo hold
	TZ=UTC spawn "$RINGFS_BIN" once --every 366d busy -- sh -c ': >began; cat hold'
	job=$!
	wait_for 10 test -e began

	run -0 ringfs top
	has_row "ok 366d $last done $next - <well>"
	has_row "failed 366d $last failed $next cron broken"
	has_row "ok 366d $earlier done $last - due"
	has_row "running 366d $last done $next - busy"
	[[ $output != *' former'* ]]
	run -0 page_text
	has_row 'Cron jobs 4'
	has_row "&lt;well&gt; 366d ok $last done $next"
	has_row "broken cron 366d failed $last failed $next"
	has_row "due 366d ok $earlier done $last"
	: >hold
	wait $job
}

@test "a run of once is not to be given up while a waiting caller may still retry it" {
	batch_node
	ringfs queue slow backoff=1h..1h
	run -3 ringfs once -Q slow waits -- sh -c 'exit 3'
	run -1 ringfs status --check
	[[ $output == *'once has failed for waits in slow ('*'may still retry it)'* ]]
	[[ $output != *'give it up'* ]]
	run -3 ringfs once lasts -- sh -c 'exit 3'
	wait_for 30 grep 'for lasts (.*give it up with.*); once has failed for waits in slow (.*retry it)' \
		"$M/status/health"
}
