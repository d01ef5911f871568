#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Every worker that the project ships, under every fault: the worker must continue or
# exit with an error. All workers run on n3, each on its own queue or request name.
load ../helper
load ../hosts
load ../cluster

EXAMPLES=$ROOT/man/examples
QUEUES=(script work loop next shell mail js python node)

local_setup() {
	need fuse inotifywait getfattr python3 node
	declare -gA PID
	cd "$BATS_TEST_TMPDIR" || return
	cluster 3
	M=$(mnt n3)
	start_workers
	submit_jobs first
	all_continue first "${!PID[@]}"
}

local_teardown() {
	local pid
	for pid in "${PID[@]}"; do kill -KILL -- "-$pid" 2>/dev/null || true; done
}

start() { # NAME [VARIABLE=VALUE]... COMMAND...
	spawn setsid env "${@:2}" >/dev/null 2>"log/$1"
	PID[$1]=$!
}

start_workers() {
	local q
	for q in "${QUEUES[@]}"; do insist mkdir "$M/queues/$q"; done
	mkdir -p bin {python,node}/queues
	for q in python node; do ln -s "$M/queues/$q" "$q/queues/words"; done
	for q in work send ship; do ln -s /bin/true "bin/$q"; done
	echo some words >text
	export PATH=$PWD/bin:$PATH TEXTS=$PWD RINGFS=$M
	cat >next.sh <<-'EOT'
		while { attempt=$(getfattr --absolute-names --only-values -n user.ring.path /dev/fd/3) &&
			send <&3 && mv "$attempt" done/; :; } 3<>next; do :; done; exit 69
	EOT

	start top -C "$M" "$EXAMPLES/recover.sh" . true
	start script "$EXAMPLES/recover.sh" "$M/queues/script" true
	start work "$RINGFS_BIN" work -Q work -- true
	# This loop cannot be changed, and has no exit status of its own.
	start loop -C "$M/queues/loop" sh -c '. "$0"; exit 1' "$BATS_TEST_DIRNAME/loop-1.2.0.sh"
	start next -C "$M/queues/next" sh "$PWD/next.sh"
	start shell sh "$EXAMPLES/worker.sh" "$M/queues/shell"
	start mail python3 "$EXAMPLES/worker.py" "$M/queues/mail"
	start js node "$EXAMPLES/worker.mjs" "$M/queues/js"
	start python RINGFS="$PWD/python" python3 "$EXAMPLES/words.py" work
	start node RINGFS="$PWD/node" node "$EXAMPLES/words.mjs" work
	start answer sh "$EXAMPLES/answer.sh" "$M" answer true
	start serve "$RINGFS_BIN" serve serve -- true
}

submit_jobs() { # KEY
	local dir
	for dir in . "${QUEUES[@]/#/queues/}"; do
		wait_for 20 submit_job "$(mnt n2)/$dir" "$1"
	done
}

submit_job() { # DIR KEY: a submission that timed out may still have succeeded
	local answer note='{"text": "text", "to": "bob"}'
	answer=$({
		printf 'records\nsubmit key=%d:%s note=%d:%s\n' ${#2} "$2" ${#note} "$note" >&0
		tr -d '\0'
	} <>"$1/ctl")
	[[ $answer == @(ok|EEXIST)" $2" ]]
}

has_worked() { # WORKER KEY
	case $1 in
	top) hides n2 keys "$2" ;;
	answer | serve) # A request goes to the node that holds its key.
		[ -e "$M/owned/call-$2" ] || touch "$M/keys/call-$2" || return
		cat "$(mnt n2)/call/$1/call-$2"
		;;
	*) hides n2 "queues/$1/keys" "$2" ;;
	esac
}

has_worked_or_exited() { # WORKER KEY
	gone "${PID[$1]}" || has_worked "$@"
}

all_continue() { # KEY WORKER...
	local name
	for name in "${@:2}"; do
		wait_for 20 has_worked_or_exited "$name" "$1"
		! gone "${PID[$name]}" || fail "$name has exited"
	done
}

all_continue_or_fail() { # KEY
	local name
	for name in "${!PID[@]}"; do
		wait_for 20 has_worked_or_exited "$name" "$1"
		gone "${PID[$name]}" || continue
		! wait "${PID[$name]}" || fail "$name has exited with status 0"
		[[ $name == loop || -s log/$name ]] || fail "$name has exited silently"
	done
	all_continue "$1" top script shell mail js
}

@test "workers continue when another node is killed" {
	crash_node n1
	submit_jobs second
	all_continue second "${!PID[@]}"
}

@test "workers continue when their daemon is upgraded" {
	ringfs upgrade
	submit_jobs second
	all_continue second "${!PID[@]}"
}

@test "when their daemon is killed, workers either continue or exit with an error" {
	crash_node n3
	back 3
	submit_jobs second
	all_continue_or_fail second
}

@test "when their daemon is stopped, workers either continue or exit with an error" {
	stop_node n3
	back 3
	submit_jobs second
	all_continue_or_fail second
}

@test "after a network partition, workers either continue or exit with an error" {
	split 3 "1 2"
	wait_for 20 is n3 isolated
	wait_for 20 grep -q 'n3 is declared down' "$(log_of n1)" "$(log_of n2)"
	submit_jobs second
	heal
	all_continue_or_fail second
}
