# SPDX-License-Identifier: MIT
# A large cluster costs the leader no more than a small one, for cluster.bash.
# Clusters of 5 and N_FLEET nodes run side by side, and their leaders carry out the
# same claims in alternation.
#
# Only what the leaders spend is compared, and what they spend at rest is
# subtracted. All nodes share this machine, while in a real fleet each has its own:
# every node writes each claim to its disk, and announces it in its mount. So there
# are only a few claims at a time, and the states are in memory.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash
N_FLEET=${N_FLEET:-50}
N_CLAIMED=30 # by each leader in each round
N_KILLED=${N_KILLED:-10}
FLEET_STATES= # a folder in memory

launch_in_memory() { # ID [ARG...]
	mkdir -p "$D/$1" "$FLEET_STATES/$1"
	ln -s "$FLEET_STATES/$1" "$D/$1/state"
	BIND=127.0.0.1:0 launch_node "$@"
}

# Start nodes cN-1 to cN-N, in groups, because a start takes processor time from
# the nodes that run.
start_fleet() { # N
	local n=$1 k i=2 first
	launch_in_memory "c$n-1"
	must started "c$n-1"
	first=$(fact "c$n-1" "c$n-1" address)
	for ((k = 2; k <= n; k++)); do
		launch_in_memory "c$n-$k" \
			--join "$first" --key-file "$(key_of "c$n-1")"
		((k % 8 == 0 || k == n)) || continue
		for (( ; i <= k; i++)); do must started "c$n-$i"; done
	done
}

times_of() { # ID...: prints the processor time of each, in microseconds
	local id
	for id; do
		awk '{ ns += $1 } END { printf "%.0f\n", ns / 1000 }' \
			"/proc/$(pid_of "$id")"/task/*/schedstat
	done
}

# Print the time, the processor time of all its threads, both in microseconds,
# and the bytes that it has sent.
spent() { # ID
	local bytes
	bytes=$(awk '/^ringfs_gossip_(stream_)?sent_bytes_total/ { n += $2 }
		END { printf "%.0f", n }' "$(mnt "$1")/status/metrics.prom")
	echo "${EPOCHREALTIME/./} $(times_of "$1") $bytes"
}

# Add to $D/spent what each leader spends while COMMAND MNT... runs.
spend() { # WHAT COMMAND...
	local what=$1 n before=() ids=() mounts=()
	shift
	for n in "${SIZES[@]}"; do
		ids[n]=$(leader "c$n-1")
		mounts+=("$(mnt "${ids[n]}")")
	done
	for n in "${SIZES[@]}"; do before[n]=$(spent "${ids[n]}"); done
	"$@" "${mounts[@]}"
	for n in "${SIZES[@]}"; do
		echo "$n $what ${before[n]} $(spent "${ids[n]}")" >>"$D/spent"
		# This happens if the machine is busy; then nothing can be said.
		[ "$(leader "c$n-1")" = "${ids[n]}" ] ||
			die "${ids[n]} leads no longer"
	done
}

rest() {
	sleep 4
}

# The claims alternate one by one: then both leaders find the processors' caches
# as the nodes of the large cluster have left them.
claim_few() { # MNT...
	local i mnt
	for ((i = 0; i < N_CLAIMED; i++)); do
		for mnt; do
			claim_and_finish "$mnt" 1 >/dev/null
			sleep 0.03 # the others announce it
		done
	done
}

# Print the processor time and the bytes of a claim and its finish.
cost_of() { # N
	awk -v size="$1" -v claimed="$N_CLAIMED" '
		$1 == size { us[$2] += $6 - $3; cpu[$2] += $7 - $4
			bytes[$2] += $8 - $5; n[$2]++ }
		END { share = us["work"] / us["rest"]
			n["work"] *= claimed
			printf "%.0f %.0f\n",
				(cpu["work"] - share * cpu["rest"]) / n["work"],
				(bytes["work"] - share * bytes["rest"]) / n["work"] }' \
		"$D/spent"
}

beside_few() { # WHAT OURS THEIRS UNIT
	print_row "leader's $1, $N_FLEET nodes" "$2" "$3" "$4" \
		"$(quotient "$2" "$3")" "<=1.2" " times as much as with 5 nodes"
}

compare_leaders() {
	local n i cpu=() bytes=()
	spend rest rest
	for ((i = 0; i < 5; i++)); do spend work claim_few; done
	for n in "${SIZES[@]}"; do
		read -r "cpu[n]" "bytes[n]" < <(cost_of "$n")
	done
	beside_few "processor time" "${cpu[N_FLEET]}" "${cpu[5]}" us
	beside_few "bytes sent" "${bytes[N_FLEET]}" "${bytes[5]}" B
}

# Print the microseconds of processor time that each node ID has had.
# A voter of cluster N that does not lead submits jobs, and runs them. Sample what a
# job costs the leader, and the median of the nodes that do not vote, with all that
# they would have spent at rest.
jobs_turn() { # N TURN
	local k first ids=() mnt before us
	first=$(leader "c$1-1")
	for ((k = 1; k <= $1; k++)); do
		if [ "$(fact "c$1-1" "c$1-$k" role)" = standby ]; then
			ids+=("c$1-$k")
		elif [ "c$1-$k" != "$first" ]; then
			mnt=$(mnt "c$1-$k")
		fi
	done
	before=$(times_of "$first" "${ids[@]}")
	seq "$N_TRUE" | must ringfs map -m "$mnt" -Q "turn$2" -j 12 -- /bin/true
	us=$(paste <(echo "$before") <(times_of "$first" "${ids[@]}") |
		awk -v n="$N_TRUE" '{ printf "%.0f\n", ($2 - $1) / n }')
	sample "leader of $1" "$(head -n 1 <<<"$us")"
	((${#ids[@]} == 0)) || sample standby "$(tail -n +2 <<<"$us" | quantile 50)"
}

compare_jobs() {
	local i
	start_fleet 3
	must wait_for 60 voters c3-1 3
	for i in 1 2 3; do
		jobs_turn 3 $i
		jobs_turn "$N_FLEET" $i
	done
	limit "processor time for a job on a node that neither votes nor works" \
		"$(median standby)" us "<=20"
	versus "the leader's processor time for a job, $N_FLEET nodes" \
		"leader of $N_FLEET" "leader of 3" us "with 3 nodes" "<=1.5"
}

# Wait for N IN_CREATEs in DIR of all nodes of the fleet that run, while COMMAND...
# causes them. Sets LAST, in milliseconds.
last_create() { # N DIR COMMAND...
	local n=$1 dir=$2 f dirs=() begin first last heard
	shift 2
	for f in "$D/c$N_FLEET"-*.pid; do dirs+=("${f%.pid}/mnt/$dir"); done
	exec {CLOCK}< <(exec "$BENCH/takeover" "$n" "" - "${dirs[@]}" 3>&-)
	read -rt 10 first <&"$CLOCK" || die "the clock does not start"
	begin=${EPOCHREALTIME/./}
	"$@"
	read -r first last heard _ <&"$CLOCK" || die "the clock stopped"
	exec {CLOCK}<&-
	LAST=never
	((heard < n)) || LAST=$(((last - begin) / 1000))
}

spread() {
	local i all=()
	for ((i = 0; i < 10; i++)); do
		last_create "$N_FLEET" keys \
			touch "$(mnt "$(leader "c$N_FLEET-1")")/keys/seen-$i"
		all+=("$LAST")
	done
	limit "a claim is seen on all of $N_FLEET nodes" \
		"$(printf '%s\n' "${all[@]}" | sed 's/never/999999/' |
			quantile 50)" ms "<=100"
}

kill_all() { # ID...
	local id pids=()
	for id; do pids+=("$(pid_of "$id")"); done
	kill -KILL "${pids[@]}"
	for id; do kill_node "$id"; done 2>/dev/null
}

# The killed nodes do not vote. Each of their keys must be offered exactly once.
lose_many() {
	local k lost=() names
	for ((k = N_FLEET; ${#lost[@]} < N_KILLED; k--)); do
		[ "$(fact "c$N_FLEET-1" "c$N_FLEET-$k" role)" = standby ] || continue
		lost+=("c$N_FLEET-$k")
		claim_on "c$N_FLEET-$k" "lost-$k-" 4
	done
	last_create $((4 * N_KILLED)) recover kill_all "${lost[@]}"
	for k in "${lost[@]}"; do detach_now "$(mnt "$k")"; done
	names=$(find "$D/c$N_FLEET"-*/mnt/recover -name 'lost-*' -printf '%f\n')
	[ "$(wc -l <<<"$names") $(sort -u <<<"$names" | wc -l)" = \
		"$((4 * N_KILLED)) $((4 * N_KILLED))" ] ||
		die "not each key is offered once: $names"
	limit "$N_KILLED of $N_FLEET nodes killed, the last IN_CREATE" "$LAST" ms \
		"<=500"
}

fleet() {
	local n SIZES=(5 "$N_FLEET")
	FLEET_STATES=$(mktemp -d /dev/shm/ringfs-bench.XXXXXX) || exit
	for n in "${SIZES[@]}"; do start_fleet "$n"; done
	for n in "${SIZES[@]}"; do must wait_for 60 voters "c$n-1" 5; done
	compare_leaders
	spread
	compare_jobs
	lose_many
	must unmount_nodes
	rm -rf "${D:?}"/c*-* "$D/spent" "$FLEET_STATES"
}
