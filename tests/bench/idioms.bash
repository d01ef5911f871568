# SPDX-License-Identifier: MIT
# What the manual recommends, for cluster.bash: callers on one follower, in turn with etcd,
# the floor (floor.c) and an empty FUSE server (empty.c).
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
IDIOM_TURNS=${IDIOM_TURNS:-9}
N_READ=${N_READ:-20000}

start_idioms() {
	start_beside n
	LEADER=$(leader n1)
	FOLLOWER=$(follower_of "$LEADER")
	must start_etcd
}

stop_idioms() {
	stop_peers
	stop_etcd
	stop_ring
}

versus_idiom() { # WHAT SAMPLE ETCD-OPERATION [GOAL]
	versus "idioms: $1" "$2" "etcd $3" /s etcd "${4-}"
}

# ---- The real disk ----

node_cpu_us() { # ID: of its daemon and its herald
	local pid
	for pid in $(pid_of "$1") $(herald_of "$1"); do
		cat "/proc/$pid"/task/*/schedstat
	done | awk '{ ns += $1 } END { printf "%.0f", ns / 1000 }'
}

# The processor time includes the events that the heralds raise afterwards.
sample_cost() { # FORM N
	local leader follower
	heralds_rest
	leader=$(node_cpu_us "$LEADER") follower=$(node_cpu_us "$FOLLOWER")
	sample_callers plain "$1" "$2" "$FOLLOWER"
	sample "plain $1 leader" "$(quotient $(($(node_cpu_us "$LEADER") - leader)) "$2")"
	sample "plain $1 follower" "$(quotient $(($(node_cpu_us "$FOLLOWER") - follower)) "$2")"
}

etcd_pid() { # ADDRESS
	echo "${ETCD[${1#*:} - ETCD_PORT - 1]}"
}

sample_etcd_costs() { # N
	local name figures i=0
	read -ra figures < <("$BENCH/etcd" cost "$1" "$CALLERS" "$ETCD_FOLLOWER" \
		"$(etcd_pid "$ETCD_LEADER")" "$(etcd_pid "$ETCD_FOLLOWER")") || die "etcd has failed"
	for name in {claim,take,finish}{,' leader',' follower'}; do
		sample "etcd $name" "${figures[i++]}"
	done
}

on_real_disk() { # CALLERS N
	local i CALLERS=$1
	forget_samples
	for ((i = 0; i < IDIOM_TURNS; i++)); do
		sample_cost claim "$2"
		sample_cost finish "$2"
		batch_on offer "$FOLLOWER" k "$2"
		sample_cost take "$2"
		batch_on finish "$FOLLOWER" k "$2"
		heralds_rest
		sample_etcd_costs "$2"
	done
	versus_idiom "$1 callers claim" "plain claim" claim ">=2.2"
	versus_idiom "$1 callers take" "plain take" take ">=2.2"
	versus_idiom "$1 callers finish" "plain finish" finish
}

beside_busy_loops() {
	local i form loops=()
	forget_samples
	for i in 1 2; do
		spawn sh -c 'while :; do :; done'
		loops+=($!)
	done
	for ((i = 0; i < IDIOM_TURNS; i++)); do
		for form in claim finish; do sample_callers plain $form 1280 "$FOLLOWER"; done
		N_CONCURRENT=1280 etcd_turn
	done
	must kill "${loops[@]}"
	wait "${loops[@]}"
	for form in claim finish; do
		versus_idiom "64 callers $form beside two busy loops" "plain $form" $form
	done
}

idioms_real() {
	local name
	start_idioms
	on_real_disk 8 640
	on_real_disk 64 1920
	for name in {claim,take,finish}' '{leader,follower}; do
		versus "idioms: processor time, $name" "plain $name" "etcd $name" µs etcd
	done
	beside_busy_loops
	stop_idioms
}

# ---- The slow disk ----

writes_turn() { # N
	local form
	claim_on "$FOLLOWER" k "$1"
	heralds_rest
	for form in scratch note-mv value-mv topic; do
		sample_callers plain $form "$1" "$FOLLOWER"
	done
	batch_on finish "$FOLLOWER" k "$1"
	heralds_rest
	sample_callers queue scratch "$1" "$FOLLOWER" /queues/q
}

# The directories of the empty server are independent, so each is filled and emptied here.
empty_turn() { # N
	local form
	sample_crowd empty claim "$1" "$D/bare"
	must mv "$D"/bare/keys/* "$D/bare/recover"
	for form in take note-mv finish scratch; do sample_crowd empty $form "$1" "$D/bare"; done
}

idioms_at_3_ms() { # CALLERS N FINISH-GOAL RENAME-GOAL
	local i CALLERS=$1 what="slow disk: $1 callers"
	forget_samples
	for ((i = 0; i < IDIOM_TURNS; i++)); do
		keys_turn plain "$2" "$FOLLOWER"
		N_CONCURRENT=$2 etcd_turn
		writes_turn "$2"
	done
	versus_idiom "$what claim" "plain claim" claim ">=2.2"
	versus_idiom "$what take" "plain take" take ">=2.2"
	versus_idiom "$what finish" "plain finish" finish "$3"
	versus_idiom "$what rename into submit/" "plain scratch" claim "$4"
	versus_idiom "$what rename into a queue" "queue scratch" claim "$4"
	versus_idiom "$what rename notes" "plain note-mv" take "$4"
	versus_idiom "$what rename values" "plain value-mv" take
	versus_idiom "$what append to one topic" "plain topic" claim
}

# Half of etcd's time is less than a flush, so the reference is the floor.
one_caller_at_3_ms() {
	local i
	start_floor 3
	for ((i = 0; i < IDIOM_TURNS; i++)); do
		sample one "$(claim_and_finish "$(mnt "$FOLLOWER")" 20)"
		sample floor "$(claim_and_finish "$D/floor/mnt" 20)"
	done
	stop_floor
	versus "idioms: slow disk: one caller" one floor us "the floor" ">=0.8"
}

on_empty_server() {
	local i form
	start_bare empty
	for ((i = 0; i < IDIOM_TURNS; i += 2)); do empty_turn 1920; done
	for form in claim take finish scratch note-mv; do
		limit "idioms: empty server, $form" "$(median "empty $form")" /s
	done
}

idioms_slow() {
	local ON="$BENCH/delay 3"
	start_idioms
	must retry_on EPROTONOSUPPORT,EROFS mkdir "$(mnt "$FOLLOWER")/queues/q"
	# Otherwise writers are throttled to 1000 lines a second.
	must touch "$(mnt "$FOLLOWER")/events/k1"
	must setfattr -n user.ring.retain -v 100000 "$(mnt "$FOLLOWER")/events/k1"
	one_caller_at_3_ms
	idioms_at_3_ms 8 240 ">=2.3" ">=2.1"
	idioms_at_3_ms 64 1280 ">=1.7" ">=1.7"
	on_empty_server
	stop_idioms
}

# ---- Reading ----

sample_reading() { # NAME PATTERN COMMAND...: it must print a matching line for each key
	local begin=${EPOCHREALTIME/./}
	must "${@:3}" >"$D/out"
	sample "$1" "$(seconds_since "$begin")"
	(($(grep -c "$2" "$D/out") == N_READ)) || die "$1 has missed keys"
}

# Each key has a note of 100 digits.
idioms_reading() {
	local i who
	local -A at=([empty]=$D/bare)
	start_beside n
	start_bare empty
	at[ringfs]=$(follower_beside n)
	claim_on "$(follower_of "$(leader n1)")" k "$N_READ"
	for who in ringfs empty; do
		must "$BENCH/crowd" note 64 60 "$N_READ" "${at[$who]}" >/dev/null
	done
	heralds_rest
	for ((i = 0; i < IDIOM_TURNS; i += 2)); do
		for who in ringfs empty; do
			sample_reading "$who grep" ':[0-9]\{100\}$' grep -r 0 "${at[$who]}/owned"
			sample_reading "$who ls" ' 100 .* k[0-9]*$' ls -l "${at[$who]}/owned"
		done
	done
	versus "idioms: grep -r" "ringfs grep" "empty grep" s "an empty server" ">=0.8"
	versus "idioms: ls -l" "ringfs ls" "empty ls" s "an empty server" ">=0.8"
	stop_idioms
}
