# SPDX-License-Identifier: MIT
# The part of chaos.bash that concerns calls which wait for the next daemon. A start can be
# slow, so such a call may fail, but not before its wait is over.
#
# The lines of its files, with times from uptime_ns:
#	exits    K REAPED KEPT_UNTIL   locked keys waited at least until KEPT_UNTIL
#	probes   K SIGNALLED END MESSAGE
# shellcheck shell=bash disable=SC2154 # set by chaos.bash

BRIEF_WAIT_MS=3000
SHORTEST_LEASE_MS=600
CLOCK_STEP_MS=20
NO_DAEMON='not connected|connection abort'
# By node, and only while its daemon ends in a way that makes calls wait.
declare -A SIGNALLED=() KEPT_UNTIL=()
PROBES=()

lets_calls_wait() { # K
	keeps_mount "n$1" && ! is_old_node "$1" && has_reported "n$1" && kernel_resends
}

signal_daemon() { # K SIGNAL
	local now left_ms
	unset "SIGNALLED[$1]"
	if lets_calls_wait "$1"; then
		now=$(uptime_ns)
		left_ms=$(timeout -s KILL 1 cat "$(mnt "n$1")/status/lease" 2>/dev/null |
			awk '$1 == "left_ms" { print $2 }')
		((${left_ms:=0} < SHORTEST_LEASE_MS)) || left_ms=$SHORTEST_LEASE_MS
		SIGNALLED[$1]=$now KEPT_UNTIL[$1]=$((now + (left_ms - CLOCK_STEP_MS) * 1000000))
	fi
	kill "-$2" "$(pid_of "n$1")"
}

run_probe() { # K COMMAND...
	local said
	said=$("${@:2}" 2>&1 >/dev/null)
	echo "$1 ${SIGNALLED[$1]} $(uptime_ns) ${said//$'\n'/ }" >>"$D/probes"
}

probe() { # K COMMAND...
	[ -n "${SIGNALLED[$1]-}" ] || return 0
	spawn run_probe "$@" {WIRE_IN}>&- {WIRE_OUT}>&-
	PROBES+=($!)
}

# Call this when the daemon has been reaped.
probe_outage() { # K
	[ -n "${SIGNALLED[$1]-}" ] || return 0
	echo "$1 $(uptime_ns) ${KEPT_UNTIL[$1]}" >>"$D/exits"
	probe "$1" touch "$(mnt "n$1")/submit/probe-${#PROBES[@]}"
}

# No daemon follows, so every wait must end by itself, also those for kept keys.
outlast_waits() { # K
	local order path pid pids=()
	order=$(awk -v k="$1" '$1 == "began" && $5 == k { last = $2 } END { print last }' "$D/orders")
	for path in keys/k0 "owned/$order"; do
		spawn stat "$(mnt "n$1")/$path" {WIRE_IN}>&- {WIRE_OUT}>&- &>/dev/null
		pids+=($!)
	done
	for pid in "${pids[@]}"; do
		wait_for 10 gone "$pid" || broken "a call on n$1 waits for ever" || return
	done
}

# A later fault of the same node excuses a probe.
probes_have_waited() {
	awk -v wait_ns=$(((BRIEF_WAIT_MS - CLOCK_STEP_MS) * 1000000)) -v no_daemon="$NO_DAEMON" '
		FILENAME ~ /away$/ { node[FNR] = $1; began[FNR] = $2; next }
		$0 ~ no_daemon && $3 < $2 + wait_ns {
			for (i in node)
				if (node[i] == $1 && began[i] > $2 && began[i] <= $3) next
			print "FAIL: too early:", $0
			bad = 1
		}
		END { exit bad }' "$D/away" "$D/probes" >&2
}

check_probes() {
	local pid
	for pid in "${PROBES[@]}"; do
		wait_for 40 gone "$pid" || broken "a probe hangs" || return
	done
	say "of ${#PROBES[@]} calls in restarts, $(grep -cvE "$NO_DAEMON" "$D/probes") got a daemon"
	probes_have_waited || broken "a call has not waited for the next daemon"
}
