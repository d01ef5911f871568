# SPDX-License-Identifier: MIT
# The damage sweep: flips, zeroes, truncates and deletes each file of a state, starts the
# node, and follows the printed advice. A cluster of three must lose nothing. A single
# node may lose data only if it says so. With the recommended options, a node must
# need no command, even if its repair is interrupted. Run it with `make check-damage`.
load ../helper
load ../hosts
load ../cluster
load ../repair/advice
load ../repair/automatic

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	export RINGFS=$BATS_TEST_TMPDIR/n1/mnt
}

# Some keys reach the store, and others only the log. A restart moves the first value
# from SQLite's log into its database. With 16 BATCHES, the log loses its beginning.
fill() {
	head -c 60000 /dev/urandom >note
	for ((i = 1; i <= ${BATCHES:-4}; i++)); do
		insist ringfs submit -Q q --note-file note "stored-$i-"{1..15}
	done
	echo old | tee n1/mnt/model/old >>n1/mnt/events/topic
	wait_for 20 grep -rq stored-1 "$STATE/store"
	stop_node "$NODE"
	start_victim
	for i in 1 2 3; do insist ringfs submit -Q q --note-file note "later-$i-"{1..15}; done
	insist ringfs submit -Q q logged
	echo new | tee n1/mnt/model/new >>n1/mnt/events/topic
	KEYS=$(keys_of n1)
	wait_for 20 has_values
	ringfs backup backup
}

keys_of() { # ID
	(cd "$1/mnt/queues/q/keys" && cksum -- * | cksum)
}

has_keys() {
	[ "$(keys_of "$NODE")" = "$KEYS" ]
}

# Events that are fetched again appear in topic.1.
has_values() {
	[ "$(cat "$NODE"/mnt/{model/{old,new},events/topic{.1,}} 2>/dev/null | xargs)" = 'old new old new' ]
}

# Print the offset of the middle one of the bytes that are not zero.
middle_of() { # FILE
	python3 -c 'import re, sys
runs = [m.start() for m in re.finditer(b"[^\0]{1,16}", open(sys.argv[1], "rb").read())]
print(runs[len(runs) // 2] if runs else 0)' "$1"
}

damage() { # KIND FILE
	case $1 in
	flip-first) flip "$2" 0 ;;
	flip-middle) flip "$2" "$(middle_of "$2")" ;;
	zero) shred --exact --iterations 0 --zero "$2" ;;
	halve) truncate -s "$(middle_of "$2")" "$2" ;;
	empty) : >"$2" ;;
	delete) rm "$2" ;;
	esac
}

# Return whether the node serves. Otherwise it must have exited.
start_victim() { # [ARG...]
	local k=${NODE#n}
	if [ -n "${RECOMMENDED-}" ]; then
		launch_listed "$k"
	else
		ON="nsenter --net=/run/netns/$(host_ns "$k")" BIND=$(addr "$k") launch_node "$NODE" "$@"
	fi
	wait_for 60 serves "$NODE" || exit
	gone "$(pid_of "$NODE")" || return 0
	rm "$NODE.pid"
	return 1
}

# Follow the advice until the node serves, and list the steps in $STEPS.
recover() {
	local args=() command
	for _ in 1 2 3; do
		! start_victim "${args[@]}" || return 0
		output=$(tail -n 3 "log/$NODE")
		[ -z "${RECOMMENDED-}" ] || fail "the node needs a command: $output"
		if [[ $output == *"$STATE/key'"* ]]; then
			STEPS+=' key'
			cp -p key "$STATE/key"
			continue
		fi
		command=$(advice)
		run on "${NODE#n}" sh -c "\"\$RINGFS_BIN\" $command"
		if ((status == 0)); then
			STEPS+=' repair'
		else
			[[ $output == *'the only copy'*'--force'*'--restore FILE'* ]] || fail "$output"
			follow 0 "${NODE#n}" "$command" --force
			STEPS+=' restore'
			args=(--restore backup)
		fi
	done
	fail "the advice does not help:$STEPS"
}

trial() { # KIND PATTERN
	local file
	STEPS=
	file=$(compgen -G "$STATE/$2" | tail -n 1)
	echo "trial: $1 $2"
	: >"log/$NODE"
	if [ -n "$file" ]; then damage "$1" "$file"; else STEPS=' absent'; fi
	recover
	! grep -q 'repaired the state' "log/$NODE" || STEPS+=' automatic'
	wait_for 20 has_keys
	if [ "$NODE" = n1 ] && ! has_values; then
		wait_for 10 grep -q 'values and events.*may be lost' log/n1
		STEPS+=' warned'
	else
		wait_for 20 has_values
	fi
	printf '# %-26s %-12s%s\n' "$2" "$1" "${STEPS:- start}" >&3
}

# A single node starts each trial from the same files. A member must not be rolled back.
reset_state() {
	rm -rf "$STATE"/{damaged-*,gossip.damaged-*,repaired}
	[ "$NODE" = n1 ] || return 0
	find "$STATE" -type f ! -name lock -delete
	cp -a saved/. "$STATE"
}

sweep() { # N STOP: damages the last of N nodes, after the function STOP has ended it
	local files file kind
	NODE=n$1 STATE=$(state_dir "n$1")
	if [ -n "${RECOMMENDED-}" ]; then
		listed_cluster "$1"
	else
		cluster "$1"
		cp -p n1/state/key key
		cp -p key "$STATE/key"
	fi
	fill
	"$2" "$NODE"
	cp -a "$STATE" saved
	mapfile -t files < <(find saved -type f -printf '%P\n' |
		sed 's/flushed-.*/flushed-*/; s/[0-9a-f]*\.seg/*.seg/' | sort -u | grep -E "${FILES-}")
	for file in "${files[@]}"; do
		for kind in flip-first flip-middle zero halve empty delete; do
			trial $kind "$file"
			wait_for 20 voters "$NODE" "$1"
			"$2" "$NODE"
			reset_state
		done
	done
}

@test "a single node that was stopped loses nothing in silence" {
	sweep 1 stop_node
}

@test "a single node that was killed loses nothing in silence" {
	BATCHES=16 sweep 1 crash_node
}

@test "one of three nodes that was killed loses nothing" {
	sweep 3 crash_node
}

@test "with the recommended options, one of three nodes needs no command" {
	RECOMMENDED=1 sweep 3 crash_node
}

has_repaired_or_ended() {
	grep -q 'repaired the state' log/n3 || gone "$(pid_of n3)"
}

# Kill n3 before the first rename(2) of its start, then before the second, and so on.
interrupt_each_step() { # COMMAND...: damages n3
	local step is_last=
	for ((step = 1; ; step++)); do
		claim_noted n3 "$1-$step"
		stop_node n3
		rm -f n3/state/repaired log/n3
		"$@"
		WRAPPER="strace -D -o /dev/null -e inject=/^rename:signal=KILL:when=$step" launch_listed 3
		wait_for 60 has_repaired_or_ended
		! grep -q 'repaired the state' log/n3 || is_last=1
		exits_with 137 "$(pid_of n3)"
		launch_listed 3
		votes_again n3
		is_whole "$1-$step"
		[ -z "$is_last" ] || break
	done
	echo "# $*: killed at $step steps" >&3
}

@test "an automatic repair that is killed at any step is completed by the next start" {
	need strace
	listed_cluster 3
	interrupt_each_step damage_log n3
	interrupt_each_step rm n3/state/identity
	interrupt_each_step touch n3/state/copied
}

@test "three damaged nodes repair themselves if two of their logs are sound" {
	listed_cluster 3
	claim_noted n1 precious
	cut_power n1 n2 n3
	damage_log n1
	rm n2/state/identity
	: >n3/state/store/keys.db
	for k in 1 2 3; do launch_listed $k; done
	is_whole precious
}

@test "of five voters, two damaged ones repair themselves, and three keep their logs" {
	listed_cluster 5
	claim_noted n1 precious
	cut_power n1 n2 n3
	damage_log n1 n2 n3
	for k in 1 2 3; do launch_listed $k; done
	for k in 1 2 3; do waits_because n$k 'the other nodes have no quorum'; done
	run ! compgen -G 'n?/state/damaged-*'
	stop_node n3
	damage_log n3 # This restores the byte.
	launch_listed 3
	for k in 1 2 3 4 5; do
		votes_again n$k 5
		has_note n$k precious
	done
}
