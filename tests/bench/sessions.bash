# SPDX-License-Identifier: MIT
# The example session service on three nodes, for cluster.bash.
# shellcheck shell=bash disable=SC2154 # set by cluster.bash
N_SESSIONS=${N_SESSIONS:-1000}

start_service() { # DIR
	spawn prlimit --nofile=4096 python3 man/examples/sessions.py "$1" \
		>/dev/null 2>>"$D/log/sessions"
	SERVICES+=($!)
}

are_balanced() { # DIR...
	local dir
	for dir; do (($(ls -U "$dir/owned" | wc -l) >= N_SESSIONS / $#)) || return; done
}

# Measure from the start of a third service until each node has its share. Every session
# saves two checkpoints a second meanwhile.
sessions() {
	local SERVICES=() begin seconds=never
	start_ring 3
	make_queue sessions
	must ringfs queue -m "$(mnt n1)" sessions spread=even attempts=0
	start_service "${QUEUE[1]}"
	start_service "${QUEUE[2]}"
	seq "$N_SESSIONS" | must ringfs submit -m "$(mnt n1)" -Q sessions -
	must wait_for 60 are_balanced "${QUEUE[@]:1}"
	begin=${EPOCHREALTIME/./}
	start_service "${QUEUE[0]}"
	if wait_for 120 are_balanced "${QUEUE[@]}"; then
		printf -v seconds %.1f "$((${EPOCHREALTIME/./} - begin))e-6"
	fi
	limit "$N_SESSIONS sessions are balanced" "$seconds" s "<=10"
	kill "${SERVICES[@]}"
	wait "${SERVICES[@]}"
	stop_ring
}
