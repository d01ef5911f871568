#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# kill -9 at random moments under load: everything that was acknowledged is
# there, and nothing is half done. ROUNDS is the number of crashes; SEED replays
# a run's choices.

load ../helper

ROUNDS=${ROUNDS:-12}
WORKERS=4

local_setup() {
	need fuse
	M=$BATS_TEST_TMPDIR/a/mnt
	J=$BATS_TEST_TMPDIR/journal
	SEED=${SEED:-$((EPOCHSECONDS % 1000000))}
	RANDOM=$((SEED % 32768))
	mkdir "$J"
	echo "# seed $SEED" >&3
}

# Kill the daemon alone, or its herald first, or its herald last.
kill_somehow() {
	local herald
	herald=$(herald_of a)
	case $((RANDOM % 4)) in
	0) kill -KILL "$herald" && kill_node a ;;
	1) kill_node a && { kill -KILL "$herald" 2>/dev/null || true; } ;;
	*) kill_node a ;;
	esac
}

one_round() { # NUMBER
	local load
	start_node a --max-attempts 60000
	"$TOOLS/load" check "$M" "$J" $WORKERS || fail "round $1, seed $SEED" ||
		return
	spawn "$TOOLS/load" run "$M" "$J" $((SEED + $1)) $WORKERS
	load=$!
	sleep "0.$((RANDOM % 400 + 100))"
	kill_somehow
	wait "$load" || fail "the load met a wrong answer in round $1, seed $SEED" ||
		return
	detach "$M"
}

@test "after kill -9 under load everything that was acknowledged is there, and nothing else" {
	for ((round = 1; round <= ROUNDS; round++)); do
		one_round $round
	done
	start_node a --max-attempts 60000
	"$TOOLS/load" check "$M" "$J" $WORKERS
}

@test "kill -9 in the middle of a start loses nothing" {
	one_round 1
	for ((round = 1; round <= ROUNDS / 4 + 1; round++)); do
		launch_node a --max-attempts 60000
		sleep "0.0$((RANDOM % 90 + 10))"
		kill_node a
		for pid in $(ours); do kill -KILL "$pid" 2>/dev/null || true; done
		! is_mounted "$M" || fusermount3 -uz "$M"
	done
	start_node a --max-attempts 60000
	"$TOOLS/load" check "$M" "$J" $WORKERS
}

@test "kill -9 in the middle of a batch leaves all of it or nothing" {
	# More than RING_OPS_MAX names would be committed in parts.
	for ((round = 1; round <= ROUNDS / 4 + 1; round++)); do
		start_node a
		held=$(ls "$M/recover" | wc -l)
		((held == 0 || held == 4000)) ||
			fail "a batch was torn: $held, seed $SEED"
		find "$M/recover" -type f -printf '%f\n' |
			xargs -rn 4000 "$RINGFS_BIN" finish -m "$M"
		# A client that opened ctl after the kill would make a file of that name.
		{ spawn bash -c '{ echo claim; seq "$1" "$2"; } >&8; cat <&8 >/dev/null' - \
			$((round * 10000 + 1)) $((round * 10000 + 4000)) 2>/dev/null; } 8<>"$M/ctl"
		client=$!
		sleep "0.0$((RANDOM % 90 + 10))"
		kill_node a
		wait "$client" || true
		detach "$M"
	done
}
