# SPDX-License-Identifier: MIT
# Many callers on one follower, for cluster.bash. Three clusters take turns: nodes n1
# to n3 with the defaults, s1 to s3 with --shared-commits, and etcd.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
N_CONCURRENT=${N_CONCURRENT:-1920} # keys in one turn

sample_callers() { # NAME FORM N ID: the rate of 64 callers on node ID
	local rate n
	read -r rate n _ < <("$BENCH/crowd" "$2" 64 30 "$3" "$(mnt "$4")") && ((n == $3)) ||
		die "$1 $2 has failed"
	sample "$1 $2" "$rate"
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

ctl_turn() { # NAME N ID
	sample_callers "$1" ctl "$2" "$3"
	batch_on finish "$3" k "$2"
	heralds_rest "${3%?}"{1,2,3}
}

etcd_turn() {
	local claim take finish
	read -r claim take finish < <("$BENCH/etcd" many "$N_CONCURRENT" 64 "$ETCD_FOLLOWER") ||
		die "etcd has failed"
	sample "etcd claim" "$claim"
	sample "etcd take" "$take"
	sample "etcd finish" "$finish"
}

one_caller() { # PREFIX PLAIN-ID SHARED-ID N
	local i
	for ((i = 0; i < 4 * TURNS + 1; i++)); do
		sample "plain one" "$(claim_and_finish "$(mnt "$2")" "$4")"
		sample "shared one" "$(claim_and_finish "$(mnt "$3")" "$4")"
	done
	versus "${1}one caller claims and finishes, --shared-commits" \
		"shared one" "plain one" us "without the option" ">=0.95"
}

# Callers that pass one at a time get only N keys, because their rate is steady.
compare_callers() { # PREFIX N [GOAL CTL-GOAL]
	local i form plain shared
	start_beside n
	start_beside s --shared-commits
	plain=$(follower_of "$(leader n1)")
	shared=$(follower_of "$(leader s1)")
	# This comes first, while both clusters have the same history.
	one_caller "$1" "$plain" "$shared" $(($2 / 12))
	must start_etcd
	for ((i = 0; i < TURNS; i++)); do
		keys_turn plain "$2" "$plain"
		ctl_turn plain "$N_CONCURRENT" "$plain"
		etcd_turn
		keys_turn shared "$N_CONCURRENT" "$shared"
	done
	for form in claim take finish; do
		versus "${1}64 callers $form" "plain $form" "etcd $form" /s etcd
		versus "${1}64 callers $form, --shared-commits" \
			"shared $form" "etcd $form" /s etcd "${3-}"
	done
	versus "${1}64 callers open ctl for each claim" "plain ctl" "etcd claim" /s etcd "${4-}"
	stop_etcd
	stop_ring
}

callers() {
	compare_callers "" $((N_CONCURRENT / 2))
}

slow_callers() {
	ON="$BENCH/delay 3" compare_callers "slow disk: " $((N_CONCURRENT / 10)) ">=1" ">=0.5"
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
	with_shim start_beside s --shared-commits
	list_beside_claims "slow disk: $what" n 3 11
	list_beside_claims "slow disk: $what, --shared-commits" s 3 101 "<=1"
	list_beside_claims "flushes of 100 ms: $what, --shared-commits" s 100 11 "<=1"
	stop_ring
}
