#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs work on three nodes: the order of a queue, the death of a node, and
# keys that are handed over.
# shellcheck disable=SC2016 # the commands' shells expand them
load ../../helper
load ../../hosts
load ../../cluster
load ../../ring/commands

# Logs its begin with its note. On TERM it takes its time, writes a last note
# that names its node, logs its end, and succeeds.
CONSUMER='dir=$RINGFS_MOUNT${RINGFS_QUEUE:+/queues/$RINGFS_QUEUE}
	last() {
		sleep 0.2
		echo "$RINGFS_NODE" >"$dir/owned/$1" && echo "$1 end $RINGFS_NODE" >>"$RAN"
		exit 0
	}
	note=$(cat)
	trap "last $1" TERM
	echo "$1 begin $RINGFS_NODE $RINGFS_ATTEMPTS ${note:--}" >>"$RAN"
	sleep 600 & wait'

verb_on() { # ID VERB ARG...
	ringfs "$2" -m "$(mnt "$1")" "${@:3}"
}

work_on() { # ID ARG...: its pid is in ${WORKER[ID]}
	declare -gA WORKER
	spawn "$RINGFS_BIN" work -m "$(mnt "$1")" "${@:2}" \
		2>>"$BATS_TEST_TMPDIR/log/work"
	WORKER[$1]=$!
}

stop_workers() { # ID...
	local id
	for id; do
		kill -QUIT "${WORKER[$id]}"
		wait "${WORKER[$id]}"
	done
}

three_with_queue() { # POLICY...
	cluster 3
	wait_for 20 verb_on n1 queue q "$@"
}

counts() { # ID NAME N
	(($(<"$(mnt "$1")/queues/q/status/$2") == $3))
}

consumers() { # "ID=N ...": so many run on each node that has any
	[ "$(awk '$2 == "begin" { n[$3]++ } $2 == "end" { n[$3]-- }
		END { for (id in n) if (n[id]) print id "=" n[id] }' "$RAN" |
		sort | xargs)" = "$1" ]
}

# Each consumer began after the last one had ended, with its last note, and
# without a failure. There were at least N moves.
were_clean() { # N
	awk -v least="$1" '
		$2 == "end" { last[$1] = $3; runs[$1] = 0; next }
		runs[$1]++ || $4 != 0 || $5 != ($1 in last ? last[$1] : "-") {
			print "not clean: " $0
			bad = 1
		}
		$1 in last { moves++ }
		END { exit bad || moves < least }' "$RAN" || fail "$(<"$RAN")"
}

@test "one worker sees the keys of all nodes in their order" {
	three_with_queue limit=none
	seq 1 50 | verb_on n1 submit -Q q -
	seq 51 100 | verb_on n2 submit -Q q -
	verb_on n3 submit -Q q --priority 1 0
	run -0 verb_on n2 work -Q q --once -- echo
	seq 0 100 | output_is
}

@test "the key of a node that dies is run by another, and its command is stopped first" {
	three_with_queue limit=1
	verb_on n1 submit -Q q first second
	work_on n1 -Q q -- sh -c 'echo "$1 $$" >>"$RAN"; read -r _ <>"$GO"' work
	wait_for 10 ran 1
	export OLD_PID
	read -r _ OLD_PID <"$RAN"
	work_on n2 -Q q -- sh -c \
		'! grep -qs "^State:.[RS]" "/proc/$OLD_PID/status" && echo "$1 $RINGFS_ATTEMPTS" >>"$RAN"' work
	wait_for 10 counts n2 workers 2
	crash_node n1
	wait_for 30 counts n2 'done' 2
	[ "$(tail -n +2 "$RAN" | xargs)" = "first 1 second 0" ]
	stop_workers n2
}

@test "shards are handed over when workers come, drain and end" {
	three_with_queue spread=even
	seq 6 | verb_on n1 submit -Q q -
	work_on n1 -Q q -j 6 -- sh -c "$CONSUMER" work
	wait_for 30 consumers n1=6
	work_on n2 -Q q -j 6 -- sh -c "$CONSUMER" work
	work_on n3 -Q q -j 6 -- sh -c "$CONSUMER" work
	wait_for 30 consumers "n1=2 n2=2 n3=2"
	verb_on n1 drain --wait --timeout 30
	wait_for 30 consumers "n2=3 n3=3"
	kill "${WORKER[n2]}" # the first signal is enough
	wait "${WORKER[n2]}"
	wait_for 30 consumers n3=6
	were_clean 9
	counts n3 'done' 0
	stop_workers n1 n3
}

@test "with claims=owner, --handover lets a draining node's keys go" {
	local id
	MEMBER_ARGS=(--claims owner)
	cluster 3
	for id in n1 n2 n3; do
		work_on "$id" --handover -j 12 -- sh -c "$CONSUMER" work
	done
	seq 12 | verb_on n1 submit -
	wait_for 30 ran 12
	read -r _ _ id _ <"$RAN"
	local n
	n=$(grep -c " begin $id " "$RAN")
	verb_on "$id" drain --wait --timeout 30
	wait_for 30 ran $((12 + 2 * n))
	were_clean "$n"
	stop_workers n1 n2 n3
}
