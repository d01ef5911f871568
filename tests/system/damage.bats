# SPDX-License-Identifier: MIT
# The damage sweep: flips, zeroes, truncates and deletes each file of a state, starts the
# node, and follows the printed advice. A cluster of three must lose nothing. A single
# node may lose data only if it says so. Run it with `make check-damage`.
load ../helper
load ../hosts
load ../cluster
load ../repair/advice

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
	ON="nsenter --net=/run/netns/$(host_ns "$k")" BIND=$(addr "$k") launch_node "$NODE" "$@"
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
	rm -rf "$STATE"/{damaged-*,gossip.damaged-*}
	[ "$NODE" = n1 ] || return 0
	find "$STATE" -type f ! -name lock -delete
	cp -a saved/. "$STATE"
}

sweep() { # N STOP: damages the last of N nodes, after the function STOP has ended it
	local files file kind
	NODE=n$1 STATE=$(state_dir "n$1")
	cluster "$1"
	cp -p n1/state/key key
	cp -p key "$STATE/key"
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
