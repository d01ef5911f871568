# SPDX-License-Identifier: MIT
# Whether the daemon levels off while N_ENDURE jobs pass through a limit of 64 MiB,
# for run.bash. They have notes of 500 bytes, and are submitted and finished in
# batches. A cron job and a job that never ends must not notice.
# shellcheck shell=bash disable=SC2154 # set by run.bash
N_ENDURE=${N_ENDURE:-2000000}

# Call it at the start of each slot, as cron does, until $D/over exists. Print a line
# for each call that fails.
cron_job() {
	until [ -e "$D/over" ]; do
		sleep $((5 - EPOCHSECONDS % 5))
		verb once --every 5s tick -- true || echo failed
	done
}

# Each start leaves a line in $D/starts, and so does a checkpoint that is refused.
long_job() {
	# shellcheck disable=SC2016 # for the inner shell
	verb work -Q long --once -- sh -c 'echo >>"$0/starts"
		until [ -e "$0/over" ]; do
			date >"$0/mnt/queues/long/owned/$1" || echo >>"$0/starts"
			sleep 0.5
		done' "$D"
}

pass_jobs() { # FIRST N NOTE
	seq -f "job$1-%.0f" 0 $(($2 - 1)) | verb submit -Q q --note "$3" - &&
		add_many keep "$D/mnt/queues/q" "$2" "job$1-"
}

highest() { samples "$1" | quantile 100; }

endure() {
	local at note quarter resident state step=10000 cron long
	printf -v note %0500d 0
	fresh_node
	until verb queue long patience=none 2>/dev/null; do sleep 0.1; done # level 4
	make_queue
	echo memory 64 >"$D/mnt/ctl"
	rm -f "$D/over" "$D/starts"
	verb submit -Q long job
	cron_job >"$D/cron" &
	cron=$!
	long_job &
	long=$!
	forget_samples
	for ((at = step; at <= N_ENDURE; at += step)); do
		pass_jobs $at $step "$note" || break
		resident=$(($(rss) / 1024))
		state=$(du -sm "$D/state" 2>/dev/null | cut -f1)
		quarter=$(((at - 1) * 4 / N_ENDURE + 1))
		sample resident$quarter "$resident"
		sample state$quarter "$state"
		((at / step % (N_ENDURE / step / 50 + 1) == 0)) || continue
		point "resident memory" $((at / 1000)) "$resident"
		point "state on disk" $((at / 1000)) "$state"
	done
	touch "$D/over"
	wait $cron $long
	((at > N_ENDURE)) || die "a job was refused after $((at - step))"
	for at in resident state; do
		print_row "$at, at most, up to $N_ENDURE jobs" "$(highest ${at}4)" \
			"$(highest ${at}2)" MiB \
			"$(quotient "$(highest ${at}4)" "$(highest ${at}2)")" "<=1.1" \
			" times as much as up to half of them"
	done
	limit "calls of the cron job that failed" "$(wc -l <"$D/cron")" "" "<=0"
	limit "disturbances of the long job" $(($(wc -l <"$D/starts") - 1)) "" "<=0"
}
