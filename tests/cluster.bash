# SPDX-License-Identifier: MIT
# Helpers for tests of a whole cluster. Load this file after helper.bash and
# hosts.bash.
# shellcheck shell=bash disable=SC2034,SC2154 # used by bats and tests

MEMBER_ARGS=()

# On a busy machine, a node may lose contact with the others for a moment. It
# then refuses a change without any effect, so repeat the command.
insist() { # COMMAND...
	retry_on EROFS "$@"
}

can_claim() { # ID KEY
	insist touch "$(mnt "$1")/keys/$2"
}

shows() { # ID DIR KEY
	[ -e "$(mnt "$1")/$2/$3" ]
}

hides() { # ID DIR KEY
	[ ! -e "$(mnt "$1")/$2/$3" ]
}

xattr() { # ID KEY WORD
	getfattr --only-values -n "user.ring.$3" "$(mnt "$1")/keys/$2"
}

is() { # ID STATE
	[ "$(<"$(mnt "$1")/status/state")" = "$2" ]
}

# An isolated node may report this state before its lease has expired.
shows_nothing() { # ID
	[ -z "$(names "$1" owned)$(names "$1" recover)" ]
}

# The node may hear from the log before it hears from the members; until then
# its state is degraded.
is_ok() { # ID
	[[ $("$RINGFS_BIN" status -m "$(mnt "$1")") == ok* ]]
}

# Return whether the nodes have no condition about themselves or the cluster,
# except those in $ACCEPTED. Conditions of the work are not looked at.
is_healed() { # ID...
	local id name args=()
	for name in keys_stuck cron_overdue keys_parked once_failed service_failing ${ACCEPTED-}; do
		args+=(--ignore "$name")
	done
	for id; do
		"$RINGFS_BIN" status --check "${args[@]}" -m "$(mnt "$id")" || return
	done
}

has_condition() { # ID NAME
	"$RINGFS_BIN" status -m "$(mnt "$1")" | grep "^condition $2 "
}

names() { # ID DIR
	ls "$(mnt "$1")/$2"
}

# Return whether all nodes have applied the same entries, with the same result.
agree() { # ID...
	local id first=
	for id; do
		[ -n "$first" ] || first=$(<"$(mnt "$id")/status/hash")
		[ "$first" = "$(<"$(mnt "$id")/status/hash")" ] || return
	done
}

heir_of() { # KEY ID...: prints which of them have it in recover/
	local key=$1 id
	shift
	for id; do shows "$id" recover "$key" && echo "$id"; done
	true
}

# Take KEY where it is offered. Once a node has taken others, it is offered more,
# also what was another node's before.
take_offer() { # KEY ID...
	local heir
	heir=$(heir_of "$@")
	mv "$(mnt "$heir")/recover/$1" "$(mnt "$heir")/owned/" ||
		[ "$(xattr "$2" "$1" state)" = held ] # after a late answer
}

# Check that each key of the list is in recover/ of exactly one of the nodes.
inherited() { # "KEY..." ID...
	local key keys=$1 n
	shift
	for key in $keys; do
		n=$(heir_of "$key" "$@" | wc -l)
		((n == 1)) || fail "$key is with $n of them" || return
	done
}

# Print the leader of the log, as ID knows it. During an election there is none.
leader() { # ID
	local name end=$((EPOCHSECONDS + 30 * PATIENCE))
	until read -r name _ <"$(mnt "$1")/status/leader" && [ -n "$name" ]; do
		((EPOCHSECONDS < end)) || fail "$1 knows no leader" || return
		pause 0.05
	done
	echo "$name"
}

others() { # N ID...: prints the nodes 1 to N without the named ones
	local n=$1
	shift
	seq -f 'n%g' "$n" | grep -vxF "$(printf '%s\n' "$@")"
}

voters() { # ID N
	grep -qx "voters $2" "$(mnt "$1")/status/quorum"
}

# Start nodes 1 to N, and wait for the right number of voters.
cluster() { # N
	local voters=$1 k
	members "$1"
	((voters != 4)) || voters=3
	((voters <= 5)) || voters=5
	for ((k = 1; k <= $1; k++)); do wait_for 20 voters "n$k" "$voters"; done
}

claim_noted() { # ID KEY
	can_claim "$1" "$2"
	# shellcheck disable=SC2016 # the inner shell's
	insist bash -c 'echo "note of $1" >"$2"' - "$2" "$(mnt "$1")/owned/$2"
}

claim_some() { # ID N: keys ID-1 .. ID-N with notes, all held by ID
	local i
	for ((i = 1; i <= $2; i++)); do claim_noted "$1" "$1-$i"; done
}

# A claim that must be refused immediately and without effect.
refused() { # ID KEY [TEXT]
	is_quick 1500 refused_once "$1" "$2" "${3-Read-only file system}"
}

refused_once() { # ID KEY TEXT
	local patience=insist
	[ "$3" != 'Read-only file system' ] || patience=
	run -1 $patience touch "$(mnt "$1")/keys/$2"
	[[ $output == *"$3" ]] || fail "$1: $output"
}

# Print the nodes that show KEY in owned/ or recover/.
held_by() { # KEY ID...
	local key=$1 id
	shift
	for id; do
		if shows "$id" owned "$key" || shows "$id" recover "$key"; then
			echo "$id"
		fi
	done
}

# Write the events of DIRs to ID.events; the pid of the watcher is in $WATCHER.
watch() { # ID DIR...
	local id=$1 dir dirs=()
	shift
	for dir; do dirs+=("$(mnt "$id")/$dir"); done
	wait_for 10 has_announced "$(mnt "$id")"
	spawn "$TOOLS/watch" "${dirs[@]}" >"$BATS_TEST_TMPDIR/$id.events"
	WATCHER=$!
	wait_for 10 grep -qx watching "$BATS_TEST_TMPDIR/$id.events"
}

heard() { # ID EVENT N: returns whether there were exactly N
	[ "$(grep -cE "^$2" "$BATS_TEST_TMPDIR/$1.events")" = "$3" ]
}

# Start node nK again, which was a member before, without waiting for it.
launch_again() { # K [ARG...]
	local k=$1
	shift
	ON="nsenter --net=/run/netns/$(host_ns "$k")" BIND=$(addr "$k") \
		launch_node "n$k" --key-file "$(key_of n1)" "$@"
}

back() { # K [ARG...]: the same, and waits until it is ready
	launch_again "$@"
	started "n$1"
	wait_for 20 is "n$1" ready
}

# Simulate a power failure of these machines at one moment: the herald dies, too,
# so nobody else detaches the mount.
cut_power() { # ID...
	local id pids=()
	for id; do pids+=("$(herald_of "$id")" "$(pid_of "$id")"); done
	kill -KILL "${pids[@]}"
	for id; do
		wait "$(pid_of "$id")" 2>/dev/null || true
		rm "$BATS_TEST_TMPDIR/$id.pid"
		detach_now "$(mnt "$id")"
	done
}

rewrite_note() { # ID ROUND: adds 1 MB to the log, and the key "filler"
	local i
	(($2 > 1)) || can_claim "$1" filler
	for i in {1..16}; do
		insist dd if=/dev/urandom of="$(mnt "$1")/owned/filler" bs=65000 count=1 status=none
	done
}

# Repeat "WRITER ID ROUND", which writes about 1 MB, until the node has removed the start
# of its log, and must send its store instead. The amount varies: a leader keeps up to
# 64 MiB for a peer that it has heard within an election timeout.
trim_log() { # ID WRITER
	local round segments=("$BATS_TEST_TMPDIR/$1"/state/wal/[0-9]*.seg)
	[ -e "${segments[0]}" ]
	for round in {1..100}; do
		"$2" "$1" "$round"
		[ -e "${segments[0]}" ] || return 0
	done
	wait_for 20 test ! -e "${segments[0]}"
}
