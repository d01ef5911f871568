# SPDX-License-Identifier: MIT
# This program in turn with the release $BESIDE, for cluster.bash. change.awk decides
# whether a difference is larger than the noise.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
RELEASE_TURNS=${RELEASE_TURNS:-12}

# Start a cluster of each program: nodes o1 to o3 of the release, and n1 to n3.
start_both() {
	OLD_BIN=$(optimized_release) || exit
	RINGFS_BIN=$OLD_BIN start_beside o
	start_beside n
}

on_cluster() { # old|new COMMAND...
	local RINGFS_BIN=$RINGFS_BIN LEADER FOLLOWER QUEUE prefix=${1:0:1}
	[ "$1" = new ] || RINGFS_BIN=$OLD_BIN
	LEADER=$(leader "${prefix}1")
	FOLLOWER=$(follower_of "$LEADER")
	"${@:2}"
	heralds_rest "$prefix"{1,2,3}
}

# The speed of a machine can drift by a third within a minute. So each row has many
# short turns, and neither program is always the first.
in_turns() { # FUNCTION: it is called with "old" or "new", and the number of the turn
	local turn who order=(old new)
	for ((turn = 0; turn < RELEASE_TURNS; turn++)); do
		for who in "${order[@]}"; do on_cluster "$who" "$1" "$who" "$turn"; done
		order=("${order[1]}" "${order[0]}")
	done
}

claims_turn() {
	sample "$1 claims" "$(claim_and_finish "$(mnt "$FOLLOWER")" 150)"
	sample "$1 lock" "$(free_one ring 20)"
}

callers_turn() {
	keys_turn "$1" $((N_CONCURRENT / 6)) "$FOLLOWER"
	announced_turn "$1" $((N_CONCURRENT / 6)) "$FOLLOWER"
	ctl_turn "$1" $((N_CONCURRENT / 6)) "$FOLLOWER"
	sample "$1 batch" "$("$BENCH/meter" batch "$(mnt "$LEADER")" 1000 10000)"
}

claim_for_reading() {
	must can_claim "$FOLLOWER" k0
	claim_on "$FOLLOWER" k 999
}

reading_turn() {
	sample "$1 read" "$("$BENCH/meter" read "$(mnt "$FOLLOWER")/keys" 1000 0.1)"
	sample "$1 list" "$("$BENCH/meter" readdir "$(mnt "$FOLLOWER")/keys" 0.1)"
}

write_values() { # DIR
	local i
	for ((i = 0; i < 100; i++)); do echo "$i" >"$1/v$((i % 10))" || return; done
}

values_turn() { timed "$1 values" write_values "$(mnt "$FOLLOWER")/model"; }

release_claims() {
	start_both
	in_turns claims_turn
	in_turns callers_turn
	on_cluster old claim_for_reading
	on_cluster new claim_for_reading
	in_turns reading_turn
	in_turns values_turn
	versus_release <<-EOT
		claims us claim and finish on a follower
		lock ms run a command under a free lock
		claim /s 64 callers claim
		take /s 64 callers take
		finish /s 64 callers finish
		announced-finish /s 64 callers finish announced keys
		ctl /s 64 callers open ctl for each claim
		batch /s batches of 1000 claims
		read /s open and read a key
		list /s list 1000 keys
		values s write 100 values
	EOT
	stop_ring
}

slow_turn() {
	keys_turn "$1" $((N_CONCURRENT / 10)) "$FOLLOWER"
	ctl_turn "$1" 128 "$FOLLOWER"
}

renames_turn() { handlers_turn "$1" $((N_CONCURRENT / 10)) "$FOLLOWER"; }

release_slow() {
	local RELEASE_TURNS=$((RELEASE_TURNS / 2)) # The delay makes the turns alike.
	ON="$BENCH/delay 3" start_both
	in_turns slow_turn
	in_turns renames_turn
	versus_release <<-EOT
		claim /s slow disk: 64 callers claim
		take /s slow disk: 64 callers take
		finish /s slow disk: 64 callers finish
		ctl /s slow disk: 64 callers open ctl for each claim
		checkpoint /s slow disk: 64 handlers save checkpoints
		done /s slow disk: 64 handlers move keys to done/
	EOT
	stop_ring
}

submissions_turn() {
	producers_turn "$1" $((N_CONCURRENT / 10)) $((N_CONCURRENT / 10)) "$FOLLOWER"
}

one_producer_turn() {
	local rate
	read -r rate _ < <("$BENCH/crowd" file 1 30 100 "$(mnt "$FOLLOWER")") ||
		die "the producer has failed"
	sample "$1 one" "$rate"
}

movers_turn() {
	must retry_on EPROTONOSUPPORT,EROFS mkdir -p "$(mnt "$FOLLOWER")/queues/q"
	workers_turn "$1" worker-mv $((N_CONCURRENT / 6)) "$FOLLOWER"
}

release_files() {
	start_both
	in_turns movers_turn
	in_turns one_producer_turn
	in_turns submissions_turn
	versus_release <<-EOT
		top-worker-mv /s take and mv, top
		queue-worker-mv /s take and mv, queue
		one /s one producer writes files, top
		top-file /s 64 producers write files, top
	EOT
	stop_ring
	forget_samples
	ON="$BENCH/delay 3" start_both
	RELEASE_TURNS=$((RELEASE_TURNS / 2)) in_turns submissions_turn
	versus_release <<-EOT
		top-file /s slow disk: 64 producers write files, top
		top-scratch /s slow disk: 64 producers rename files, top
		queue-scratch /s slow disk: 64 producers rename files, queue
	EOT
	stop_ring
}

script_turn() { # Each release runs its own recover.sh.
	local script=$SCRIPT SCRIPTS=()
	[ "$1" = new ] || script=${OLD_BIN%/build/*}/$SCRIPT
	batch_on offer "$FOLLOWER" "t$2-" $((N_RECOVERED / 4))
	script_rate "$1 script" "$script" "$(mnt "$FOLLOWER")"
}

release_script() {
	start_both
	in_turns script_turn
	versus_release <<<"script /s keys that one recover.sh handles"
	stop_ring
}

queues_turn() {
	make_queue "jobs$2"
	files_turn "$1 file" 64
	produce "$1 record" record 64 "${QUEUE[@]}"
	consume "$1 session" session 64 20 "${QUEUE[@]}"
}

latency_turn() {
	make_queue "quiet$2"
	wake_turn "$1 wake" record 1
}

lines_turn() { timed "$1 lines" submit_to "lines$2" --jsonl "$D/in"; }

release_queues() {
	local TURN_S=0.25
	start_both
	in_turns latency_turn
	in_turns queues_turn
	noted_lines $((N_NOTED / 4)) 100 >"$D/in"
	in_turns lines_turn
	versus_release <<-EOT
		file /s files of 64 producers
		record /s records of 64 producers
		session /s takes of 64 workers
		wake us a job for an idle worker
		lines s ringfs submit of jobs with notes
	EOT
	stop_ring
}

top_turn() { run_all "$1 top" $((N_TRUE / 3)) by_work_once "r$2-"; }
work_turn() { run_all "$1 work" $((N_TRUE / 3)) by_work "r$2-"; }

map_turn() {
	run_all "$1 map" $((N_TRUE / 3)) \
		ringfs map -m "$(mnt "$FOLLOWER")" -Q "map$2" -j 12 -- /bin/true
}

release_commands() {
	local crew=()
	start_both
	in_turns top_turn
	on_cluster old hire_for_true
	on_cluster new hire_for_true
	in_turns work_turn
	kill "${crew[@]}"
	wait "${crew[@]}"
	in_turns map_turn
	versus_release <<-EOT
		top /s true from the top level
		work /s true from a queue
		map /s true by ringfs map
	EOT
	stop_ring
}

failover_turn() { # NAME PROGRAM
	local role first RINGFS_BIN=$2
	stop_ring
	must cluster 3
	for role in other leader; do
		rounds kill $role $(((ROUNDS + 4) / 5))
		for first in "${FIRSTS[@]}"; do sample "$1 $role" "$first"; done
	done
}

# It runs on hosts, and leaves a cluster of this program there.
release_failover() {
	local old
	old=$(optimized_release) || exit
	for _ in 1 2; do
		failover_turn old "$old"
		failover_turn new "$RINGFS_BIN"
	done
	versus_release <<-EOT
		other ms kill -9 of a follower
		leader ms kill -9 of the leader
	EOT
}
