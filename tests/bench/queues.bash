# SPDX-License-Identifier: MIT
# Producers and workers that start no process (crowd.c), for cluster.bash. In each
# of TURNS turns, every system has TURN_S seconds; a figure is the median of its
# turns. Callers are spread over the three nodes, unless a row says "one node".
# shellcheck shell=bash disable=SC2154 # set by cluster.bash
TURNS=${TURNS:-5}
TURN_S=${TURN_S:-0.5}
N_WOKEN=${N_WOKEN:-200}
N_IDLE=${N_IDLE:-1000}
read -ra N_CALLERS <<<"${N_CALLERS:-1 4 16 64 256}"
read -ra N_QUEUES <<<"${N_QUEUES:-1 16 256 4096}"

# Set QUEUE to the directories of a new queue: on a follower, the leader, and the
# other follower.
make_queue() { # NAME
	local id third=${LEADER%?}$((1 + 2 + 3 - ${LEADER: -1} - ${FOLLOWER: -1}))
	QUEUE=()
	must retry_on EPROTONOSUPPORT,EROFS mkdir "$(mnt "$LEADER")/queues/$1"
	for id in "$FOLLOWER" "$LEADER" "$third"; do
		QUEUE+=("$(mnt "$id")/queues/$1")
		must wait_for 10 test -d "${QUEUE[-1]}"
	done
}

# Sample the rate of producers as NAME. They leave JOBS jobs.
produce() { # NAME FORM CALLERS TARGET...
	local rate
	read -r rate JOBS _ < <("$BENCH/crowd" "$2" "$3" "$TURN_S" 9999999 "${@:4}") ||
		die "$1 has failed"
	sample "$1" "$rate"
}

# Sample the rate of workers, who take all JOBS jobs unless SECONDS are over.
consume() { # NAME FORM CALLERS SECONDS TARGET...
	local rate
	read -r rate _ < <("$BENCH/crowd" "$2" "$3" "$4" "$JOBS" "${@:5}") ||
		die "$1 has failed"
	sample "$1" "$rate"
}

# The functions *_turn leave their queue empty.
ringfs_turn() { # CALLERS
	produce record record "$1" "${QUEUE[@]}"
	consume session session "$1" 20 "${QUEUE[@]}"
}

files_turn() { # NAME CALLERS
	produce "$1" file "$2" "${QUEUE[0]}"
	consume rest session 256 20 "${QUEUE[@]}"
}

nats_turn() {
	produce publish publish 64 "${NATS[@]}"
	consume pull pull 64 20 "${NATS[@]}"
}

beanstalkd_turn() {
	produce put put 64 "$BEANSTALKD"
	consume reserve reserve 64 20 "$BEANSTALKD"
}

versus_nats() { # PREFIX [PRODUCERS' GOAL] [WORKERS' GOAL]
	UNLIKE=$NATS_PROMISE versus "${1}64 producers, a record and its answer on ctl" \
		record publish /s "NATS JetStream" "${2-}"
	UNLIKE=$NATS_PROMISE versus "${1}64 workers take and finish" \
		session pull /s "NATS JetStream" "${3-}"
}

versus_beanstalkd() { # PREFIX [WORKERS' GOAL]
	UNLIKE=$BEANSTALKD_PROMISE versus "${1}64 producers on ctl, and beanstalkd" \
		record put /s beanstalkd
	UNLIKE=$BEANSTALKD_PROMISE versus "${1}64 workers, and beanstalkd" \
		session reserve /s beanstalkd "${2-}"
}

sample_pair() { # NAME COMMAND...: it prints a median and a 99th percentile
	local half most
	read -r half most < <("${@:2}") || die "$1 has failed"
	sample "$1" "$half"
	sample "$1 p99" "$most"
}

wake_turn() { # NAME FORM WORKERS: from one follower to the other
	sample_pair "$1" "$BENCH/crowd" wake "$2" "$3" "$N_WOKEN" \
		"${QUEUE[0]}" "${QUEUE[2]}"
}

claim_turn() {
	sample_pair claim "$BENCH/meter" claims "$(mnt "$FOLLOWER")" "$N_WOKEN"
}

# The queue must be empty.
descriptors_turn() { # NAME DESCRIPTORS
	local write other JOBS=200
	read -r write other < <("$BENCH/meter" producer "${QUEUE[0]}/submit" "$2" $JOBS \
		"$(mnt "$FOLLOWER")/status/state") || die "$1 has failed"
	sample "$1" "$write"
	sample "$1-other" "$other"
	consume rest session 16 20 "${QUEUE[@]}"
}

many_descriptors() {
	local i
	for ((i = 0; i < TURNS; i++)); do
		descriptors_turn many 1000
		descriptors_turn few 0
	done
	versus "a process with 1000 open descriptors submits a file" many few us \
		"one with none"
	versus "meanwhile, another caller reads status/state" many-other few-other us \
		"with none" "<=2"
}

on_fast_disk() {
	local i
	for ((i = 0; i < TURNS; i++)); do
		files_turn file 64
		produce bare file 64 "$D/bare"
		ringfs_turn 64
		nats_turn
		beanstalkd_turn
	done
	UNLIKE="the bare loop stores nothing" \
		versus "64 producers write files in submit/ of one node" file bare /s \
		"a bare FUSE loop" ">=0.4"
	UNLIKE=$NATS_PROMISE versus "64 producers write files, and NATS" file publish /s \
		"NATS JetStream" ">=0.35"
	versus_nats "" ">=1" ">=0.5"
	versus_beanstalkd ""
}

waking() {
	local i
	for ((i = 0; i < TURNS; i++)); do
		wake_turn wake record 1
		claim_turn
	done
	versus "from a submission to an idle worker on another node" wake claim us \
		"a claim" "<=2"
	versus "the same, p99" "wake p99" "claim p99" us "a claim" "<=5"
}

waking_variants() {
	local i
	for ((i = 0; i < TURNS; i++)); do
		wake_turn wake record 1
		claim_turn
		wake_turn "wake by file" file 1
		wake_turn "wake of many" record "$N_IDLE"
	done
	UNLIKE="a file takes three commits: its write, its close, and its offer" \
		versus "an idle worker gets a file from submit/" "wake by file" claim us \
		"a claim"
	versus "one of $N_IDLE idle workers gets a job" "wake of many" wake us \
		"with one" "<=1.5"
}

on_slow_disk() {
	local i prefix="slow disk: " N_WOKEN=$((N_WOKEN / 8))
	forget_samples
	slow_disk 3
	for ((i = 0; i < TURNS; i += 2)); do
		files_turn file 64
		files_turn one 1
		claim_turn
		ringfs_turn 64
		nats_turn
		beanstalkd_turn
	done
	slow_disk 0
	versus "${prefix}64 producers write files in submit/ of one node" file one /s \
		"one producer" ">=30"
	row "${prefix}one producer writes a file" \
		"$((1000000 / $(median one)))" "$(median claim)" us \
		"a claim, which is one commit" "<=1.3"
	versus_nats "$prefix"
	versus_beanstalkd "$prefix" ">=1"
}

crowds() {
	start_nats
	with_shim start_beanstalkd
	start_bare
	with_shim start_ring 3
	make_queue jobs
	nats_ready
	on_fast_disk
	waking
	on_slow_disk
	stop_peers
	stop_ring
}

latencies() {
	start_ring 3
	make_queue jobs
	many_descriptors
	waking_variants
	stop_ring
}

# The nodes are on hosts, and each frame between two of them takes 1 ms.
slow_link() {
	local i prefix="slow link: " N_WOKEN=$((N_WOKEN / 8))
	start_nats
	LEADER=$(leader n1)
	FOLLOWER=$(others 3 "$LEADER" | head -n 1)
	make_queue far
	nats_ready
	forget_samples
	wire delay 1000 0
	for ((i = 0; i < TURNS; i += 2)); do
		files_turn file 64
		files_turn one 1
		ringfs_turn 64
		nats_turn
		wake_turn wake record 1
		claim_turn
	done
	wire delay 0 0
	versus "${prefix}64 producers write files in submit/ of one node" file one /s \
		"one producer"
	versus_nats "$prefix"
	versus "${prefix}from a submission to an idle worker" wake claim us "a claim" "<=2"
	stop_peers
}

grow_crowd() {
	local n
	for n in "${N_CALLERS[@]}"; do
		forget_samples
		files_turn file "$n"
		ringfs_turn "$n"
		point "producers in submit/" "$n" "$(median file)"
		point "producers on ctl" "$n" "$(median record)"
		point "workers" "$n" "$(median session)"
	done
}

# 64 callers use all queues in turn. A session has only one queue, so the workers
# open `next`.
grow_queues() {
	local n made=0 all
	for n in "${N_QUEUES[@]}"; do
		seq -f "$(mnt "$LEADER")/queues/q%.0f" $made $((n - 1)) | must xargs -r mkdir
		made=$n
		all=("${QUEUE[@]/%q0/q*$n}")
		must wait_for 10 test -d "${QUEUE[0]%0}$((n - 1))" -a \
			-d "${QUEUE[2]%0}$((n - 1))"
		forget_samples
		produce file file 64 "${all[@]}"
		consume next next 64 20 "${all[@]}"
		point "files in submit/" "$n" "$(median file)"
		point "next, and rm in owned/" "$n" "$(median next)"
	done
}

growth() {
	start_ring 3
	make_queue q0
	grow_crowd
	must rmdir "${QUEUE[1]}"
	grow_queues
	stop_ring
}
