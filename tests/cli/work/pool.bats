#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The pool of `work`, at the top level and in a queue: slots, refusals, and
# commands that are told to stop.

load ../../helper

local_setup() {
	need fuse
	one_node
	export RINGFS=$M
	cd "$BATS_TEST_TMPDIR" || return
	: >ran
}

local_teardown() {
	cd /
}

ran() { # N: returns whether N commands were started
	(($(wc -l <ran) == $1))
}

@test "each command has a slot, and with --slots its value" {
	ringfs submit -Q q a b c
	# The commands wait for each other, so all run at the same time.
	GPU=outer run -0 ringfs work -Q q --once --slots GPU=x,y,y -- sh -c \
		'echo "$RINGFS_SLOT $GPU $(grep -zc ^GPU= /proc/$$/environ)" >>ran
		until [ "$(wc -l <ran)" = 3 ]; do sleep 0.05; done'
	run -0 sort ran
	output_is <<<$'1 x 1\n2 y 1\n3 y 1'
	ringfs submit d e
	GPU=7,8 run -0 ringfs work --once -j1 --slots GPU -- \
		sh -c 'echo "$RINGFS_SLOT $GPU"'
	output_is <<<$'1 7\n1 7'
	RINGFS_SLOT=9 run -0 ringfs once k -- printenv RINGFS_SLOT
	output_is <<<1
}

@test "a slot is not reused until all descendants of its command are stopped" {
	# What the command leaves behind holds a lock, and outlives SIGTERM.
	cat >job <<-'EOF'
		exec 9>"lock$GPU"
		flock -n 9 || echo "$1" >>shared
		echo "$1" >>ran
		case $1 in late*) seconds=2.6 ;; *) seconds=0.8 ;; esac
		(trap '' TERM; sleep $seconds) &
		case $1 in late*) wait ;; killed*) sleep 0.1; kill -KILL $$ ;; esac
		sleep 0.1
		exit 1
	EOF
	ringfs submit -Q q {late,killed,failed}{1,2}
	run -1 ringfs work -Q q --once --attempts 1 --timeout 2s \
		--slots GPU=0,1 -- sh job
	ran 6
	[ ! -e shared ]
}

@test "a worker that replaces a killed one waits for the slots of its commands" {
	local verb first name=GPU$$
	# The first command holds a lock, and takes a second to end.
	cat >job <<-'EOF'
		exec 9>lock
		flock -n 9 || echo "$1" >>shared
		trap 'sleep 1; exit 1' TERM
		echo "$1" >>ran
		case $1 in hangs) sleep 600 & wait ;; esac
	EOF
	echo hangs >items
	for verb in work map; do
		: >ran
		[ $verb = map ] || ringfs submit -Q $verb hangs
		ringfs submit -Q next $verb
		first=(work)
		[ $verb = work ] || first=(map -a items)
		spawn "$RINGFS_BIN" "${first[@]}" -Q $verb --slots $name=0 -- sh job
		wait_for 20 ran 1
		kill -KILL $!
		wait $! || true
		ringfs work -Q next --once --slots $name=0 -- sh job
		ran 2
		[ ! -e shared ]
	done
}

@test "--slots refuses an invalid list of values" {
	local bad
	for bad in GPU= GPU=a,,b 'GPU=a,' =a 1A=b 'A B=c' RINGFS_KEY=a NOT_SET_HERE \
		"GPU=$(seq -s, 1025)"; do
		run -64 ringfs work --slots "$bad" -- true
		[[ $output == *--slots* ]]
	done
	run -64 ringfs work --slots A=1 --slots B=2 -- true
}

child_of() { # PID
	ps -o pid= --ppid "$1" | tr -d ' '
}

# Start a worker, and wait for its command. VERB, GUARD, WORKER and COMMAND
# are their processes.
work_on() { # ARG...
	: >ran
	spawn "$RINGFS_BIN" "$@"
	VERB=$!
	wait_for 10 ran 1
	GUARD=$(child_of "$VERB")
	WORKER=$(child_of "$GUARD")
	COMMAND=$(child_of "$WORKER")
}

@test "exit status 0 after a signal to all processes does not count as a success" {
	local queue
	ringfs queue shards spread=even
	for queue in shards plain ''; do
		ringfs submit -Q "$queue" k
		work_on work -Q "$queue" --keep -- \
			sh -c 'trap "exit 0" TERM; echo >>ran; while :; do sleep 0.05; done'
		# The race at its worst: the command has ended before the verb hears.
		kill -TERM "$GUARD" "$WORKER" "$COMMAND"
		wait_for 10 gone "$COMMAND"
		kill -TERM "$VERB"
		wait "$VERB"
		run ! test -e "$M/${queue:+queues/$queue/}done/k"
		[ -e "$M/${queue:+queues/$queue/}keys/k" ]
	done
}

@test "a signal sent only to the ringfs processes lets the command succeed" {
	ringfs submit -Q q k
	work_on work -Q q -- sh -c 'echo >>ran; until [ -e go ]; do sleep 0.05; done'
	deliver TERM "$VERB" "$GUARD" "$WORKER"
	sleep 0.3 # a command that ends with the signal may have got it, too
	touch go
	wait "$VERB"
	[ -e "$M/queues/q/done/k" ]
}

@test "workers whose requests exceed their user's quota continue with fewer requests" {
	need root setpriv
	local pids=() i
	stop_nodes
	chmod a+x "$BATS_RUN_TMPDIR"
	cp "$RINGFS_BIN" ringfs
	one_node --group 23456 --allow-other
	ringfs queue q attempts=2
	for i in 1 2 3; do
		spawn setpriv --reuid 12346 --regid 12346 --groups 23456 \
			./ringfs work -Q q -j1024 -- true 2>"said$i"
		pids+=($!)
	done
	# The quota has room for fewer than 2048.
	idle() { (($(jq .workers "$M/queues/q/status/json") > 1024)); }
	wait_for 10 idle
	ringfs submit -Q q k{1..20}
	ringfs wait -Q q k{1..20}
	for i in "${pids[@]}"; do wait_for 10 pgrep -P "$i"; done # it has begun
	kill -TERM "${pids[@]}"
	for i in "${pids[@]}"; do wait "$i"; done
	run ! grep dead said?
}
