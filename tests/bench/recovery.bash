# SPDX-License-Identifier: MIT
# Recovery by the example script, and large changes as a follower sees them, for
# cluster.bash.
# shellcheck shell=bash disable=SC2154,SC2016 # set by cluster.bash; the inner shells'
N_RECOVERED=${N_RECOVERED:-500}
N_CHANGED=${N_CHANGED:-300000}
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
	(cd "$1" && seq "$2" | xargs touch && seq "$2" | xargs setfattr -n user.ring.token -v 1)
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
	until_stamp ring lose_kill "$k"
	sleep 0.2
	until_stamp plain mv "$D/plain/1" "$D/plain/recover/"
	sleep 0.2
	stop_scripts
	must regain_kill "$k"
}

# Two seconds are the shortest lease that etcd grants with its defaults.
kill_for_etcd() { # ROUND
	local holder lock=(etcdctl --endpoints "$ETCD_FOLLOWER" lock --ttl 2 -- "lock$1")
	spawn "${lock[@]}" >"$D/lock$1"
	holder=$!
	must wait_for 10 test -s "$D/lock$1"
	spawn "${lock[@]}" bash -c "$STAMP" "$D/stamps"
	sleep 0.3
	until_stamp etcd kill -KILL "$holder"
	wait "$holder" $! 2>/dev/null
}

script_rate() { # NAME SCRIPT DIR
	local begin=${EPOCHREALTIME/./} keys=("$3"/recover/*)
	start_script "$2" "$3" true
	while [ -e "${keys[-1]}" ]; do sleep 0.05; done
	sample "$1" "$(quotient ${#keys[@]} "$(seconds_since "$begin")")"
	stop_scripts
}

# It runs on hosts. A plain directory has no ctl, so there the script uses rm.
script() {
	local i id SCRIPTS=() STAMPS
	sed 's/^finish() .*/finish() { rm "$file"; }/' $SCRIPT >"$D/plain.sh"
	mkdir -p "$D/plain/recover"
	mkfifo "$D/stamps"
	exec {STAMPS}<>"$D/stamps"
	must start_etcd
	for i in 1 2 3 4 5; do
		kill_for_script $i
		kill_for_etcd $i
	done
	stop_etcd
	UNLIKE="etcd has to wait for a lease of 2 s, as ringfs does if a whole machine is lost" \
		versus "from kill -9 to the handler of recover.sh" ring etcd ms "etcdctl lock"
	versus "the same, and from mv into a plain directory" ring plain ms "the same script"
	must wait_for 30 settled
	id=n$(victim other)
	for i in 1 2 3; do
		seq -f "b$i-%.0f" $((3 * N_RECOVERED)) | must ringfs submit -m "$(mnt "$id")" -
		plain_keys "$D/plain/recover" "$N_RECOVERED"
		script_rate "ring rate" $SCRIPT "$(mnt "$id")"
		ringfs list -m "$(mnt "$id")" | ringfs finish -m "$(mnt "$id")" --force -
		script_rate "plain rate" "$D/plain.sh" "$D/plain"
	done
	versus "keys that one recover.sh handles" "ring rate" "plain rate" /s \
		"the same script on a plain directory"
}

longest_ms() { # COMMAND...: runs it until $D/over exists
	local begin
	until [ -e "$D/over" ]; do
		begin=${EPOCHREALTIME/./}
		"$@" || echo 999999
		echo $(((${EPOCHREALTIME/./} - begin) / 1000))
		sleep 0.02
	done | quantile 100
}

sync_during() { # WHAT SUBCOMMAND ARG...
	local pids=()
	rm -f "$D/over"
	longest_ms sync "$(mnt "$FOLLOWER")" >"$D/sync" &
	pids+=($!)
	longest_ms dd if=/dev/zero of="$D/flushed" count=1 conv=notrunc,fdatasync status=none \
		>"$D/flush" &
	pids+=($!)
	must ringfs "$2" -m "$(mnt "$LEADER")" "${@:3}"
	sleep 1
	touch "$D/over"
	wait "${pids[@]}"
	print_row "longest sync on a follower during $1 of $N_CHANGED keys" "$(<"$D/sync")" \
		"$(<"$D/flush")" ms "" "<=$(($(<"$D/flush") + 100))" \
		" ms, which is 100 ms beyond a bare flush"
}

follower() {
	start_ring 3
	seq "$N_CHANGED" | must submit_to q -
	sleep 2
	sync_during "cancel --all" cancel -Q q --all
	sync_during retry retry -Q q
	sync_during "queue --remove" queue --remove --force q
	stop_ring
}
