# SPDX-License-Identifier: MIT
# Whether an operation on N_STALL keys holds up other callers, for run.bash. Each has
# two figures: the longest that a claim of another process takes meanwhile, and the
# longest turn of the daemon's loop in processor time, which is valid on a busy
# machine, too.
# shellcheck shell=bash disable=SC2154 # set by run.bash
N_STALL=${N_STALL:-1000000}

# Claim and finish a key again and again, until $D/over exists. Print the longest time
# in milliseconds.
bystander() {
	local verb begin us longest=0
	until [ -e "$D/over" ]; do
		for verb in claim finish; do
			begin=${EPOCHREALTIME/./}
			echo "$verb bystander" >"$D/mnt/ctl" || return
			us=$((${EPOCHREALTIME/./} - begin))
			longest=$((us > longest ? us : longest))
			sleep 0.01
		done
	done
	echo $((longest / 1000))
}

# What COMMAND leaves to the daemon, such as snapshots, counts too.
stall() { # WHAT COMMAND...
	local pid
	rm -f "$D/over"
	echo 0 >"$D/turns"
	bystander >"$D/longest" &
	pid=$!
	"${@:2}" >/dev/null || die "$1 has failed"
	sleep 1
	touch "$D/over"
	wait $pid || die "a claim beside $1 has failed"
	limit "$1: longest claim" "$(<"$D/longest")" ms "<=100"
	limit "$1: longest turn" $(($(sort -n "$D/turns" | tail -n 1) / 1000)) ms "<=50"
}

verb() { "$RINGFS_BIN" "$1" -m "$D/mnt" "${@:2}"; }

to_all() { # VERB OPTION...
	seq -f job%.0f 0 $((N_STALL - 1)) | verb "$@" -
}

until_none() { # FILE in a status/
	while (($(<"$1") > 0)); do
		sleep 0.1
	done
}

look_at_all() { # DIR
	ls -f "$1/keys" "$1/parked" && verb status && verb queues &&
		cat "$D/mnt"/status/{json,metrics.prom,*.html}
}

expire() {
	verb queue q keep=1s && until_none "$D/mnt/queues/q/status/done"
}

# `wait` fails when its key waits for one that is cancelled.
cancel_dependency() {
	verb wait -Q q job1 2>/dev/null &
	verb cancel -Q first one && ! wait $! &&
		until_none "$D/mnt/queues/q/status/blocked"
}

finish_dependency() {
	verb retry -Q first one && until_none "$D/mnt/queues/q/status/parked" &&
		verb work -Q first --once -- true &&
		until_none "$D/mnt/queues/q/status/blocked"
}

keep_all() {
	add_many keep "$D/mnt/queues/q" "$N_STALL" job
}

stalls() {
	local where note
	printf -v note %0100d 0
	for where in "a queue" "the top"; do
		LD_PRELOAD=$(realpath "$BENCH/../shim/turns.so") RINGFS_TURNS=$(realpath "$D")/turns \
			fresh_node
		make_queue
		local in=(-Q q) dir=$D/mnt/queues/q
		[ "$where" = "a queue" ] || in=() dir=$D/mnt
		stall "submit, $where" to_all submit "${in[@]}" --note "$note"
		stall "cancel --all, $where" verb cancel "${in[@]}" --all
		stall "listings and status, $where" look_at_all "$dir"
		stall "retry, $where" verb retry "${in[@]}"
		if [ "$where" = "a queue" ]; then
			stall "backup" verb backup "$D/backup"
			stall "queue --remove --force" verb queue --remove --force q
			verb submit -Q first one
			stall "submit --after" to_all submit -Q q --after first/one
			stall "their dependency is cancelled" cancel_dependency
			stall "their dependency succeeds" finish_dependency
			stall "all are done" keep_all
			stall "all expire" expire
		else
			stall "finish, $where" to_all finish
		fi
	done
}
