# SPDX-License-Identifier: MIT
# Many callers on one follower, for cluster.bash. Three clusters take turns: nodes n1
# to n3 with the defaults, s1 to s3 with shared-commits=no, and etcd.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
N_CONCURRENT=${N_CONCURRENT:-1920} # keys in one turn
CALLERS=64

sample_crowd() { # NAME FORM N DIRECTORY
	local rate n
	read -r rate n _ < <("$BENCH/crowd" "$2" $CALLERS 30 "$3" "$4") && ((n == $3)) ||
		die "$1 $2 has failed"
	sample "$1 $2" "$rate"
}

sample_callers() { # NAME FORM N ID [/DIR]: the rate of the callers on node ID
	sample_crowd "$1" "$2" "$3" "$(mnt "$4")${5-}"
	heralds_rest "${4%?}"{1,2,3}
}

keys_turn() { # NAME N ID
	sample_callers "$1" claim "$2" "$3"
	sample_callers "$1" finish "$2" "$3"
	batch_on offer "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
	sample_callers "$1" take "$2" "$3"
	batch_on finish "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
}

# The caller does not create these keys, so the herald announces them in owned/.
announced_turn() { # NAME N ID
	must stat "$(mnt "$3")/owned" >/dev/null
	claim_on "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
	sample_callers "$1 announced" finish "$2" "$3"
}

# The jobs stay, and each turn has new names.
producers_turn() { # NAME N_FILES N_RENAMES ID
	sample_callers "$1 top" file "$2" "$4"
	sample_callers "$1 top" scratch "$3" "$4"
	must retry_on EPROTONOSUPPORT,EROFS mkdir -p "$(mnt "$4")/queues/q"
	sample_callers "$1 queue" scratch "$3" "$4" /queues/q
}

ctl_turn() { # NAME N ID
	sample_callers "$1" ctl "$2" "$3"
	batch_on finish "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
}

handlers_turn() { # NAME N ID
	claim_on "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
	sample_callers "$1" checkpoint "$2" "$3"
	sample_callers "$1" "done" "$2" "$3"
	seq -f k%.0f "$2" | must ringfs retry -m "$(mnt "$3")" - >/dev/null
	batch_on force "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
}

# Done keys keep their names, so each turn has new ones.
top_workers_turn() { # NAME FORM N ID
	batch_on offer "$4" "$SRANDOM-" "$3"
	heralds_rest "${4%?}"{1,2,3}
	sample_callers "$1 top" "$2" "$3" "$4"
}

workers_turn() { # NAME FORM N ID
	top_workers_turn "$@"
	seq -f "$SRANDOM-%.0f" "$3" | must ringfs submit -m "$(mnt "$4")" -Q q -
	sample_callers "$1 queue" "$2" "$3" "$4" /queues/q
}

etcd_turn() {
	local claim take finish
	read -r claim take finish < <("$BENCH/etcd" many "$N_CONCURRENT" $CALLERS "$ETCD_FOLLOWER") ||
		die "etcd has failed"
	sample "etcd claim" "$claim"
	sample "etcd take" "$take"
	sample "etcd finish" "$finish"
	sample "etcd claim and finish" $((claim * finish / (claim + finish)))
	sample "etcd take and finish" $((take * finish / (take + finish)))
}

# Set PLAIN and SEPARATE to a follower of each cluster.
start_plain_and_separate() {
	start_beside n
	start_beside s -o shared-commits=no
	PLAIN=$(follower_of "$(leader n1)")
	SEPARATE=$(follower_of "$(leader s1)")
}

versus_etcd() { # WHAT OURS THEIRS [GOAL]
	versus "$1" "plain $2" "etcd $3" /s etcd "${4-}"
	versus "$1, shared-commits=no" "separate $2" "etcd $3" /s etcd
}

# Unlike a single thread, each new process is made to retry its call.
touch_and_rm() { # MNT N
	local i
	for ((i = 0; i < $2; i++)); do
		must touch "$1/keys/lone"
		must rm "$1/keys/lone"
	done
}

one_caller() { # PREFIX PLAIN-ID SEPARATE-ID N
	local i
	for ((i = 0; i < 4 * TURNS + 1; i++)); do
		sample "plain one" "$(claim_and_finish "$(mnt "$2")" "$4")"
		sample "separate one" "$(claim_and_finish "$(mnt "$3")" "$4")"
		timed "plain script" touch_and_rm "$(mnt "$2")" 15
		timed "separate script" touch_and_rm "$(mnt "$3")" 15
	done
	versus "${1}one caller claims and finishes" \
		"plain one" "separate one" us shared-commits=no ">=0.95"
	versus "${1}one script runs touch and rm 15 times" \
		"plain script" "separate script" s shared-commits=no ">=0.95"
}

# Callers that pass one at a time get only N keys, because their rate is steady.
compare_callers() { # PREFIX N [CTL-GOAL]
	local i
	start_plain_and_separate
	# This comes first, while both clusters have the same history.
	one_caller "$1" "$PLAIN" "$SEPARATE" $(($2 / 12))
	must start_etcd
	for ((i = 0; i < TURNS; i++)); do
		keys_turn plain "$N_CONCURRENT" "$PLAIN"
		announced_turn plain "$N_CONCURRENT" "$PLAIN"
		ctl_turn plain "$N_CONCURRENT" "$PLAIN"
		etcd_turn
		keys_turn separate "$2" "$SEPARATE"
	done
	versus_etcd "${1}64 callers claim" claim claim ">=1.2"
	versus_etcd "${1}64 callers take" take take ">=1.2"
	versus_etcd "${1}64 callers finish" finish finish ">=1.2"
	versus "${1}64 callers finish announced keys" "plain announced finish" "etcd finish" /s etcd
	versus "${1}64 callers open ctl for each claim" "plain ctl" "etcd claim" /s etcd "${3-}"
	stop_etcd
	stop_ring
}

callers() {
	compare_callers "" $((N_CONCURRENT / 2))
}

slow_callers() {
	ON="$BENCH/delay 3" compare_callers "slow disk: " $((N_CONCURRENT / 10)) ">=0.5"
}

# Files in submit/, beside a create in etcd.
compare_producers() { # PREFIX
	local i id
	forget_samples
	start_beside n
	id=$(follower_of "$(leader n1)")
	must start_etcd
	for ((i = 0; i < TURNS; i++)); do
		producers_turn plain "$N_CONCURRENT" "$N_CONCURRENT" "$id"
		etcd_turn
	done
	versus "${1}64 producers write files, top" "plain top file" "etcd claim" /s etcd ">=0.8"
	versus "${1}64 producers rename files, top" "plain top scratch" "etcd claim" /s etcd
	versus "${1}64 producers rename files, queue" "plain queue scratch" "etcd claim" /s etcd
	stop_etcd
	stop_ring
}

producers() {
	compare_producers ""
	ON="$BENCH/delay 3" compare_producers "slow disk: "
}

# The renames of a handler, on a slow disk.
handlers() {
	local i ON="$BENCH/delay 3"
	start_plain_and_separate
	must start_etcd
	for ((i = 0; i < TURNS; i++)); do
		handlers_turn plain "$N_CONCURRENT" "$PLAIN"
		etcd_turn
		handlers_turn separate $((N_CONCURRENT / 10)) "$SEPARATE"
	done
	versus_etcd "slow disk: 64 handlers save checkpoints" checkpoint take
	versus_etcd "slow disk: 64 handlers move keys to done/" "done" finish ">=0.8"
	stop_etcd
	stop_ring
}

# Writes and locks on a slow disk. The first calls create the names that the turns use again.
writers() {
	local i id form n=$((N_CONCURRENT / 10)) ON="$BENCH/delay 3" what="slow disk: 64 callers"
	start_beside n
	id=$(follower_of "$(leader n1)")
	must start_etcd
	claim_on "$id" k $((4 * n))
	sample_callers first value $((4 * n)) "$id"
	for form in topics relock; do sample_callers first $form $n "$id"; done
	for ((i = 0; i < TURNS; i += 2)); do
		sample_callers plain lock $n "$id"
		for form in topics value note relock; do
			sample_callers plain $form $((4 * n)) "$id"
		done
		etcd_turn
	done
	versus "$what append to a topic each" "plain topics" "etcd claim" /s etcd
	versus "$what write values" "plain value" "etcd take" /s etcd
	versus "$what write notes" "plain note" "etcd take" /s etcd
	versus "$what lock new names" "plain lock" "etcd claim and finish" /s etcd
	versus "$what lock existing names" "plain relock" "etcd claim and finish" /s etcd
	stop_etcd
	stop_ring
}

# A node raises events in a directory once it has been looked up, so this comes last.
takers_with_events() {
	local i
	forget_samples
	must stat "$D"/n[123]/mnt/{keys,owned,recover} >/dev/null
	for ((i = 0; i < TURNS; i++)); do
		top_workers_turn events worker-rm "$N_CONCURRENT" "$PLAIN"
		etcd_turn
	done
	versus "take and rm, top, with events" "events top worker-rm" "etcd take and finish" \
		/s etcd ">=1"
}

# Workers on `take`, beside an update and a delete in etcd.
takers() {
	local i where
	start_plain_and_separate
	must start_etcd
	must wait_for 10 test -e "$(mnt "$PLAIN")/take" -a -e "$(mnt "$SEPARATE")/take"
	for ((i = 0; i < TURNS; i++)); do
		workers_turn plain worker-rm "$N_CONCURRENT" "$PLAIN"
		workers_turn plain worker-mv $((N_CONCURRENT / 2)) "$PLAIN"
		etcd_turn
		workers_turn separate worker-rm "$N_CONCURRENT" "$SEPARATE"
		workers_turn separate worker-mv $((N_CONCURRENT / 4)) "$SEPARATE"
	done
	for where in top queue; do
		versus_etcd "take and rm, $where" "$where worker-rm" "take and finish" ">=1"
		versus_etcd "take and mv, $where" "$where worker-mv" "take and finish" ">=1"
	done
	takers_with_events
	stop_etcd
	stop_ring
}

# The callers finish each key that they claim, so the directory stays small. The time
# of ls includes the start of its process, and that of the claim does not.
list_beside_claims() { # WHAT CLUSTER FLUSH-MS N [GOAL]
	local dir claim load ls
	dir=$(follower_beside "$2")
	slow_disk "$3"
	read -r claim _ < <("$BENCH/meter" claims "$dir" "$4") || die "a claim has failed"
	spawn "$BENCH/crowd" cycle 32 60 9999999 "$dir"
	load=$!
	sleep 0.3
	ls=$("$BENCH/meter" run "$4" ls "$dir/keys") || die "ls has failed"
	kill $load || die "the callers have failed"
	wait $load
	slow_disk 0
	row "$1" "$ls" "$(quotient "$claim" 1000)" ms "one claim alone" "${5-}"
}

listing() {
	local what="ls keys beside 32 callers"
	with_shim start_beside n
	with_shim start_beside s -o shared-commits=no
	list_beside_claims "slow disk: $what, shared-commits=no" s 3 11
	list_beside_claims "slow disk: $what" n 3 101 "<=2"
	list_beside_claims "flushes of 100 ms: $what" n 100 11 "<=2"
	stop_ring
}
