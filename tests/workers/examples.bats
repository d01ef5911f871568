#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The workers and session services of man/examples, on every node of a cluster, under
# faults. Each program has its own queue, which has the name of its file.
load ../helper
load ../hosts
load ../cluster

EXAMPLES=$ROOT/man/examples
SERVICES=(sessions.py sessions.mjs sessions.sh)
WORKERS=(worker.py worker.mjs)
SESSIONS=(s1 s2 s3 s4 s5 'six 6')

local_setup() {
	need fuse python3 node
	declare -gA PID
	declare -gA INTERPRETER=([py]=python3 [mjs]=node [sh]=sh)
	cd "$BATS_TEST_TMPDIR" || return
	mkdir out
}

local_teardown() {
	local pid
	for pid in "${PID[@]}"; do
		kill -KILL -- "-$pid" || true
		wait "$pid" || true
	done 2>/dev/null
}

start() { # ID PROGRAM [DIR]
	spawn setsid "${INTERPRETER[${2#*.}]}" "$EXAMPLES/$2" "$(mnt "$1")/${3:-queues/$2}" \
		>>"out/$2.$1" 2>>"log/$2.$1"
	PID[$2.$1]=$!
}

start_all() { # ID
	local program
	for program in "${SERVICES[@]}" "${WORKERS[@]}"; do start "$1" "$program"; done
}

crash() { # ID PROGRAM
	kill -KILL -- "-${PID[$2.$1]}"
	wait "${PID[$2.$1]}" 2>/dev/null || true
	unset "PID[$2.$1]"
}

start_cluster() {
	local q
	cluster 3
	export RINGFS
	RINGFS=$(mnt n1)
	for q in "${WORKERS[@]}"; do insist mkdir "$RINGFS/queues/$q"; done
	for q in "${SERVICES[@]}"; do
		ringfs queue "$q" spread=even attempts=0
		ringfs submit -Q "$q" "${SESSIONS[@]}"
	done
	start_all n1
	start_all n2
	start_all n3
	all_work_on n1 n2 n3
}

# Return whether each of the nodes holds some sessions, and each session is held once.
are_spread() { # DIR ID...
	local id
	for id in "${@:2}"; do [ -n "$(names "$id" "$1/owned")" ] || return; done
	diff <(printf '%s\n' "${SESSIONS[@]}" | sort) \
		<(for id in "${@:2}"; do names "$id" "$1/owned"; done | sort)
}

# Wait until the sessions are spread over the nodes, and record their checkpoints.
settle() { # PROGRAM DIR ID...
	local key
	wait_for 30 are_spread "${@:2}"
	for key in "${SESSIONS[@]}"; do
		echo "$key $(($(<"$(mnt "$3")/$2/keys/$key") + 0))"
	done >"settled.$1"
}

# Return whether the nodes have taken every session beyond its recorded checkpoint.
have_advanced() { # PROGRAM ID...
	local ids=("${@:2}")
	awk '{ count = $NF; sub(/ [0-9]+$/, "") }
		NR == FNR { old[$0] = count; next }
		$0 in old && count > old[$0] { delete old[$0] }
		END { for (key in old) { print key; exit 1 } }' "settled.$1" "${ids[@]/#/out/$1.}"
}

# A service prints each count when it is saved. So a count would appear twice if a
# checkpoint had gone back, or if two nodes ran the same session.
advance() { # PROGRAM ID...
	wait_for 20 have_advanced "$@"
	[ -z "$(sort "out/$1".* | uniq -d)" ]
}

sessions_run_on() { # ID...: at the top level
	settle sessions.py . "$@"
	advance sessions.py "$@"
}

# Run some jobs, and return whether each of the nodes has shipped one with this note.
all_ship() { # PROGRAM NOTE ID...
	local id
	ringfs submit -Q "$1" --note "$2" "$EPOCHREALTIME"-{1..6} || return
	ringfs wait -Q "$1" || return
	for id in "${@:3}"; do grep -qx "shipping $2" "out/$1.$id" || return; done
}

all_work_on() { # ID...
	local q
	for q in "${SERVICES[@]}"; do settle "$q" "queues/$q" "$@"; done
	for q in "${WORKERS[@]}"; do wait_for 20 all_ship "$q" "$EPOCHREALTIME" "$@"; done
	for q in "${SERVICES[@]}"; do advance "$q" "$@"; done
}

@test "the examples survive a killed application and a restarted daemon" {
	start_cluster
	for program in "${SERVICES[@]}" "${WORKERS[@]}"; do crash n2 "$program"; done
	all_work_on n1 n3
	start_all n2
	crash_node n3
	back 3
	all_work_on n1 n2 n3
}

@test "the examples survive a partition" {
	start_cluster
	split 3 "1 2"
	wait_for 20 grep -q 'n3 is declared down' "$(log_of n1)" "$(log_of n2)"
	all_work_on n1 n2
	heal
	all_work_on n1 n2 n3
}

@test "the example services hand sessions to a new node, and from a drained one, without an error" {
	hosts 4
	start_cluster
	member 4
	start_all n4
	all_work_on n1 n2 n3 n4
	ringfs drain --wait -m "$(mnt n2)"
	all_work_on n1 n3 n4
	run -1 grep -h . log/sessions.*
}

@test "the example workers run jobs when the user has no inotify instance left" {
	need root unshare inotifywait getfattr
	one_node --allow-other
	export RINGFS=$M
	for program in "${WORKERS[@]}" recover.sh; do
		ringfs queue "$program" attempts=1
		spawn setsid unshare -Ur sh -c 'echo 0 >/proc/sys/user/max_inotify_instances && exec "$@"' \
			sh "${INTERPRETER[${program#*.}]}" "$EXAMPLES/$program" "$M/queues/$program" true
		PID[$program]=$!
		for key in first second; do
			ringfs submit -Q "$program" $key
			wait_for 10 test ! -e "$M/queues/$program/keys/$key"
		done
	done
}

@test "the job of an example worker that is killed runs again" {
	one_node
	# Otherwise Node.js buffers what a full pipe refuses, and finishes the job.
	echo 'process.stdout._handle?.setBlocking(true)' >blocking.cjs
	export RINGFS=$M NODE_OPTIONS=--require=./blocking.cjs
	for program in "${WORKERS[@]}"; do
		ringfs queue "$program" backoff=0
		# The worker blocks when it prints this note to a pipe that nobody reads.
		head -c 65536 /dev/zero | tr '\0' x >"$M/queues/$program/submit/big"
		mkfifo "out/$program.a"
		exec {pipe}<>"out/$program.a"
		start a "$program"
		head -c 1 <&"$pipe" >/dev/null
		[ -e "$M/queues/$program/owned/big" ]
		crash a "$program"
		exec {pipe}<&-
		rm "out/$program.a"
		start a "$program"
		ringfs wait -Q "$program" big
		grep -q '^shipping x' "out/$program.a"
	done
}

@test "with --claims owner, the sessions of a dead service move when its node is drained" {
	MEMBER_ARGS=(--claims owner)
	SESSIONS=(s{1..12})
	cluster 2
	ringfs submit -m "$(mnt n1)" "${SESSIONS[@]}"
	start n1 sessions.py .
	start n2 sessions.py .
	sessions_run_on n1 n2
	crash n2 sessions.py
	ringfs drain -m "$(mnt n2)"
	sessions_run_on n1
	ringfs resume -m "$(mnt n2)"
	start n2 sessions.py .
	sessions_run_on n1 n2
}
