# SPDX-License-Identifier: MIT
# The part of chaos.bash that starts and ends watchers of recover/ (watchers.py). With more
# than three nodes, the last one is set aside for them: no other load uses its recover/.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with chaos.bash

WATCHED_NODE=0

choose_watched_node() {
	((NODES > 3)) && [ -z "${SIEGE-}" ] && ! is_old_node "$NODES" || return 0
	WATCHED_NODE=$NODES
}

start_watchers() { # their pid is in $!
	spawn "$HERE/chaos/watchers.py" "$(mnt "n$WATCHED_NODE")" "$(log_of "n$WATCHED_NODE")" \
		$((20 * PATIENCE)) {WIRE_IN}>&- {WIRE_OUT}>&- &>"$D/watchers"
}

watchers_have_heard() {
	((WATCHED_NODE > 0)) || return 0
	say "watchers got $(grep -cx delayed "$D/watchers") delayed events," \
		"and $(grep -cx prompt "$D/watchers") prompt ones"
	! grep -vxE 'delayed|prompt|' "$D/watchers" >&2
}
