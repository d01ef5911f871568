#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# All nodes of a working cluster go from the release to this program. Restarts also take them back.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../hosts
load ../cluster
load compat

NODES=(n1 n2 n3)

# If this program has a higher level, a stopped member of the release keeps the way back open.
start_cluster() {
	hosts 4
	cluster_of "$OLD" "$OLD" "$OLD"
	if level_rises; then
		install_on n4 "$OLD"
		as n4 member 4 --client
		stop_node n4
	fi
	insist mkdir n1/mnt/queues/q
	insist "$OLD" queue -m n1/mnt q keep=1d backoff=1ms attempts=100
}

# Each node gets a producer and a worker, which outlive its daemon. The file "submitted"
# lists the acknowledged jobs, and "finished" those whose results were seen in done/.
start_jobs() {
	local id
	touch submitted finished
	for id in "${NODES[@]}"; do
		spawn bash -c 'for ((i = 0; ; i++)); do
			[ ! -e stop ] || exit 0
			echo "$0-$i" >"$1/.$i" && mv "$1/.$i" "$1/$0-$i" && echo "$0-$i" >>submitted
			sleep 0.2
		done' "$id" "$id/mnt/queues/q/submit" 2>>producers.log
		PRODUCERS+=($!)
		spawn bash -c 'trap "kill \$!; wait; exit 0" TERM
			while sleep 0.2; do "$@" & wait; done' - "$OLD" work -m "$id/mnt" -Q q -- \
			sh -c 'echo "result of $0" >"$RINGFS_NOTE"' 2>>workers.log
		WORKERS+=($!)
	done
}

has_finished() { # N: at least
	names n1 queues/q/done >>finished
	(($(sort -u finished | wc -l) >= $1))
}

jobs_go_on() {
	wait_for 30 has_finished $(($(sort -u finished | wc -l) + 5))
}

has_results() { # ID
	sort -u submitted finished | sed 's/^/result of /' >expected
	sort -u submitted finished | (cd "$1/mnt/queues/q/done" && xargs cat) | diff expected -
}

check_jobs() {
	local id
	touch stop
	wait "${PRODUCERS[@]}"
	for id in "${NODES[@]}"; do wait_for 30 has_results "$id"; done
	kill "${WORKERS[@]}"
	wait "${WORKERS[@]}"
	wait_for 10 agree "${NODES[@]}"
}

n_holders_is() { # N KEY_ID: of a secret key
	local id
	[ "$(for id in "${NODES[@]}"; do "$OLD" keys -m "$id/mnt"; done | grep -c "$2")" = "$1" ]
}

# Store a value and an event, and add and remove a secret key.
store() { # WORD
	local key
	echo "$1" >"n1/mnt/model/$1"
	echo "$1" >>n2/mnt/events/log
	echo "$1" >>words
	ringfs keygen "$1.key"
	key=$("$OLD" keys add -m n1/mnt "$1.key")
	wait_for 20 n_holders_is 3 "$key"
	"$OLD" keys remove -m n2/mnt "$key"
	wait_for 20 n_holders_is 0 "$key"
	echo "$key" >>removed
}

check_stored() {
	local id key
	for id in "${NODES[@]}"; do
		wait_for 20 sh -c 'sed "s,^,$0/model/," words | xargs cat | cmp words' "$id/mnt"
		wait_for 20 sh -c 'cmp words <"$0"' "$id/mnt/events/log"
		has_level "$id" "$OLD_LEVEL"
	done
	while read -r key; do n_holders_is 0 "$key"; done <removed
}

replace_all() { # REPLACE PROGRAM...; REPLACE is a command that takes ID and PROGRAM
	local id program n=0
	store first
	for program in "${@:2}"; do
		for id in "${NODES[@]}"; do
			"$1" "$id" "$program"
			jobs_go_on
		done
		store "step-$((++n))"
		check_stored
	done
	check_jobs
}

# Unfinished work on n1: four open files, a lock, and two requests for a busy handler.
begin_use() {
	M=$(mnt n1)
	can_claim n1 open
	spawn "$OLD" serve -m "$M" job -- sh -c 'tee -a handled; until [ -e go ]; do sleep 0.1; done'
	HANDLER=$!
	wait_for 10 bash -c 'echo first >"$0"' "$M/call/job/.n1"
	wait_for 10 test -s handled
	echo one-way >"$M/call/job/.n1"
	echo two-way >request
	spawn sh -c '"$0" call -m "$1" job .n1 <request >response' "$OLD" "$M"
	echo closed >"$M/submit/.closed"
	# shellcheck disable=SC2094 # the lock needs no contents
	exec 5>>"$M/owned/open" 6>"$M/submit/.scratch" 7>"$M/model/open" 8<"$M/owned/open"
	flock 8
}

upgrade_in_use() { # ID PROGRAM
	local fd
	upgrade_to "$1" "$2"
	run -1 flock -n "$M/owned/open" true
	for fd in 5 6 7; do echo "$1" >&"$fd"; done
	echo "$1" >>written
}

end_use() {
	exec 5>&- 6>&- 7>&- 8<&-
	flock -w 60 "$M/owned/open" true
	insist mv "$M/submit/.scratch" "$M/submit/scratch"
	insist mv "$M/submit/.closed" "$M/submit/closed"
	[ "$(<"$M/keys/closed")" = closed ]
	cmp written "$M/keys/scratch"
	cmp written "$M/keys/open"
	cmp written "$M/model/open"
	touch go
	wait_for 20 grep -qx two-way response
	[ "$(xargs <handled)" = "first one-way two-way" ]
	kill "$HANDLER"
	wait_for 20 gone "$HANDLER"
}

restart() { # ID PROGRAM
	restart_with "${1#n}" "$2"
}

@test "ringfs upgrade takes all nodes to this program, and keeps jobs, files, locks and requests" {
	start_cluster
	start_jobs
	begin_use
	replace_all upgrade_in_use "$NEW"
	end_use
}

@test "restarts take all nodes to this program and back, and keep jobs, values and removed secret keys" {
	start_cluster
	start_jobs
	# The second upgrade meets what the release has made of this program's state.
	replace_all restart "$NEW" "$OLD" "$NEW"
}
