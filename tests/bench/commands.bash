# SPDX-License-Identifier: MIT
# Jobs as the command submits and runs them, for cluster.bash.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
N_NOTED=${N_NOTED:-100000}
N_AGAIN=${N_AGAIN:-20000}
N_TRUE=${N_TRUE:-3000}
N_FILES=${N_FILES:-1200}
N_CHANGED=${N_CHANGED:-300000}
N_BEHIND=${N_BEHIND:-50000}
N_UNWATCHED=${N_UNWATCHED:-200000}

timed() { # NAME COMMAND...: samples its seconds
	local begin=${EPOCHREALTIME/./}
	must "${@:2}" >/dev/null
	sample "$1" "$(seconds_since "$begin")"
}

submit_to() { # QUEUE ARG...: by a follower
	ringfs submit -m "$(mnt "$FOLLOWER")" -Q "$@"
}

noted_lines() { # N BYTES
	seq -f "{\"key\":\"k%.0f\",\"note\":\"$(printf "%0$2d" 0)\"}" "$1"
}

submit_noted() {
	local i
	noted_lines "$N_NOTED" 100 >"$D/in"
	for i in 1 2 3; do timed noted submit_to "noted$i" --jsonl - <"$D/in"; done
	[ "$(<"$(mnt "$FOLLOWER")/queues/noted3/status/waiting")" = "$N_NOTED" ] ||
		die "jobs are missing"
	limit "ringfs submit of $N_NOTED jobs with notes of 100 bytes" \
		"$(median noted)" s "<=1.5"
}

# Each of the three nodes may write a note four times: to its log, to the zeros that
# precede that, to the store, and to the store's journal.
submit_large() { # N BYTES
	local i mb=$(($1 * $2 / 1000000))
	noted_lines "$1" "$2" >"$D/in"
	forget_samples
	for i in 1 2 3; do
		start_ring 3
		make_queue large
		timed disk dd if=/dev/zero of="$D/zeros" bs=1000000 count=$mb oflag=dsync status=none
		timed large submit_to large --jsonl "$D/in"
		stop_ring
	done
	row "ringfs submit of $1 jobs with notes of $2 bytes" \
		"$(quotient $mb "$(median large)")" "$(quotient $mb "$(median disk)")" MB/s \
		"one writer that flushes" ">=0.083"
}

large_notes() {
	submit_large 100000 500
	submit_large 50000 2000
}

# shellcheck disable=SC2016 # the inner shell's
compress_files() {
	local i command=(sh -c 'gzip <"$0" | wc -c')
	mkdir "$D/files"
	for ((i = 0; i < N_FILES; i++)); do seq $i $((i + 300)) >"$D/files/$i"; done
	printf '%s\n' "$D"/files/* >"$D/in"
	for ((i = 0; i < TURNS; i += 2)); do
		timed "map files" ringfs map -m "$(mnt n1)" --fresh -k -j 2 \
			-- "${command[@]}" <"$D/in"
		timed "xargs files" xargs -n 1 -P 2 "${command[@]}" <"$D/in"
	done
	versus "ringfs map -k -j2 runs gzip and wc on $N_FILES small files, one node" \
		"map files" "xargs files" s xargs "<=1.15"
}

large_outputs() {
	local i command=(sh -c "cat $D/blob")
	start_ring 1
	head -c 10000000 /dev/urandom >"$D/blob"
	seq 40 >"$D/in"
	for ((i = 0; i < TURNS; i += 2)); do
		timed "map large" ringfs map -m "$(mnt n1)" --fresh -k -j 2 \
			-- "${command[@]}" <"$D/in"
		timed "parallel large" env PARALLEL_HOME="$D" parallel -q -k -j 2 \
			"${command[@]}" <"$D/in"
	done
	versus "ringfs map -k -j2 prints 40 outputs of 10 MB, one node" \
		"map large" "parallel large" s parallel "<=2"
	stop_ring
}

n_entries() {
	awk '/^ringfs_log_entries_total/ { print $2 }' "$(mnt "$LEADER")/status/metrics.prom"
}

echo_files() { # WHAT N COMMAND...: which runs after each file
	local i before
	make_queue "echo$2"
	before=$(n_entries)
	for ((i = 0; i < $2; i++)); do
		echo note >"${QUEUE[0]}/submit/k$i"
		"${@:3}"
	done
	limit "commits for echo >submit/K by bash, $1" \
		"$(quotient $(($(n_entries) - before)) "$2" | xargs printf %.1f)" "" "<=2"
}

# The command says that the keys exist, and its status may say so, too.
resubmit() { # QUEUE
	submit_to "$1" - 2>/dev/null || true
}

submit_again() {
	local i
	seq -f 'k%.0f' "$N_AGAIN" >"$D/in"
	for ((i = 0; i < TURNS; i++)); do
		make_queue "again$i"
		timed first submit_to "again$i" - <"$D/in"
		timed again resubmit "again$i" <"$D/in"
	done
	versus "$N_AGAIN names that exist are submitted again" again first s \
		"the first time" "<=2"
}

by_work() { # PREFIX: the queue remembers the names of earlier turns
	sed "s/^/$1/" | submit_to true - && ringfs wait -m "$(mnt "$FOLLOWER")" -Q true
}

# Sample the commands per second.
run_all() { # NAME N COMMAND...
	seq "$2" >"$D/in"
	local begin=${EPOCHREALTIME/./}
	must "${@:3}" <"$D/in" >/dev/null
	sample "$1" "$(quotient "$2" "$(seconds_since "$begin")")"
}

true_versus_xargs() { # WHERE NAME GOAL
	row "$N_TRUE times true $1, including submit, 12 at a time" \
		"$(quotient "$N_TRUE" "$(median "$2")")" \
		"$(quotient "$N_TRUE" "$(median xargs)")" s xargs "$3"
}

hire_for_true() { # adds their pids to crew
	local k
	make_queue true
	for k in 0 1 2; do
		spawn "$RINGFS_BIN" work -j 4 -m "${QUEUE[k]%/queues/*}" -Q true \
			-- /bin/true 2>>"$D/log/work"
		crew+=($!)
	done
}

# GNU parallel gets fewer commands, to save time.
run_true() {
	local i crew=() UNLIKE="xargs and parallel run on one machine, and store nothing"
	hire_for_true
	for ((i = 0; i < TURNS; i += 2)); do
		run_all work "$N_TRUE" by_work "$i-"
		run_all xargs "$N_TRUE" xargs -n 1 -P 12 /bin/true
		run_all map "$N_TRUE" ringfs map -m "$(mnt "$FOLLOWER")" -Q "map$i" -j 12 \
			-- /bin/true
		run_all parallel $((N_TRUE / 6)) env PARALLEL_HOME="$D" parallel -j 12 /bin/true
	done
	kill "${crew[@]}"
	wait "${crew[@]}"
	true_versus_xargs "from a queue" work "<=1.25"
	versus "ringfs map does the same, on one node" map xargs /s xargs ">=0.8"
	versus "ringfs map, and GNU parallel" map parallel /s parallel
}

# Four workers are busy with jobs of 10 ms. The time includes the start of `ringfs
# submit` and that of the job's shell.
urgent() {
	local i worker begin started fifo
	mkfifo "$D/started"
	exec {fifo}<>"$D/started"
	seq -f 'k%.0f' "$N_BEHIND" | must submit_to urgent -
	# shellcheck disable=SC2016 # the inner shell's
	spawn "$RINGFS_BIN" work -j 4 -m "$(mnt "$LEADER")" -Q urgent -- bash -c \
		'[[ $1 == k* ]] && exec sleep 0.01; echo "${EPOCHREALTIME/./}" >"$0"' \
		"$D/started" 2>>"$D/log/work"
	worker=$!
	must wait_for 10 grep -qvx 0 "$(mnt "$LEADER")/queues/urgent/status/done"
	for ((i = 0; i < 20; i++)); do
		begin=${EPOCHREALTIME/./}
		must submit_to urgent --priority 1 "urgent$i"
		read -rt 10 started <&"$fifo" || die "the urgent job does not start"
		sample urgent "$(quotient $((started - begin)) 1000)"
	done
	exec {fifo}>&-
	kill "$worker"
	wait "$worker"
	limit "an urgent job behind $N_BEHIND starts, longest of 20" \
		"$(samples urgent | quantile 100 | xargs printf %.1f)" ms "<=100"
}

# Measure the processor time of all nodes from when all have the keys until their
# heralds rest, and for a second at least. The goal allows for a snapshot.
unwatched() { # WHERE [OPTION...]
	local id before
	seq -f 'k%.0f' "$N_UNWATCHED" |
		must ringfs submit -m "$(mnt "$LEADER")" "${@:2}" -
	for id in n1 n2 n3; do must sync "$(mnt $id)"; done
	before=$(cpu_us)
	sleep 1
	heralds_rest
	limit "processor time after $N_UNWATCHED submissions $1, which nobody watches" \
		"$(quotient $(($(cpu_us) - before)) 1000000)" s "<=0.5"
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

sync_during() { # NAME SUBCOMMAND ARG...
	local pids=()
	rm -f "$D/over"
	longest_ms sync "$(mnt "$FOLLOWER")" >"$D/sync" &
	pids+=($!)
	longest_ms dd if=/dev/zero of="$D/flushed" count=1 conv=notrunc,fdatasync status=none \
		>"$D/flush" &
	pids+=($!)
	must ringfs "$2" -m "$(mnt "$LEADER")" "${@:3}" >/dev/null
	sleep 1
	touch "$D/over"
	wait "${pids[@]}"
	sample "$1" "$(<"$D/sync")"
	sample "$1 flush" "$(<"$D/flush")"
}

follower_turn() {
	start_ring 3
	make_queue q
	seq "$N_CHANGED" >"$D/in"
	sync_during submit submit -Q q - <"$D/in"
	sync_during "cancel --all" cancel -Q q --all
	sync_during "retry" retry -Q q - <"$D/in"
	sync_during "queue --remove" queue --remove --force q
	stop_ring
}

print_longest_sync() { # WHAT NAME
	print_row "longest sync on a follower during $1 of $N_CHANGED keys" \
		"$(median "$2")" "$(median "$2 flush")" ms "" "<=100" " ms; other: a bare flush"
}

# The figures are the medians of the turns. The last row repeats the worst of them.
follower() {
	local i what worst=submit
	for ((i = 0; i < TURNS; i += 2)); do follower_turn; done
	for what in submit "cancel --all" retry "queue --remove"; do
		print_longest_sync "$what" "$what"
		(($(median "$what") <= $(median "$worst"))) || worst=$what
	done
	print_longest_sync "a bulk change" "$worst"
}

commands() {
	start_ring 3
	run_true
	stop_ring
}

submissions() {
	start_ring 3
	echo_files "one after the other" 500 :
	echo_files "with pauses" 50 sleep 0.02
	submit_again
	urgent
	unwatched "to a queue" -Q unwatched
	unwatched "at the top"
	submit_noted
	stop_ring
	start_ring 1
	compress_files
	stop_ring
}
