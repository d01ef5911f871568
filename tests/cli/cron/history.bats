#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The list of `history`: its figures, the failures in it, and the queues that it covers.
# shellcheck disable=SC2016,SC2154 # the commands' own variables; stderr is set by bats

load ../../helper
load ../../lib/batch
load ../../lib/ended

COUNT='echo "$RINGFS_ITEM" >>ran'
FAIL="$COUNT; echo no paper >&2; exit 3"

rows() { # FILTER ARG...: prints the filter's value for each row
	ringfs history --json "${@:2}" | jq -r "[.ends[] | $1] | join(\" \")"
}

park() { # KEY [OPTION...]: a job fails twice
	ringfs submit "${@:2}" "$1"
	run -1 ringfs work "${@:2}" --once --attempts 2 -- sh -c "$FAIL"
}

queue_node() {
	batch_node
	ringfs queue / backoff=0
	ringfs queue q backoff=0
}

# The table and the JSON must have the same keys, in the same order.
has_same_rows() { # ARG...
	diff <(ringfs history "$@" | awk 'NR > 1 { print $6 }') \
		<(ringfs history --json "$@" | jq -r '.ends[].key')
}

@test "a run that was stopped and repeated counts as two attempts, but not as a failure" {
	queue_node
	local queue worker
	for queue in '' q; do
		: >ran
		ringfs submit -Q "$queue" k
		spawn "$RINGFS_BIN" work -Q "$queue" -- sh -c "$COUNT; read -r _ <>never"
		worker=$!
		wait_for 10 ran 1
		# The second signal stops the command.
		wait_for 10 eval '! kill $worker 2>/dev/null || [ -z "$(ls "$M/${queue:+queues/q/}owned")" ]'
		wait "$worker" || true
		ringfs show -Q "$queue" --json k | jq -e '.attempts == 0 and .history[-1].event == "stopped"'
		ringfs work -Q "$queue" --once -- sh -c "$COUNT"
		ran 2
		[ "$(rows .attempts -Q "$queue" k)" = 2 ]
	done
}

@test "a job that ran twice without an error says why, and one that ran once has no cause" {
	queue_node
	ringfs claim given stopped
	mv "$M/owned/given" "$M/recover/"
	kill_node a
	start_node a
	wait_for 10 test -e "$M/recover/stopped" -a -e "$M/recover/given"
	ringfs submit once
	ringfs work --once -- true
	local row='"\(.attempts):\(.error)"'
	[ "$(rows "$row" given)" = '2:it was given back on a' ]
	[ "$(rows "$row" stopped)" = '2:its daemon or its worker stopped on a' ]
	[ "$(rows "$row" once)" = 1: ]
	ringfs history stopped | grep -F $'2 stopped\tafter: its daemon'
}

@test "a job that is closed by hand has its user, and no node or duration" {
	queue_node
	park kept -Q q
	park dropped -Q q
	ringfs finish -Q q --keep kept
	rm "$M/queues/q/parked/dropped"
	ringfs submit -Q q worked
	ringfs work -Q q --once -- true
	run -0 ringfs history -Q q --since 1h
	[[ ${lines[1]} =~ Z\ closed\ +-\ +-\ +2\ kept.by\ $(id -un),\ after:.*no\ paper$ ]]
	[[ ${lines[2]} =~ Z\ discarded\ +a\ +-\ +2\ dropped.by\ $(id -un), ]]
	[[ ${lines[3]} =~ Z\ succeeded\ +a\ +[0-9.]+s\ +1\ worked$ ]]
	[ "$(rows '"\(.closed_by):\(has("took_ms"))"' -Q q --since 1h)" = "$UID:false $UID:false null:true" ]
	stop_node a
	start_node a
	[ "$(ringfs show -Q q --json kept | jq .closed_by)" = "$UID" ]
	ringfs retry -Q q kept
	ringfs work -Q q --once -- true
	[ "$(ringfs show -Q q --json kept | jq .closed_by)" = null ]
	[ "$(ringfs show -Q q --json dropped | jq .closed_by)" = "$UID" ]
}

@test "a forced finish is by hand, and the end of a claim is not" {
	batch_node
	ringfs claim own forced
	ringfs finish own
	ringfs finish --force forced
	[ "$(rows '"\(.key):\(.result):\(.closed_by)"' --since 1h)" = "own:succeeded:null forced:succeeded:$UID" ]
}

@test "each submission of a job counts its own attempts and errors" {
	queue_node
	ringfs submit -Q q k
	ringfs work -Q q --once -- sh -c "$COUNT; [ \$(wc -l <ran) = 3 ]" || true
	ringfs submit -Q q --again k
	stop_node a
	start_node a
	ringfs work -Q q --once -- true
	ringfs retry -Q q k
	ringfs work -Q q --once -- true
	[ "$(rows '"\(.attempts):\(.error != "")"' -Q q k)" = '3:true 1:false 1:false' ]
	park top
	ringfs submit --again top
	ringfs work --once -- true
	[ "$(rows '"\(.attempts):\(.error)"' top)" = 1: ]
	park retried
	ringfs retry retried
	ringfs work --once -- true
	[ "$(rows .attempts retried)" = 3 ]
}

@test "a resubmitted job counts its own attempts when its history has dropped the resubmission" {
	queue_node
	ringfs queue q attempts=0
	ringfs submit -Q q k
	ringfs work -Q q --once -- true
	ringfs submit -Q q --again k
	ringfs work -Q q --once -- sh -c "$COUNT; [ \$(wc -l <ran) = 20 ]" || true
	[ "$(rows .attempts -Q q k)" = '1 20' ]
}

@test "a run that succeeds while a resubmission is pending has its own row" {
	queue_node
	ringfs submit -Q q k
	ringfs work -Q q --once -- sh -c "$COUNT; [ \$(wc -l <ran) = 2 ] || '$RINGFS_BIN' submit --again k"
	ran 2
	[ "$(rows '"\(.state):\(.attempts)"' -Q q k)" = 'finished:1 done:1' ]
}

@test "parked jobs are listed in their place, and waiting ones are not" {
	queue_node
	succeed before
	park bad
	succeed after
	ringfs submit waits
	[ "$(rows '"\(.key):\(.state):\(.result)"' --since 1h)" = \
		'before:finished:succeeded bad:parked:failed after:finished:succeeded' ]
	has_same_rows --since 1h
	ringfs history bad | grep -E 'Z parked +a +[0-9.]+s +2 bad.*no paper$'
	[ "$(rows .key --since 1h bad)" = bad ]
	[ -z "$(rows .key --since @4000000000)" ]
	ringfs retry bad
	run -1 ringfs history bad
}

@test "the runs of a periodic job are listed, also by its name, with their own duration" {
	batch_node
	ringfs once -Q cron --every 366d good -- true
	run -3 ringfs once -Q cron --every 366d /bin/bad -- sh -c "$FAIL"
	local row='"\(.key | sub("@.*"; "")):\(.result):\(.attempts)"' took
	[ "$(rows "$row" -Q cron --since 1h)" = 'good:succeeded:1 /bin/bad:failed:1' ]
	[ "$(rows "$row" -Q cron --since 1h good)" = good:succeeded:1 ]
	[ "$(rows "$row" --all-queues /bin/bad)" = /bin/bad:failed:1 ]
	[ -z "$(rows "$row" -Q cron --since 1h goo)" ]
	has_same_rows -Q cron --since 1h
	took=$(rows .took_ms -Q cron --since 1h /bin/bad)
	((took >= 0))
	ringfs history -Q cron --retire /bin/bad
	[ "$(rows "$row" -Q cron --since 1h)" = 'good:succeeded:1 /bin/bad:failed:1' ]
	[ "$(rows '"\(.state):\(.took_ms):\(.closed_by)"' -Q cron --since 1h /bin/bad)" = "done:$took:null" ]
}

@test "a failed run keeps the time of its failure, and its place, when it moves to done/" {
	batch_node
	run -3 ringfs once --every 366d job -- sh -c "$FAIL"
	succeed later
	local row='"\(.key | sub("@.*"; "")):\(.since)"' before after_s
	before=$(rows "$row" --since 1h)
	[[ $before == job:*later:* ]]
	after_s=$((EPOCHSECONDS + 1))
	wait_for 10 eval '((EPOCHSECONDS > after_s))'
	ringfs history --retire job
	succeed last
	[ "$(rows .state --since 1h)" = 'done finished finished' ]
	[[ $(rows "$row" --since 1h) == "$before last:"* ]]
	has_same_rows --since 1h
	[ "$(rows .key --since "@$after_s")" = last ]
}

@test "a failed run that is closed while the list is being read has one row" {
	need strace
	batch_node
	run -3 ringfs once --every 366d job -- sh -c "$FAIL"
	# The last open of ctl is for the record, and follows the one for the failures.
	local trace=(env "ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0" strace -f -o trace -P ctl -P "$M/ctl" -e trace=openat)
	"${trace[@]}" "$RINGFS_BIN" history --json --since 1h
	spawn "${trace[@]}" -e "inject=openat:signal=STOP:when=$(grep -c openat trace)" \
		"$RINGFS_BIN" history --json --since 1h >list
	local reader=$!
	wait_for 10 grep -qs 'stopped by SIGSTOP' trace
	ringfs history --retire job
	succeed last
	kill -CONT "$(awk '/stopped by/ { print $1; exit }' trace)"
	wait "$reader"
	[ "$(jq -r '[.ends[].result] | join(" ")' list)" = 'failed succeeded' ]
	[ "$(jq -r '.ends[0].state' list)" != 'done' ]
}

@test "a failed run keeps its place although 50,000 keys end before it is closed" {
	batch_node
	run -3 ringfs once --every 366d job -- sh -c "$FAIL"
	seq 50010 | succeed -
	ringfs history --retire job
	ringfs history --since 1h >list
	[[ $(sed -n 2p list) == *' failed '*job@* ]]
	[ "$(wc -l <list)" = 50012 ]
}

@test "a job that has survived the death of a node has that as its error" {
	queue_node
	join_node b a --client
	ringfs submit -Q q k
	spawn "$RINGFS_BIN" work -m b/mnt -Q q -- sh -c "$COUNT; read -r _ <>never"
	local worker=$!
	wait_for 30 ran 1
	crash_node b
	wait_for 60 eval 'ringfs show -Q q k | grep -q node-died'
	ringfs work -Q q --once -- true
	[ "$(rows '"\(.result):\(.error)"' -Q q k)" = 'succeeded:the node died: b' ]
	kill "$worker" 2>/dev/null || true
	wait_for 30 gone "$worker"
}

@test "without -Q, wait and output name the queues that have a key" {
	queue_node
	ringfs submit -Q q k
	ringfs work -Q q --once -- true
	local verb
	for verb in wait output; do
		run -1 ringfs $verb k
		[[ $output == *'no such key'*"where it is done: -Q 'q'" ]]
		run -1 ringfs $verb none
		[[ $output != *-Q* ]]
	done
}

@test "a slot that is marked as done has its user, and no duration" {
	batch_node
	run -3 ringfs once --every 366d job -- sh -c "$FAIL"
	ringfs finish --keep "$(ls "$M/keys")"
	ringfs history job | grep -E " done +- +- +- +1 +marked as done by $(id -un), after: .*no paper"
	[ "$(ringfs history --json job | jq '.slots[0].closed_by')" = "$UID" ]
}

@test "--all-queues merges the top level and the queues by time, without batches" {
	queue_node
	park first -Q q
	succeed second
	ringfs once -Q a third -- true
	run -1 ringfs map --attempts 1 -- false <<<item
	ringfs once -Q q fourth -- true
	[ "$(RINGFS_QUEUE=q rows '"\(.queue)/\(.key)"' --all-queues --since 1h)" = 'q/first /second a/third q/fourth' ]
	[ "$(ringfs history --all-queues --since 1h | cut -f 2 | xargs)" = 'KEY first second third fourth' ]
	[ "$(rows .queue --all-queues third)" = a ]
	run -1 ringfs history --all-queues none
	run -64 ringfs history --all-queues -Q q --since 1h
	run -64 ringfs history --all-queues --retire k
	run -64 ringfs history --all-queues
}

@test "--all-queues reports a gap once" {
	queue_node
	succeed k
	ringfs wait k
	rm a/state/ended
	[ "$(ringfs history --json --all-queues --since 1h | jq '.gaps | length')" = 1 ]
}

@test "without -Q, show and history name the queues in which a key is or has ended" {
	queue_node
	ringfs submit -Q "it's" k
	ringfs submit -Q other unrelated
	park k -Q q
	rm "$M/queues/q/parked/k"
	local verb
	for verb in show history; do
		run -1 --separate-stderr ringfs $verb k
		[[ $stderr == *"where it is offered: -Q 'it'\"'\"'s'"*"(discarded) at "*"Z: -Q 'q'" ]]
		[[ $stderr != *other* ]]
		run -1 ringfs $verb -Q other k
		[[ $output != *-Q* ]]
	done
	succeed k
	for verb in show history; do
		run -0 --separate-stderr ringfs $verb k
		[[ $stderr == *"-Q 'q'" ]]
	done
	ringfs once -Q q --every 366d job -- true
	run -1 ringfs history job
	[[ $output == *"is a periodic job in a queue: -Q 'q'" ]]
	ringfs once --every 366d top -- true
	run -0 --separate-stderr ringfs history top
	[ -z "$stderr" ]
}

@test "the advice of history names the queue" {
	queue_node
	ringfs submit -Q q k
	run -1 ringfs history -Q q k
	[[ $output == *"'ringfs show -Q 'q' k'"* ]]
	run -0 --separate-stderr ringfs history -Q q
	[[ -z $output && $stderr == *"'ringfs history -Q 'q' --since 12h'"* ]]
	run -0 ringfs history --since 1h
	[[ $output == *--all-queues* ]]
	run -0 ringfs history -Q q --since 1h
	[[ $output != *--all-queues* ]]
}

@test "the advice of once names the queue" {
	batch_node
	run -3 ringfs once -Q q --attempts 1 k -- sh -c "$FAIL"
	run -1 ringfs once -Q q k -- true
	[[ $output == *"'ringfs show -Q 'q''"*"'ringfs retry -Q 'q''"* ]]
}
