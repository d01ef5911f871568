#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Runs every documented worker in the same situations, because a change that helps in
# one of them easily breaks another. In each test, the workers run side by side.
# shellcheck disable=SC2016 # the jobs' shells expand them
load ../helper
load ../lib/take

# Each command works on the directory n1, and runs the program `ship` for a job.
declare -gA RECIPES=(
	[loop]='sh ../loop'
	[recover.sh]='sh ../recover.sh n1 timeout LIMIT ship'
	[worker.sh]='SHIP_TIMEOUT=LIMIT sh ../worker.sh n1'
	[worker.py]='python3 ../worker.py n1'
	[worker.mjs]='node ../worker.mjs n1'
)

local_setup() {
	need fuse python3 node inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	retry_on EPROTONOSUPPORT,EROFS ringfs queue / attempts=2
	mkdir bin
	PATH=$PWD/bin:$PATH
}

# Jobs have their own process groups, so find them by their environment.
kill_workers() {
	local pids
	pids=$(grep -slzxF "RECIPES_OF=$BATS_TEST_TMPDIR" /proc/[0-9]*/environ | cut -d / -f 3)
	xargs -r kill -KILL <<<"$pids"
	[ -z "$pids" ]
}

local_teardown() {
	wait_for 20 kill_workers
}

# Copy the recipes with another time limit. Standard input is the job, which has $key.
prepare() { # SECONDS
	local examples=$ROOT/man/examples
	LIMIT=$1
	{ printf '#!/bin/sh\nkey=${1##*/}\n' && cat; } | install /dev/stdin bin/ship
	cp "$examples"/{recover,worker}.sh .
	sed -n "/^    while sleep/,/^    done/ { s/ 10m / $1 /; p; }" "$ROOT/man/ringfs-guide.7.md" >loop
	sed "s/10 \* 60/$1/; s/print.*# your work/ship(job)/" \
		"$BATS_TEST_DIRNAME/ship.py" "$examples/worker.py" >worker.py
	sed "s/10 \* 60/$1/; s|console.*// your work|await ship(job, signal);|" \
		"$examples/worker.mjs" "$BATS_TEST_DIRNAME/ship.mjs" >worker.mjs
}

# Start a worker of $RECIPE, as the leader of the process group $!.
start() {
	# shellcheck disable=SC2086
	spawn setsid env --default-signal RECIPES_OF="$BATS_TEST_TMPDIR" \
		${RECIPES[$RECIPE]/LIMIT/$LIMIT} &>>"../log/$RECIPE"
}

# Enter a new directory, in which n1 is a queue for $RECIPE. The loop uses the top level.
enter() {
	local dir=$M/queues/$RECIPE
	QUEUE=$RECIPE
	[ "$RECIPE" != loop ] || QUEUE=/ dir=$M
	ringfs queue -m "$M" "$QUEUE" attempts=2 backoff=100ms
	mkdir "$RECIPE.d"
	cd "$RECIPE.d" || return
	ln -s "$dir" n1
	: >runs
}

for_each_recipe() { # FUNCTION
	local -A pids
	local failed=''
	for RECIPE in "${!RECIPES[@]}"; do
		(
			enter
			"$1"
		) 3>&- &
		pids[$RECIPE]=$!
	done
	for RECIPE in "${!pids[@]}"; do wait "${pids[$RECIPE]}" || failed+=" $RECIPE"; done
	[ -z "$failed" ] || fail "failed:$failed"
}

has_run() { # KEY TIMES
	[ "$(grep -cx "$1" runs)" = "$2" ]
}

finishes() { # KEY
	submit n1 "$1"
	wait_for 20 test ! -e "n1/keys/$1"
}

hung_job() {
	[ "$RECIPE" != loop ] || touch ignores_term # A survivor would keep the loop's key.
	submit n1 hangs
	start
	wait_for 20 test -e n1/parked/hangs
	wait_for 20 flock -n lock true
	# On a loaded machine, a good job may exceed the limit too.
	ringfs queue -m "$M" "$QUEUE" attempts=0
	finishes first
	sleep $((LIMIT + 1)) # A timer that was not cancelled would now end the worker.
	finishes second
}

@test "a hung job is stopped with its children and parked, and its worker goes on" {
	prepare 2 <<-'EOT'
		[ ! -e ignores_term ] || trap '' TERM
		[ $key != hangs ] || flock lock sleep 600
		exit 0
	EOT
	for_each_recipe hung_job
}

failed_job() {
	# As the guide says, a background process would keep the key of its loop.
	[ "$RECIPE" != loop ] || touch bad.alone
	submit n1 bad good
	start
	wait_for 20 test -e n1/parked/bad -a ! -e n1/keys/good
	has_run bad 2
	has_run good 1
	finishes next
	run ! gone "$(<good.child)"
}

@test "a failed job is retried and parked, and a good job's background process survives" {
	prepare 600 <<-'EOT'
		echo $key >>runs
		[ -e $key.alone ] || { sleep 600 & echo $! >$key.child; }
		[ $key != bad ]
	EOT
	for_each_recipe failed_job
}

stale_failure() {
	submit n1 job
	start
	wait_for 20 has_run job 1
	mv n1/owned/job n1/recover/
	start
	wait_for 20 has_run job 2
	touch go
	finishes next # Only the first worker is free, once it has handled the failure.
	has_failures n1 job 1
	[ -e n1/owned/job ]
}

@test "a job that fails after losing its key does not end the next attempt" {
	prepare 600 <<-'EOT'
		[ $key = job ] || exit 0
		mkdir first || { echo $key >>runs; exec sleep 600; }
		echo $key >>runs
		until [ -e go ]; do sleep 0.2; done
		exit 1
	EOT
	for_each_recipe stale_failure
}

stopped_worker() {
	local signal
	for signal in INT TERM; do
		submit n1 $signal
		start
		wait_for 20 has_run $signal 1
		if [ $signal = INT ]; then kill -INT -- -$!; else kill $!; fi
		wait_for 20 gone $!
		if [ "$RECIPE" = loop ]; then # Its job keeps the key, and finishes.
			[ -e n1/owned/$signal ]
			touch $signal.go
			wait_for 20 test ! -e n1/keys/$signal
		else
			wait_for 20 flock -n lock true
			wait_for 20 test -e n1/recover/$signal
			has_failures n1 $signal 0
			rm n1/recover/$signal
		fi
	done
}

@test "after ^C or SIGTERM, no failure is counted, and no job runs on without its key" {
	prepare 600 <<<'flock lock sh -c "echo $key >>runs; until [ -e $key.go ]; do sleep 0.2; done"'
	for_each_recipe stopped_worker
}

@test "the guide's loop gets its first key from a node without workers" {
	prepare 600 <<<:
	join_node b a
	retry_on EROFS,ETIMEDOUT sh -c 'echo offer k >b/mnt/ctl'
	wait_for 20 test -e b/mnt/recover/k
	RECIPE=loop
	enter
	start
	wait_for 20 test ! -e ../b/mnt/keys/k
}

@test "worker.sh refuses an invalid time limit" {
	for limit in 10min --help; do
		SHIP_TIMEOUT=$limit run -64 timeout 60 sh "$ROOT/man/examples/worker.sh" "$M"
	done
}

# Process 1 ignores a signal for which it has no trap yet.
@test "worker.sh has set its trap before it runs a command" {
	mkdir early
	# shellcheck disable=SC2016 # for the inner shell
	printf '#!/bin/sh\nkill $PPID\n' >early/timeout
	chmod +x early/timeout
	PATH=$PWD/early:$PATH run -0 sh "$ROOT/man/examples/worker.sh" "$M"
}

@test "worker.sh reports a missing queue, and works once it exists" {
	prepare 600 <<<:
	RECIPE=worker.sh
	mkdir work
	cd work
	ln -s "$M/queues/late" n1
	start
	wait_for 20 grep -q n1/take ../log/worker.sh
	ringfs queue -m "$M" late attempts=1
	ringfs submit -m "$M" -Q late k
	wait_for 20 test ! -e n1/keys/k
}
