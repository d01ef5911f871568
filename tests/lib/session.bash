# SPDX-License-Identifier: MIT
# Helpers for tests of how `work` holds top-level keys. Load this file after cluster.bash.
# shellcheck shell=bash disable=SC2016,SC2034 # inner shells; variables for tests

# A command that adds its key and pid to $RAN, and runs until end_commands.
HOLD='echo "$0 $$" >>"$RAN"; until [ -e "$RAN.$0.end" ]; do sleep 0.05; done'

end_commands() { # KEY...
	local key
	for key; do : >"$RAN.$key.end"; done
}

start_work() { # ID ARG...
	spawn "$RINGFS_BIN" work -m "$(mnt "$1")" "${@:2}" 2>>"$(log_of work)"
	WORKERS+=($!)
}

stop_work() {
	local pid
	kill "${WORKERS[@]}"
	for pid in "${WORKERS[@]}"; do wait "$pid"; done
	WORKERS=()
}

open_session() { # N: open a session of $M as descriptor 8, and ask for N keys
	exec 8<>"$M/ctl"
	printf 'worker\nwant n=%s:%s\n' "${#1}" "$1" >&8
}

send_about() { # KEY WORD: send that session a record with the token of KEY
	local token
	token=$(attribute "$M" "$1" token)
	echo "$2 token=${#token}:$token" >&8
}

is_held_by() { # KEY FILE: the command of KEY runs, and has inherited this file
	local pid
	pid=$(sed -n "s/^$1 //p" "$RAN")
	[[ -n $pid && $(readlink "/proc/$pid/fd/"*) == *"/mnt/$2"* ]]
}
