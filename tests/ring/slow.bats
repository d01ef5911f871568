#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Bursts on slow links and disks. The simulator has more variants (tests/sim/node_burst.c).
load ../helper
load ../hosts
load ../cluster

NOTE_BYTES=60000

local_setup() {
	need fuse root ip nsenter python3
	T=$BATS_TEST_TMPDIR
	# Long enough for a busy machine, but shorter than the bursts.
	MEMBER_ARGS=(--preset wan --op-timeout 5s --lease 6s)
}

# Start three nodes whose disks obey $T/disk. Sets LEADER, FOLLOWER, OTHER and Q.
three() {
	hosts 3
	use_cubic
	RINGFS_DISK=$T/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 cluster 3
	LEADER=$(leader n1)
	{ read -r FOLLOWER && read -r OTHER; } < <(others 3 "$LEADER")
	Q=$(mnt "$FOLLOWER")/queues/q
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p "$Q"
}

set_disks() { # WORDS
	echo "$1" >"$T/disk.new"
	mv "$T/disk.new" "$T/disk"
}

# Write N large notes at once. Prints each writer's result: "ok" or an errno.
burst() { # PREFIX N
	python3 - "$1" "$2" $NOTE_BYTES <<-'EOF'
		import errno, sys
		from concurrent.futures import ThreadPoolExecutor
		prefix, n, size = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
		def write(i):
		    try:
		        with open(f"{prefix}{i}", "wb", buffering=0) as file:
		            file.write(b"x" * size)
		        return "ok"
		    except OSError as error:
		        return errno.errorcode[error.errno]
		print(*ThreadPoolExecutor(n).map(write, range(n)), sep="\n")
	EOF
}

batch_of() { # N: large jobs, for submit --jsonl
	local i
	for ((i = 0; i < $1; i++)); do
		printf '{"key": "k%d", "note": "%*s"}\n' $i $NOTE_BYTES x
	done
}

all_succeed() { # FILE N
	[ "$(grep -cx ok "$1")" = "$2" ] || fail "$(sort "$1" | uniq -c)"
}

n_whole() { # DIR
	find "$1" -type f -size ${NOTE_BYTES}c | wc -l
}

has_whole() { # DIR N: at least so many
	(($(n_whole "$1") >= $2))
}

n_sent() { # ID
	on "${1#n}" awk '$1 == "eth0:" { print $10 }' /proc/net/dev
}

sent_at_most() { # ID BEFORE BYTES
	local n=$(($(n_sent "$1") - $2))
	((n <= $3)) || fail "$1 has sent $n bytes, more than $3"
}

@test "a burst of notes outlasts the timeout on a slow link, and is sent about once" {
	three
	wire rate 5000
	follower=$(n_sent "$FOLLOWER") leader=$(n_sent "$LEADER")
	burst "$Q/submit/k" 24 >"$T/results"
	all_succeed "$T/results" 24
	wait_for 20 has_whole "$(mnt "$OTHER")/queues/q/keys" 24
	# The leader sends each note to two nodes. Allow as much again for overhead.
	sent_at_most "$FOLLOWER" "$follower" $((24 * NOTE_BYTES * 2))
	sent_at_most "$LEADER" "$leader" $((24 * 2 * NOTE_BYTES * 2))
}

# bats test_tags=timed
@test "a burst of notes outlasts the timeout on slow disks" {
	three
	set_disks 'rate 500'
	burst "$(mnt "$LEADER")/submit/k" 48 >"$T/results"
	all_succeed "$T/results" 48
	set_disks ok
	wait_for 20 has_whole "$(mnt "$OTHER")/keys" 48
}

@test "a claim and a barrier overtake the waiting notes of other callers" {
	three
	wire rate 2000
	burst "$Q/submit/k" 200 >"$T/results" 3>&- &
	wait_for 20 has_whole "$Q/keys" 4
	touch "$(mnt "$FOLLOWER")/keys/small"
	sync "$(mnt "$FOLLOWER")/status"
	(($(n_whole "$Q/keys") < 100))
	wire rate 0
	wait $!
	all_succeed "$T/results" 200
}

@test "finish --force of many keys overtakes their holder's waiting notes" {
	three
	ringfs claim -m "$(mnt "$FOLLOWER")" many{1..200}
	wire rate 2000
	burst "$Q/submit/k" 100 >"$T/results" 3>&- &
	wait_for 20 has_whole "$Q/keys" 4
	ringfs finish -m "$(mnt "$OTHER")" --force many{1..200}
	[ -z "$(names "$OTHER" keys)" ]
	wire rate 0
	wait $!
	all_succeed "$T/results" 100
}

@test "an upgrade waits for a burst that its pause could not hold" {
	three
	M=$(mnt "$FOLLOWER")
	ringfs claim -m "$M" k{0..13}
	wire rate 5000
	burst "$M/owned/k" 14 >"$T/results" 3>&- &
	wait_for 20 has_whole "$(mnt "$LEADER")/keys" 1
	ringfs upgrade -m "$M"
	wait $!
	all_succeed "$T/results" 14
}

@test "a new leader stays while a large commit crosses the link to the other voter" {
	three
	batch_of 33 >"$T/jobs"
	split "${OTHER#n}" "${LEADER#n} ${FOLLOWER#n}"
	ringfs submit -m "$(mnt "$FOLLOWER")" -Q q --jsonl "$T/jobs"
	crash_node "$LEADER"
	stop_node "$OTHER"
	wire rate 2000
	heal
	launch_again "${OTHER#n}" "${MEMBER_ARGS[@]}"
	wait_for 60 has_whole "$(mnt "$OTHER")/queues/q/keys" 33
	started "$OTHER"
	insist touch "$(mnt "$OTHER")/keys/after"
}

@test "a batch that takes longer than the timeout to cross the link fails no other call" {
	three
	batch_of 33 >"$T/jobs"
	wire rate 5000
	spawn "$RINGFS_BIN" submit -m "$(mnt "$FOLLOWER")" -Q q --jsonl "$T/jobs"
	producer=$!
	for ((i = 0; $(n_whole "$(mnt "$OTHER")/queues/q/keys") == 0; i++)); do
		touch "$(mnt "$OTHER")/keys/small$i"
	done
	wait $producer
	sync "$(mnt "$OTHER")/status"
	has_whole "$(mnt "$OTHER")/queues/q/keys" 33
}

@test "a batch is applied in order, although its short last part could overtake the others" {
	three
	M=$(mnt "$FOLLOWER")
	wire rate 20000
	for round in 1 2 3; do
		producers=()
		for group in {a,b,c}$round; do
			seq -f "$group-%04g" 4120 >"$T/$group"
			"$RINGFS_BIN" submit -m "$M" -Q q --group "$group" --note "$(printf %200s x)" - \
				<"$T/$group" 3>&- &
			producers+=($!)
		done
		for pid in "${producers[@]}"; do wait "$pid"; done
		for group in {a,b,c}$round; do
			ringfs list -m "$M" -Q q --group "$group" | cmp - "$T/$group"
		done
	done
}

@test "a burst does not leave a slow node behind" {
	three
	wire downlink "${OTHER#n}" 5000
	for round in 1 2 3 4; do
		burst "$Q/submit/k$round-" 32 >>"$T/results"
	done
	has_whole "$(mnt "$OTHER")/queues/q/keys" 64
	all_succeed "$T/results" 128
	touch "$(mnt "$OTHER")/keys/small"
}

@test "a batch does not fill the deep queue of a router" {
	hosts 5
	use_cubic
	cluster 5
	sender=$(leader n1)
	M=$(mnt "$sender")
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p "$M/queues/q"
	batch_of 33 >"$T/jobs"
	wire queue 5000
	wire rate 5000
	ringfs submit -m "$M" -Q q --jsonl "$T/jobs"
	for id in $(others 5 "$sender"); do
		wait_for 60 has_whole "$(mnt "$id")/queues/q/keys" 33
	done
	# This link sends so many bytes in half a second.
	wire peak "${sender#n}" 312500
}

@test "notes that wait for their turn fail if the quorum is lost" {
	three
	wire rate 2000
	burst "$Q/submit/k" 100 >"$T/results" 3>&- &
	writers=$!
	wait_for 20 has_whole "$Q/keys" 2
	split "${FOLLOWER#n}" "${LEADER#n} ${OTHER#n}"
	wait_for 30 gone $writers
	grep -qx EROFS "$T/results"
	run ! grep -vxE 'ok|EROFS|ETIMEDOUT' "$T/results"
	wire rate 0
	heal
	wait_for 30 is "$FOLLOWER" ready
	insist touch "$(mnt "$FOLLOWER")/keys/after"
}

@test "notes that wait for their turn survive an outage that is shorter than the timeout" {
	MEMBER_ARGS=(--preset wan --op-timeout 5m --lease 60s)
	three
	wire rate 2000
	burst "$Q/submit/k" 40 >"$T/results" 3>&- &
	wait_for 20 has_whole "$Q/keys" 4
	kill -STOP "$(pid_of "$LEADER")" "$(pid_of "$OTHER")"
	wait_for 30 is "$FOLLOWER" isolated
	wire rate 0
	kill -CONT "$(pid_of "$LEADER")" "$(pid_of "$OTHER")"
	wait $!
	all_succeed "$T/results" 40
}

@test "a burst goes on through another node if the link to the leader is cut" {
	three
	wire rate 5000
	burst "$Q/submit/k" 24 >"$T/results" 3>&- &
	wait_for 20 has_whole "$Q/keys" 4
	split "${FOLLOWER#n}" "${LEADER#n}"
	before=$(n_sent "$FOLLOWER")
	wait $!
	all_succeed "$T/results" 24
	sent_at_most "$FOLLOWER" "$before" $((24 * 2 * NOTE_BYTES * 3 / 2))
}

@test "S10: values cross a slow link about once" {
	three
	wire rate 2000
	before=$(n_sent "$LEADER")
	for ((i = 0; i < 16; i++)); do
		head -c $NOTE_BYTES /dev/urandom >"$(mnt "$LEADER")/model/v$i"
	done
	wait_for 60 has_whole "$(mnt "$FOLLOWER")/model" 16
	wait_for 60 has_whole "$(mnt "$OTHER")/model" 16
	# This waits for whatever is still queued on the links.
	head -c $NOTE_BYTES /dev/urandom >"$(mnt "$LEADER")/model/last"
	wait_for 60 has_whole "$(mnt "$OTHER")/model" 17
	sent_at_most "$LEADER" "$before" $((17 * 2 * NOTE_BYTES * 3 / 2))
}

# bats test_tags=timed
@test "callers that wait in sync stop neither a job nor a leader's command" {
	three
	M=$(mnt "$FOLLOWER")
	# shellcheck disable=SC2016 # the inner shell's
	command=(sh -c 'touch "$0"; until [ -e "$1" ]; do sleep 0.1; done')
	spawn "$RINGFS_BIN" once -m "$M" job -- "${command[@]}" "$T/job" "$T/end"
	job=$!
	spawn "$RINGFS_BIN" lead -m "$M" --ttl 8 web -- "${command[@]}" "$T/web" "$T/end"
	web=$!
	wait_for 20 test -e "$T/job" -a -e "$T/web"
	# The kernel lets one caller at a time sync a directory, so this outlasts the lease.
	set_disks 'delay 400'
	seq 30 | xargs -P 30 -I{} sync "$M/status" "$M/leading" "$M"
	set_disks ok
	touch "$T/end"
	wait $job
	wait $web
}

# Start a process that claims keys until $T/end exists. Errors go to $T/errors.
keep_claiming() { # ID
	# shellcheck disable=SC2016 # the inner shell's
	spawn bash -c 'i=0; until [ -e "$1/end" ]; do touch "$0-$((i++))" || sleep 0.2; done' \
		"$(mnt "$1")/keys/$1" "$T" 2>>"$T/errors"
}

start_callers() { # ID...: returns when the nodes have measured their disks
	local id
	CALLERS=()
	for id; do
		keep_claiming "$id"
		CALLERS+=($!)
	done
	for id; do wait_for 30 test -e "$(mnt "$id")/keys/$id-3"; done
}

is_led_by_another() { # ID
	[[ $(leader "$1") == @("$FOLLOWER"|"$OTHER") ]]
}

end_callers() {
	touch "$T/end"
	wait "${CALLERS[@]}"
	set_disks ok
	[ ! -s "$T/errors" ] || fail "$(<"$T/errors")"
}

# bats test_tags=timed
@test "the leader's upgrade on slow disks fails no call, and stops no job" {
	MEMBER_ARGS=()
	three
	# shellcheck disable=SC2016 # the inner shell's
	spawn "$RINGFS_BIN" once -m "$(mnt "$OTHER")" job -- \
		sh -c 'echo run >>"$0"; until [ -e "$1" ]; do sleep 0.1; done' "$T/runs" "$T/end"
	job=$!
	wait_for 20 test -e "$T/runs"
	set_disks 'delay 300'
	start_callers "$LEADER" "$FOLLOWER" "$OTHER"
	ringfs upgrade -m "$(mnt "$LEADER")"
	end_callers
	wait $job
	[ "$(<"$T/runs")" = run ]
}

# bats test_tags=timed
@test "an election on slow disks fails no call" {
	three
	set_disks 'delay 800'
	start_callers "$FOLLOWER" "$OTHER"
	kill -STOP "$(pid_of "$LEADER")"
	wait_for 30 is_led_by_another "$FOLLOWER"
	kill -CONT "$(pid_of "$LEADER")"
	end_callers
}
