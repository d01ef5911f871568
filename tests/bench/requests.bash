# SPDX-License-Identifier: MIT
# Requests, for cluster.bash: n1 asks and n2 answers, through two mounts. They
# are compared with TCP, with a new connection each and with a permanent one;
# with a process for each request; and with libsodium alone. Claims beside a
# stream are measured in alternation with claims without one.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash

N_ASKED=${N_ASKED:-2000}
MIB_STREAMED=${MIB_STREAMED:-1024}
PAIRS=${PAIRS:-5}

start_answering() {
	local how
	must wait_for 10 touch "$(mnt n2)/keys/asked"
	must wait_for 10 test -e "$(mnt n1)/keys/asked"
	spawn "$BENCH/talk" serve "$(mnt n2)/serve/echo"
	ANSWERING=($!)
	for how in cat fork; do
		spawn "$BENCH/talk" listen $how >"$D/port.$how"
		ANSWERING+=($!)
		must wait_for 5 test -s "$D/port.$how"
	done
	for how in "cat -- cat" "count -- wc -c"; do
		# shellcheck disable=SC2086 # words
		spawn "$RINGFS_BIN" serve -m "$(mnt n2)" $how 2>>"$D/log/serve"
		ANSWERING+=($!)
	done
	for how in echo cat count; do must wait_for 10 is_answered $how; done
}

is_answered() { # CMD
	cat "$(mnt n1)/call/$1/asked"
}

stop_answering() {
	local pid
	for pid in "${ANSWERING[@]}"; do
		kill "$pid" 2>/dev/null
		wait "$pid" 2>/dev/null
	done
	ANSWERING=()
}

# Compare ringfs with the bare equivalent, in alternation, by their medians.
# FIELD is one of those that `talk` prints.
compare_answers() { # WHAT CMD FIELD N CALLERS OTHER GOAL TALK-ARG...
	local i unit=us ours=() bare=() fields
	(($3 != 2)) || unit=/s
	for ((i = 0; i < PAIRS; i++)); do
		read -ra fields < <("$BENCH/talk" ask \
			"$(mnt n1)/call/$2/asked" "$4" "$5")
		ours+=("${fields[$3]}")
		read -ra fields < <("$BENCH/talk" "${@:8}")
		bare+=("${fields[$3]}")
	done
	UNLIKE="plain TCP, without encryption or routing" \
		row "$1" "$(printf '%s\n' "${ours[@]}" | quantile 50)" \
		"$(printf '%s\n' "${bare[@]}" | quantile 50)" "$unit" "$6" "$7"
}

stream() { # MIB CMD
	head -c "$1M" /dev/zero | "$RINGFS_BIN" call -m "$(mnt n1)" "$2" asked
}

long_stream() {
	local begin rate alone
	begin=$(date +%s%N)
	[ "$(stream "$MIB_STREAMED" count)" = $((MIB_STREAMED << 20)) ] ||
		die "a stream has lost something"
	rate=$(awk -v mib="$MIB_STREAMED" -v ms="$(ms_since "$begin")" \
		'BEGIN { printf "%.0f", mib / ms * 1000 }')
	alone=$("$BENCH/talk" seal "$MIB_STREAMED")
	row "a stream of $MIB_STREAMED MiB" "$rate" "$alone" MiB/s \
		"encryption alone" ">=0.5"
}

# Measure the 99th percentile of claims beside a full stream in both directions,
# and without one: each pair gives a ratio.
claims_beside() { # ID WHERE
	local i with without pid ratios=()
	for ((i = 0; i < PAIRS; i++)); do
		read -r _ without < <("$BENCH/meter" claims "$(mnt "$1")" 1000)
		# shellcheck disable=SC2016 # the inner shell's
		spawn sh -c 'exec "$0" call -m "$1" cat asked \
			</dev/zero >/dev/null' "$RINGFS_BIN" "$(mnt n1)"
		pid=$!
		sleep 0.2
		read -r _ with < <("$BENCH/meter" claims "$(mnt "$1")" 1000)
		kill "$pid"
		wait "$pid" 2>/dev/null
		ratios+=("$(quotient "$with" "$without")")
	done
	limit "slowdown of claims by a stream, $2, p99" \
		"$(printf '%s\n' "${ratios[@]}" | quantile 50)" times "<=2"
	echo "  the last pair: $with us, without $without"
}

requests() {
	start_answering
	compare_answers "an answer from another node" echo 0 "$N_ASKED" 1 \
		"a TCP connection" ">=0.2" \
		ask "$(<"$D/port.cat")" "$N_ASKED" 1
	echo "  over a TCP connection that is kept:" \
		"$("$BENCH/talk" kept "$(<"$D/port.cat")" "$N_ASKED" |
			cut -d ' ' -f 1) us"
	compare_answers "an answer by a new process" cat 0 200 1 \
		"TCP and fork" ">=0.67" \
		ask "$(<"$D/port.fork")" 200 1
	compare_answers "answers to 64 callers" echo 2 100 64 \
		"TCP connections" ">=0.2" \
		ask "$(<"$D/port.cat")" 100 64
	long_stream
	claims_beside "$LEADER" leader
	claims_beside "$FOLLOWER" follower
	stop_answering
}
