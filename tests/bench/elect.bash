# SPDX-License-Identifier: MIT
# Elections, for cluster.bash: compares `flock leaders/N CMD` with `etcdctl lock
# N CMD`, both used as in a script, including the start of the client.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

by_ring() { # first|second NAME COMMAND...
	local id=$FOLLOWER
	[ "$1" = first ] || id=$LEADER
	spawn flock "$D/$id/mnt/leaders/$2" "${@:3}"
}

by_etcd() { # first|second NAME COMMAND...
	local member=$ETCD_FOLLOWER
	[ "$1" = first ] || member=$ETCD_LEADER
	ETCDCTL_API=3 spawn etcdctl --endpoints "$member" lock --ttl 10 \
		-- "$2" "${@:3}" >/dev/null
}

ms_since() { # NANOSECONDS [UNTIL]: until now by default
	awk -v a="$1" -v b="${2:-$(date +%s%N)}" \
		'BEGIN { printf "%.1f", (b - a) / 1e6 }'
}

# Get a free lock, run `true`, and release the lock. For comparison, a lock on a
# local file takes as long as the two processes do.
free_one() { # ring|etcd|file N
	local client=(flock "$D/file")
	case $1 in
	ring) client=(flock "$(mnt "$FOLLOWER")/leaders/free") ;;
	etcd) client=(etcdctl --endpoints "$ETCD_FOLLOWER" lock --ttl 10 -- free) ;;
	esac
	ETCDCTL_API=3 "$BENCH/meter" run "$2" "${client[@]}" true
}

# Measure from the end of one command to the start of the next one on another
# node, or from kill -9 of the first command and its client.
hand_over() { # HOW N [kill]
	local i first second
	for ((i = 0; i < $2; i++)); do
		rm -f "$D"/{held,end,next,go}
		mkfifo "$D/go"
		# shellcheck disable=SC2016 # the inner shell's
		"by_$1" first "over$i" sh -c 'echo $$ >"$0/pid"; mv "$0/pid" "$0/held"
			read -r _ <"$0/go"; date +%s%N >"$0/end"' "$D"
		first=$!
		must wait_for 20 test -e "$D/held"
		# shellcheck disable=SC2016
		"by_$1" second "over$i" sh -c 'date +%s%N >"$0/next"' "$D"
		second=$!
		sleep 0.3 # until it waits
		if [ -n "${3-}" ]; then
			date +%s%N >"$D/end"
			kill -KILL "$first" "$(<"$D/held")"
		else
			echo >"$D/go"
		fi
		wait "$second"
		wait "$first"
		ms_since "$(<"$D/end")" "$(<"$D/next")"
		echo
	done 2>/dev/null | quantile 50
}

# N processes on two nodes wait for one lock: measure until the last one has had
# it.
crowd() { # HOW N
	local i begin pids=()
	begin=$(date +%s%N)
	for ((i = 0; i < $2; i++)); do
		"by_$1" "$( ((i % 2)) && echo first || echo second)" crowd true
		pids+=($!)
	done
	wait "${pids[@]}"
	ms_since "$begin"
}

# ---- Scale: 1000 waiters for one election, 1000 elections ----

N_ELECT=${N_ELECT:-1000}

waiting_for() { # NAME N
	(($(grep -c '^waiting' "$(mnt "$FOLLOWER")/leaders/$1") >= $2))
}

led() { # FILE N: returns whether N locks were obtained
	(($(wc -l <"$1") >= $2))
}

# Print the processor time of all three idle daemons, in percent of one
# processor.
busy_percent() { # SECONDS
	local pids=() k before after
	for k in 1 2 3; do pids+=("$(pid_of n$k)"); done
	before=$(ticks "${pids[@]}")
	sleep "$1"
	after=$(ticks "${pids[@]}")
	awk -v n=$((after - before)) -v s="$1" -v hz="$(getconf CLK_TCK)" \
		'BEGIN { printf "%.1f", 100 * n / hz / s }'
}

ticks() { # PID...
	local pid sum=0 stat
	for pid; do
		read -r stat <"/proc/$pid/stat"
		read -ra stat <<<"${stat##*) }"
		sum=$((sum + stat[11] + stat[12]))
	done
	echo $sum
}

# All others wait for a leader, on all nodes. It dies; each next one releases
# the lock at once.
many_waiters() {
	local k first sleeper begin each=$((N_ELECT / 3)) pids=()
	spawn flock "$(mnt n1)/leaders/many" sleep 1000
	first=$!
	must wait_for 10 grep -q '^leader n1' "$(mnt n1)/leaders/many"
	for k in 1 2 3; do
		spawn "$BENCH/stand" one "$(mnt n$k)/leaders/many" $each >"$D/had$k"
		pids+=($!)
	done
	must wait_for 60 waiting_for many $((3 * each))
	limit "processor time while $N_ELECT wait for a lock" \
		"$(busy_percent 5)" % "<=5"
	sleeper=$(ps -o pid= --ppid "$first")
	begin=${EPOCHREALTIME/./}
	kill -KILL "$first" $sleeper
	wait "${pids[@]}"
	sort -n "$D"/had? >"$D/had"
	limit "the holder is killed: the next of $N_ELECT has it" \
		"$(ms_since "${begin}000" "$(head -n 1 "$D/had")000")" ms "<=100"
	limit "and then from one to the next" "$(awk -v n="$N_ELECT" 'NR == 1 { a = $1 }
		END { printf "%.2f", ($1 - a) / 1000 / n }' "$D/had")" ms "<=10"
	wait "$first"
} 2>/dev/null

# One process leads all elections, and another one, on another node, waits for
# all of them.
many_elections() {
	local first second begin rate half most
	spawn "$BENCH/stand" each "$(mnt "$LEADER")/leaders/e" "$N_ELECT" >"$D/had"
	first=$!
	must wait_for 60 led "$D/had" "$N_ELECT"
	spawn "$BENCH/stand" each "$(mnt "$FOLLOWER")/leaders/e" "$N_ELECT" \
		>"$D/next"
	second=$!
	must wait_for 60 waiting_for "e$((N_ELECT - 1))" 1
	sleep 1
	limit "processor time with $N_ELECT locks held" "$(busy_percent 5)" % "<=5"
	begin=${EPOCHREALTIME/./}
	kill -KILL "$first"
	must wait_for 60 led "$D/next" "$N_ELECT"
	limit "the holder of $N_ELECT locks is killed: one moves" \
		"$(ms_since "${begin}000" "$(sort -n "$D/next" | head -n 1)000")" \
		ms "<=100"
	limit "and all have moved" \
		"$(ms_since "${begin}000" "$(sort -n "$D/next" | tail -n 1)000")" \
		ms "<=2000"
	read -r rate half most < <("$BENCH/stand" look \
		"$(mnt "$FOLLOWER")/leaders/e0" 64 2)
	limit "stat of a lock by 64 callers, p99" "$most" us "<=10000"
	echo "  median $half us, $rate per second"
	kill -KILL "$second"
	wait "$first" "$second"
} 2>/dev/null

compare_with_etcd() { # WHAT UNIT GOAL FUNCTION ARG...
	local ours theirs=0
	ours=$("$4" ring "${@:5}")
	((${#ETCD[@]} == 0)) || theirs=$("$4" etcd "${@:5}")
	UNLIKE="both include the client's process, and etcdctl is larger than flock" \
		row "$1" "$ours" "$theirs" "$2" etcdctl "$3"
}

free_lock() {
	compare_with_etcd "run a command under a free lock" ms ">=8" free_one 40
	echo "  under a lock on a local file: $(free_one file 40) ms"
}

elect() {
	compare_with_etcd "hand a lock to another node" ms ">=1.6" hand_over 10
	compare_with_etcd "100 commands, one after the other" ms ">=2" crowd 100
	limit "the holder is killed: the next has the lock" \
		"$(hand_over ring 10 kill)" ms "<=100"
}

# Each idle `ringfs wait` only asks every 5 s whether its daemon still answers.
many_waits() {
	local k pids=()
	must ringfs submit -m "$(mnt n1)" -Q waits k
	for ((k = 0; k < N_ELECT; k++)); do
		spawn "$RINGFS_BIN" wait -m "$(mnt n1)" -Q waits k 2>/dev/null
		pids+=($!)
	done
	sleep 5
	limit "processor time while $N_ELECT wait for a job" "$(busy_percent 5)" % "<=5"
	must ringfs work -m "$(mnt n1)" -Q waits --once -- true
	for k in "${pids[@]}"; do must wait "$k"; done
}

waiters() {
	many_waits
	many_waiters
	many_elections
}
