#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/jobs.bash SEED SECONDS
# Runs real commands with work, once, lead and serve on three nodes, while one node
# at a time is broken. A command is a shell that dies at SIGTERM, with a child that
# does not (tools/job.c). Then checks that
#
#   - no two commands ran for the same key or election at the same time,
#   - none was stopped on a node that was healthy,
#   - each key was done, by the verb that it was meant for, and no caller hung;
#   - in a queue with a poison job and a hog, whose commands all fail on n3, only
#     these two are parked, and n3 is barred, and works again when it is mended.
#     Once a node is flapping, n3 may park other jobs, which must succeed when retried;
#   - n3 is barred for shards, too, and each of them runs, and never twice at once.
#
# The hog does the worst that a lack of memory can: it kills its worker, and so the
# other commands of that. hog.bats has one that really eats memory.
#
# A round is a fault of one node, half of the time the leader of the log:
#	kill, stop, cut, restart   of its daemon; these may cost its commands
#	verbs                      kill -9 for its verbs, or their groups; so may this
#	upgrade, none              these must cost nothing
# Meanwhile, and at no cost either, its verbs may be stopped, their stderr may be
# full, or all links may have a round trip of 40 ms and lose 2 %.
#
# The same seed gives the same rounds, but not the same run. ONLY=FAULT leaves out
# the other faults. BUSY=N runs N busy loops meanwhile. On failure all records and
# logs are kept.
# shellcheck disable=SC2034,SC2154 # they belong to the loaded files
set -u
HERE=$(realpath "$(dirname "$0")/..")
SEED=${1:?seed} LASTS=${2:?seconds}
D=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-jobs-XXXXXX")
BATS_TEST_TMPDIR=$D
VERBS=(work once lead serve)
FAULTS=(kill stop cut restart verbs upgrade kill stop cut none)
HANDICAPS=(nothing stopped full slow)
N_SHARDS=9
LOOPS=() READERS=() PRODUCER='' failed=0

# Stand-ins for what bats provides to its tests.
bats_require_minimum_version() { :; }
skip() {
	echo "jobs.bash: $*" >&2
	exit 1
}

source "$HERE/helper.bash"
source "$HERE/hosts.bash"
source "$HERE/cluster.bash"
cd "$D" || exit
MEMBER_ARGS=(--max-attempts 1000)

broken() { # REASON...: the run continues, but has failed
	printf 'FAIL: %s\n' "$*" >&2
	failed=1
}

now_ms() {
	local up
	read -r up _ </proc/uptime
	echo "${up/./}0"
}

# ---- The load ----

# Run a verb of node K in a process group of its own, whose id is in VERB.K.
run_verb() { # VERB K MS ARG...
	local verb=$1 k=$2 ms=$3
	spawn setsid "$RINGFS_BIN" "$verb" -m "$(mnt "n$k")" "${@:4}" -- \
		sh -c '"$@"; exit $?' sh "$TOOLS/job" "$D/runs" "$verb" "n$k" "$ms" </dev/null 2>"stderr.$k"
	echo $! >"$verb.$k"
	wait $!
	local status=$?
	: >"$verb.$k"
	return $status
}

# Start a verb again and again, as a service manager or cron would.
keep_running() { # VERB K
	local n=1
	until [ -e enough ]; do
		case $1 in
		work) run_verb work "$2" 3000 -j 3 --keep ;;
		lead) run_verb lead "$2" 6000 --ttl 4 service ;;
		serve) run_verb serve "$2" 100 -j 2 ask ;;
		once) run_verb once "$2" 3000 "once-$n" && echo "once-$((n++)) once" >>owed ;;
		esac
		sleep 0.1
	done
}

# Submit keys and send requests through each node in turn. A daemon that is
# stopped holds up its caller for a round, which is far below the limit here.
produce() {
	local n=0 dir
	until [ -e enough ]; do
		((++n))
		dir=$(mnt "n$((n % 3 + 1))")
		! ringfs submit -m "$dir" "key-$n" || echo "key-$n work" >>owed
		ringfs submit -m "$dir" -Q mixed "job-$n"
		RINGFS_TEST=$D timeout -s KILL 60 "$RINGFS_BIN" call -m "$dir" ask "request-$n" </dev/null
		(($? != 137)) || echo "the caller of request-$n hung" >>hung
		sleep 0.2
	done
}

# The commands of the queues, with the file that has their worker's pid as $0.
# shellcheck disable=SC2016 # their own variables
declare -A COMMANDS=(
	[mixed]='[ "$1" != poison ] && [ ! -e "broken.$RINGFS_NODE" ] && sleep 0.1 || exit
		[ "$1" != hog ] || { sleep 0.3; kill -KILL "$(cat "$0")" && echo >>hogged; exit 1; }
		echo "$RINGFS_NODE" >>succeeded'
	[shards]='[ ! -e "broken.$RINGFS_NODE" ] && exec 9>"lock.$1" || exit
		flock -n 9 || echo "$1" >>overlaps
		exec sleep 100000'
)

# The workers of the queues meet the faults of their daemons, and no signals.
keep_working() { # QUEUE K JOBS
	until [ -e enough ]; do
		spawn "$RINGFS_BIN" work -m "$(mnt "n$2")" -Q "$1" -j "$3" -- \
			sh -c "${COMMANDS[$1]}" "$1.$2" </dev/null 2>>"log/$1$2"
		echo $! >"$1.$2"
		wait $!
		sleep 0.1
	done
}

is_barred() { # QUEUE
	[ "$(jq -r '.barred[]?.name' "$(mnt n1)/queues/$1/status/json")" = n3 ]
}

# A restart of n3 ends its bar, and the next one may take long for shards.
watch_shards() {
	until [ -e enough ]; do
		is_barred shards && touch shards.barred && return
		sleep 0.5
	done
}

# Each death of its node is a failure of a shard, so shards get more attempts.
start_queues() {
	local k
	touch broken.n3 succeeded hogged overlaps
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT ringfs queue -m "$(mnt n1)" mixed attempts=5 backoff=100ms
	insist ringfs queue -m "$(mnt n1)" shards spread=even attempts=20
	insist ringfs submit -m "$(mnt n1)" -Q mixed poison hog
	# shellcheck disable=SC2046 # one word for each
	insist ringfs submit -m "$(mnt n1)" -Q shards $(seq -f shard-%g $N_SHARDS)
	for k in 1 2 3; do
		keep_working mixed $k 2 2>/dev/null &
		LOOPS+=($!)
		keep_working shards $k $N_SHARDS 2>/dev/null &
		LOOPS+=($!)
	done
	watch_shards 2>/dev/null &
	LOOPS+=($!)
}

start_load() {
	local k verb
	mkdir runs
	touch owed hung faults
	for k in 1 2 3; do
		mkfifo "stderr.$k"
		spawn cat "stderr.$k" 4<>"stderr.$k" >"log/verbs$k"
		READERS[k]=$!
		for verb in "${VERBS[@]}"; do
			keep_running "$verb" $k 2>/dev/null &
			LOOPS+=($!)
		done
	done
	for ((k = 0; k < ${BUSY:-0}; k++)); do
		until [ -e enough ]; do :; done &
		LOOPS+=($!)
	done
	produce 2>log/producer &
	PRODUCER=$!
}

signal_verbs() { # SIGNAL K [-]: with the dash, to their process groups
	local verb pid
	for verb in "${VERBS[@]}"; do
		read -r pid <"$verb.$2" && kill "-$1" -- "${3-}$pid" 2>/dev/null
	done
	true
}

# ---- Rounds ----

# A node counts as flapping for a minute after a series of crashes.
is_whole() {
	ACCEPTED=member_flapping is_healed n1 n2 n3 && voters n1 3
}

is_missed() { # K: the next node reports that it is down
	wait_for 30 has_condition "n$(($1 % 3 + 1))" member_down
}

handicap() { # NAME K on|off
	case $1-$3 in
	stopped-on) signal_verbs STOP "$2" - ;;
	stopped-off) signal_verbs CONT "$2" - ;;
	full-on)
		kill -STOP "${READERS[$2]}"
		yes '' | dd of="stderr.$2" oflag=nonblock bs=1 status=none 2>/dev/null
		;;
	full-off) kill -CONT "${READERS[$2]}" ;;
	slow-on) wire delay 20000 0 && wire loss 20 ;;
	slow-off) wire delay 0 0 && wire loss 0 ;;
	esac
}

inflict() { # FAULT K
	local id=n$2 pause=$((1 + RANDOM % 4)).$((RANDOM % 10))
	local again=("${MEMBER_ARGS[@]}")
	case $1 in
	kill) crash_node "$id" && sleep "$pause" && is_missed "$2" && back "$2" "${again[@]}" ;;
	restart) stop_node "$id" && back "$2" "${again[@]}" ;;
	stop) kill -STOP "$(pid_of "$id")" && sleep "$pause" && kill -CONT "$(pid_of "$id")" ;;
	cut) wire cut "$2" 0 && wire cut 0 "$2" && sleep "$pause" && heal ;;
	verbs) signal_verbs KILL "$2" "$GROUP" && sleep 1 ;;
	upgrade) # It may be refused, but must not cost a command.
		ringfs upgrade -m "$(mnt "$id")" >>log/upgrades 2>&1
		sleep 1
		;;
	none) sleep "$pause" ;;
	esac
}

parked_jobs() { find "$(mnt n1)/queues/mixed/parked" -name 'job-*' -printf '%f\n'; }

# A last attempt does not wait for a flapping node; see ringfs-queue(5).
check_parked() {
	local parked
	parked=$(parked_jobs)
	! has_condition n1 member_flapping >/dev/null || touch flapped
	[ -e flapped ] || [ -z "$parked" ] || broken "parked beside healthy nodes: $parked"
}

round() {
	local fault=${ONLY:-${FAULTS[RANDOM % ${#FAULTS[@]}]}} k=$((RANDOM % 3 + 1))
	local with=${HANDICAPS[RANDOM % ${#HANDICAPS[@]}]} begin name
	GROUP=
	((RANDOM % 2)) || GROUP=-
	if ((RANDOM % 2)); then
		name=$(leader n1) && k=${name#n}
	fi
	begin=$(now_ms)
	echo "# $begin: $fault n$k, with $with"
	handicap "$with" "$k" on
	inflict "$fault" "$k" || broken "$fault n$k"
	wait_for 30 is_whole || broken "the cluster does not recover"
	handicap "$with" "$k" off
	check_parked
	# A command that ignores SIGTERM has 5 s from the time of the fault.
	[[ $fault == @(upgrade|none) ]] ||
		echo "n$k $begin $(($(now_ms) > begin + 5500 ? $(now_ms) : begin + 5500))" >>faults
	sleep 0.5
}

# ---- The end ----

is_all_done() {
	local dir
	dir=$(mnt n1)
	[ -z "$(find "$dir/keys" -name 'key-*')" ]
}

# The producer goes on meanwhile. Probes are up to 30 s apart; those of shards are
# too far apart to wait for.
mend_queue() {
	wait_for 30 is_barred mixed || broken "n3 is not barred"
	wait_for 60 test -e shards.barred || broken "n3 is not barred for shards"
	rm broken.n3
	wait_for 60 grep -qx n3 succeeded || broken "n3 does not work again"
	[ ! -e flapped ] || [ -z "$(parked_jobs)" ] ||
		parked_jobs | ringfs retry -m "$(mnt n1)" -Q mixed - >/dev/null
}

has_only_bad() { # DIR
	[ "$(ls "$(mnt n1)/queues/mixed/$1")" = $'hog\npoison' ]
}

all_shards_run() {
	(($(<"$(mnt n1)/queues/shards/status/running") == N_SHARDS))
}

stop_queues() {
	local k
	{ wait_for 30 has_only_bad keys && wait_for 30 has_only_bad parked; } ||
		broken "of the queue, these are left: $(ls "$(mnt n1)/queues/mixed/keys")"
	[ -s hogged ] || broken "the hog has killed no worker"
	wait_for 30 all_shards_run || broken "not all shards run: $(ringfs list -l -m "$(mnt n1)" -Q shards)"
	[ ! -s overlaps ] || broken "two at once: $(<overlaps)"
	for k in 1 2 3; do kill "$(<"mixed.$k")" "$(<"shards.$k")"; done
}

# A once that waits for a key that nobody else runs any more runs it itself.
stop_load() {
	local k
	touch enough
	wait "$PRODUCER"
	PRODUCER=
	for k in 1 2 3; do
		read -r _ <"work.$k" && continue
		run_verb work $k 3000 -j 3 --keep &
		LOOPS+=($!)
	done
	wait_for 120 is_all_done || broken "keys are left: $(ls "$(mnt n1)/keys")"
	stop_queues
	ENDED=$(now_ms)
	for k in 1 2 3; do signal_verbs TERM $k; done
	for k in "${LOOPS[@]}"; do
		wait_for 30 gone "$k" || broken "a verb does not end"
	done
	LOOPS=()
	kill "${READERS[@]}"
}

check() {
	find runs -type f -exec cat {} + | sort -k 1,1 -k 4,4n >records
	awk -v ended="$ENDED" '
	function is_excused(node, ms, i) {
		for (i = 1; i <= n_faults; i++)
			if (where[i] == node && ms + 1000 >= from[i] && ms <= to[i])
				return 1
		return ms + 1000 >= ended
	}
	function wrong(why) {
		print "FAIL: " why
		bad = 1
	}
	FILENAME == "faults" { where[++n_faults] = $1; from[n_faults] = $2; to[n_faults] = $3; next }
	FILENAME == "owed" { owed[$1] = $2; next }
	{ runs[$2]++ }
	$6 == "done" { done[$1 " " $2] = 1 }
	$2 == "serve" { next } # its caller may be on the node that is broken
	$1 == name && $4 < last { wrong("two at once: " before " and " $0) }
	$1 != name || $5 > last { name = $1; last = $5; before = $0 }
	$1 ~ /^once-/ && $2 != "once" { wrong("the wrong verb: " $0) }
	$6 != "done" {
		stopped++
		if (!is_excused($3, $5))
			wrong("stopped on a healthy node: " $0)
	}
	END {
		for (key in owed)
			if (!((key " " owed[key]) in done))
				wrong(key " was skipped")
		printf "# commands: work %d, once %d, lead %d, serve %d; stopped: %d\n",
			runs["work"], runs["once"], runs["lead"], runs["serve"], stopped
		if (runs["work"] < 10 || !runs["once"] || !runs["lead"] || !runs["serve"])
			wrong("a verb has had next to nothing to do")
		exit bad
	}' faults owed records || failed=1
	[ ! -s hung ] || broken "$(<hung)"
}

clean_up() {
	trap - EXIT
	touch enough
	kill "${LOOPS[@]}" "$PRODUCER" 2>/dev/null
	unmount_nodes || failed=1
	hosts_gone
	nothing_left || failed=1
	logs_are_clean || failed=1
	cd /
	if ((failed)); then echo "# kept: $D"; else rm -rf "$D"; fi
	exit $failed
}

trap 'failed=1; clean_up' EXIT
trap exit INT TERM HUP
mkdir log
cluster 3 || exit
start_queues
start_load
sleep 2
RANDOM=$SEED
for ((SECONDS = 0; SECONDS < LASTS; )); do round; done
mend_queue
stop_load
check
clean_up
