#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A node that drains hands its services of `ringfs lead` to their standbys.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../hosts
load ../cluster
load commands

SERVICE='echo "$NODE" >>"$RAN"; read -r _ <>"$GO"'
# At TERM, this one suspends the process that supervises it, and so holds the handover up.
SLOW='trap "kill -STOP $PPID; echo $PPID >\"$RAN.stopped\"; exit" TERM
	echo "$NODE" >>"$RAN"; sleep 1000 & wait'

has_line() { # LINE: in the election, as n1 sees it
	grep -qsx "$1" "$(mnt n1)/leaders/web"
}

stand() { # NODE leader|waiting SCRIPT [OPTION...]
	spawn env NODE="$1" "$RINGFS_BIN" lead -m "$(mnt "$1")" --ttl 3600 "${@:4}" web -- sh -c "$3" \
		2>>"$RAN.$1.err"
	wait_for 10 has_line "$2 $1"
	[ "$2" = waiting ] || wait_for 10 grep -qx "$1" "$RAN"
}

drain() { # NODE [OPTION...]
	ringfs drain -m "$(mnt "$1")" "${@:2}"
}

pauses() { # NODE
	wait_for 10 grep -q 'waiting for it to resume' "$RAN.$1.err"
}

# End the leads, so that no daemon waits for them.
end_leads() { # PID...
	kill -KILL "$@"
	wait "$@" || true
}

@test "after drain --wait the standby leads, and the node can leave" {
	cluster 3
	stand n3 leader "$SERVICE"
	local old=$!
	stand n2 waiting "$SERVICE"
	local new=$!
	run -0 drain n1 --wait # it leads nothing
	[ -z "$output" ]
	run -0 drain n3 --wait
	[ -z "$output" ]
	grep -x 'leader n2' "$(mnt n3)/leaders/web"
	exits_with 79 "$old"
	wait_for 10 ran 2
	ringfs leave -m "$(mnt n3)"
	end_leads "$new"
}

@test "a standby outlasts drains, and does not keep its node from leaving" {
	cluster 3
	stand n1 leader "$SERVICE"
	local old=$!
	stand n2 waiting "$SERVICE"
	local new=$!
	stand n3 waiting "$SERVICE"
	drain n3 --wait
	pauses n3
	ringfs leave -m "$(mnt n3)"
	wait_for 30 grep -q 'the daemon has exited' "$RAN.n3.err"
	end_leads $!
	drain n2 --wait
	pauses n2
	wait_for 10 grep -qx "draining 1" "$(mnt n1)/peers/n2"
	ringfs resume -m "$(mnt n2)"
	wait_for 10 has_line 'waiting n2'
	run -0 drain n1 --wait
	[ -z "$output" ]
	exits_with 79 "$old"
	wait_for 10 ran 2
	end_leads "$new"
}

@test "a service without a standby is named, and moves when it gets one" {
	cluster 3
	stand n1 leader "$SERVICE"
	local old=$! option
	stand n2 waiting "$SERVICE"
	drain n2
	pauses n2
	kill $!
	exits_with 143 $!
	wait_for 10 eval '! has_line "waiting n2"'
	for option in '' --wait; do
		run -0 drain n1 $option
		output_is <<<"ringfs: drain: 'web' has no standby, so it keeps running here until it has one"
	done
	ran 1
	[ ! -s "$RAN.n1.err" ]
	stand n3 leader "$SERVICE"
	exits_with 79 "$old"
	end_leads $!
}

@test "a candidate on the same node is not a standby" {
	cluster 1
	stand n1 leader "$SERVICE"
	local leader=$!
	stand n1 waiting "$SERVICE"
	run -0 drain n1 --wait
	[[ $output == *"'web' has no standby"* ]]
	pauses n1
	ran 1
	end_leads "$leader" $!
}

lock_stays() { # LOCKER...: runs its arguments while it has the lock on n1
	NODE=n1 spawn "$@" sh -c "$SERVICE"
	local locker=$!
	wait_for 10 ran 1
	spawn flock "$(mnt n2)/leaders/web" true
	wait_for 10 has_line 'waiting n2'
	run -0 drain n1 --wait
	[[ $output == *"'web' is not a service of 'ringfs lead', so it stays here"* ]]
	has_line 'leader n1'
	echo >"$GO"
	exits_with 0 "$locker"
	exits_with 0 $!
}

@test "a lock of flock(1) stays, even in the election of a service, and is named" {
	cluster 2
	run -1 ringfs lead -m "$(mnt n1)" web -- false
	lock_stays flock "$(mnt n1)/leaders/web"
}

@test "a command of lead -n runs to its end, and is named" {
	cluster 2
	lock_stays "$RINGFS_BIN" lead -m "$(mnt n1)" -n web --
}

@test "one standby takes one of two seats, and the other keeps running" {
	cluster 2
	stand n1 leader "$SERVICE" --seats 2
	local first=$!
	stand n1 leader "$SERVICE" --seats 2
	local second=$!
	wait_for 10 ran 2
	stand n2 waiting "$SERVICE" --seats 2
	run -0 drain n1 --wait
	output_is <<<"ringfs: drain: 'web' has no standby, so it keeps running here until it has one"
	exits_with 79 "$first"
	wait_for 10 ran 3
	[ "$(wc -l <"$RAN.n1.err")" = 1 ]
	end_leads "$second" $!
}

begin_handover() { # sets LEADER and STANDBY
	cluster 2
	stand n1 leader "$SLOW"
	LEADER=$!
	stand n2 waiting "$SERVICE"
	STANDBY=$!
	drain n1
	wait_for 10 test -s "$RAN.stopped"
	run -124 drain n1 --wait --timeout 200ms
	output_is <<<"ringfs: drain: 'web' has not moved to its standby yet"
}

starts_again() {
	kill -CONT "$(<"$RAN.stopped")"
	rm "$RAN.stopped"
	wait_for 10 ran 2
	[ "$(<"$RAN")" = $'n1\nn1' ]
	has_line 'leader n1'
}

end_handover() {
	wait_for 10 test -s "$RAN.stopped"
	kill -CONT "$(<"$RAN.stopped")"
	exits_with 79 "$LEADER"
	wait_for 10 ran 3
	has_line 'leader n2'
	end_leads "$STANDBY"
}

@test "a service starts again if the drain ends during its handover" {
	begin_handover
	ringfs resume -m "$(mnt n1)"
	starts_again
	drain n1
	end_handover
}

@test "a service starts again if its standby's node drains during its handover" {
	begin_handover
	drain n2
	pauses n2
	wait_for 10 grep -qx "draining 1" "$(mnt n1)/peers/n2"
	starts_again
	ringfs resume -m "$(mnt n2)"
	wait_for 10 grep -qx "draining 0" "$(mnt n1)/peers/n2"
	wait_for 10 has_line 'waiting n2'
	end_handover
}
