# SPDX-License-Identifier: MIT
# Work goes to idle workers, for cluster.bash: N_WORK keys of 20 ms each for
# nodes with 1, 8 and 2 workers; the last node joins when half of the work is
# done. The best possible time is the one in which all workers are always busy.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash
N_WORK=${N_WORK:-5000}
WORKERS=(1 8 2)

work_on() { # K
	spawn "$RINGFS_BIN" work -j "${WORKERS[$1 - 1]}" -m "$(mnt "w$1")" \
		-- "$BENCH/meter" job "$D/jobs" 20 2>>"$D/log/work"
	CREW+=($!)
}

# Looks rarely, because the nodes need the processors.
wait_until_done() { # N
	local end=$((SECONDS + 120))
	while (($(wc -l <"$D/jobs") < $1)); do
		((SECONDS < end)) || die "only $(wc -l <"$D/jobs") of $1 jobs are done"
		sleep 0.3
	done
}

# Use the real durations of the jobs: on a busy machine, 20 ms take longer.
judge_work() { # JOINED: when the last node's workers came
	awk -v joined="$1" -v all="${WORKERS[*]}" '
		{ work += $3 - $2
		  if (!begin || $2 < begin) begin = $2
		  if ($3 > end) end = $3 }
		END { split(all, n)
		  sum = n[1] + n[2] + n[3]
		  best = (work + n[3] * (joined - begin)) / sum
		  printf "%.2f %.2f %.1f\n", end - begin, best,
			work / NR * 1000 }' "$D/jobs"
}

work() {
	local first joined took best each
	CREW=()
	: >"$D/jobs"
	BIND=127.0.0.1:0 must start_node w1
	first=$(fact w1 w1 address)
	BIND=127.0.0.1:0 must start_node w2 --join "$first" --key-file "$(key_of w1)"
	must wait_for 20 voters w1 2
	seq -f 'k%05.0f' "$N_WORK" | ringfs submit -m "$(mnt w1)" -
	work_on 1
	work_on 2
	wait_until_done $((N_WORK / 2))
	BIND=127.0.0.1:0 must start_node w3 --join "$first" --key-file "$(key_of w1)"
	joined=$(cut -d' ' -f1 /proc/uptime)
	work_on 3
	wait_until_done "$N_WORK"
	read -r took best each < <(judge_work "$joined")
	row "$N_WORK jobs on three nodes" "$took" "$best" s "perfect balance" "<=1.1"
	echo "  $took s for $N_WORK keys of $each ms; best possible $best s"
	kill "${CREW[@]}"
	wait "${CREW[@]}"
	must unmount_nodes
	rm -rf "${D:?}"/w[123]
}

seconds_since() { # MICROSECONDS
	quotient $((${EPOCHREALTIME/./} - $1)) 1000000
}

# Like xargs, these workers start and exit within the measured time.
by_work_once() { # PREFIX
	local k pid pids=()
	sed "s/^/$1/" | ringfs submit -m "$(mnt "$LEADER")" - || return
	for k in 1 2 3; do
		spawn "$RINGFS_BIN" work --once -j 4 -m "$(mnt "${LEADER%?}$k")" \
			-- /bin/true 2>>"$D/log/work"
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || return; done
}

# What a job costs besides its command.
jobs_rate() {
	local i
	start_ring 3
	for i in 1 2 3; do
		run_all top "$N_TRUE" by_work_once "r$i-"
		must sync "$(mnt "$LEADER")"
		must grep -qx 0 "$(mnt "$LEADER")/status/keys"
		heralds_rest
		run_all xargs "$N_TRUE" xargs -n 1 -P 12 /bin/true
	done
	UNLIKE="xargs runs on one machine, and stores nothing" \
		true_versus_xargs "from the top level" top "<=1.4"
	stop_ring
}

# ---- Recovery by the example script ----

N_RECOVERED=${N_RECOVERED:-200}
SCRIPT=man/examples/recover.sh
STAMP='echo "${EPOCHREALTIME/./}" >"$0"'

start_script() { # SCRIPT DIR COMMAND...
	spawn setsid sh "$@" 2>>"$D/log/script"
	SCRIPTS+=("-$!")
}

stop_scripts() {
	kill -- "${SCRIPTS[@]}"
	wait "${SCRIPTS[@]#-}"
	SCRIPTS=()
}

plain_keys() { # DIR N
	mkdir -p "$1"
	(cd "$1" && seq "$2" | xargs touch && seq "$2" | xargs setfattr -n user.ring.path -v 1-1/k)
}

until_stamp() { # NAME COMMAND...: samples the milliseconds until a handler runs
	local begin=${EPOCHREALTIME/./} started
	"${@:2}"
	read -rt 20 started <&"$STAMPS" || die "$1: the handler does not run"
	sample "$1" "$(quotient $((started - begin)) 1000)"
}

kill_for_script() { # ROUND
	local k id
	must wait_for 30 settled
	k=$(victim other)
	for id in $(others 3 "n$k"); do
		start_script $SCRIPT "$(mnt "$id")" bash -c "$STAMP" "$D/stamps"
	done
	start_script "$D/plain.sh" "$D/plain" bash -c "$STAMP" "$D/stamps"
	claim_on "n$k" "s$1-" 1
	plain_keys "$D/plain" 1
	sleep 0.3
	until_stamp ring lose_kill "n$k"
	sleep 0.2
	until_stamp plain mv "$D/plain/1" "$D/plain/recover/"
	sleep 0.2
	stop_scripts
	must regain_kill "$k"
}

script_rate() { # NAME SCRIPT DIR
	local begin=${EPOCHREALTIME/./} end=$((SECONDS + 60)) keys=("$3"/recover/*)
	[ -e "${keys[0]}" ] || die "$1: no key is offered"
	start_script "$2" "$3" true
	while [ -e "${keys[-1]}" ]; do
		((SECONDS < end)) || die "$1: keys are left after a minute"
		sleep 0.02
	done
	sample "$1" "$(quotient ${#keys[@]} "$(seconds_since "$begin")")"
	stop_scripts
}

# A plain directory has no .attempts/, so there the script finishes a key with rm.
plain_script() {
	sed 's|RINGFS_NOTE="[^"]*"|RINGFS_NOTE="$root/recover/$key"|' $SCRIPT
}

open_stamps() {
	[ -p "$D/stamps" ] || mkfifo "$D/stamps"
	exec {STAMPS}<>"$D/stamps"
}

# It runs on hosts.
script() {
	local i id SCRIPTS=() STAMPS
	plain_script >"$D/plain.sh"
	! cmp -s $SCRIPT "$D/plain.sh" || die "plain_script does not fit $SCRIPT"
	mkdir -p "$D/plain/recover"
	open_stamps
	for i in 1 2 3 4 5; do kill_for_script $i; done
	versus "from kill -9 to the handler of recover.sh" ring plain ms \
		"mv into a plain directory"
	must wait_for 30 settled
	id=n$(victim other)
	for i in 1 2 3; do
		batch_on offer "$id" "b$i-" "$N_RECOVERED"
		plain_keys "$D/plain/recover" "$N_RECOVERED"
		script_rate "ring rate" $SCRIPT "$(mnt "$id")"
		script_rate "plain rate" "$D/plain.sh" "$D/plain"
	done
	versus "keys that one recover.sh handles" "ring rate" "plain rate" /s \
		"the same script on a plain directory"
}
