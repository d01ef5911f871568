# SPDX-License-Identifier: MIT
# Checks that the last inotify event for each name agrees with the listing. Load this
# file after helper.bash.
# shellcheck shell=bash

# keys/ and done/ are left out, because their events may be dropped.
LAST_EVENT_DIRS=(owned recover release parked)
declare -gA LAST_EVENT_WATCHERS=()

# Watch the mount of a node from now on, or from when its daemon serves it. Call it after each start.
watch_last_events() { # ID
	end_last_events "$1"
	# shellcheck disable=SC2016 # the inner shell's
	spawn sh -c 'until cat "$0/status/state" >/dev/null; do sleep 0.2; done
		exec inotifywait -qm -e create,delete,move --format "%e %w%f" "$@"' \
		"$(mnt "$1")" "${LAST_EVENT_DIRS[@]/#/$(mnt "$1")/}" \
		>"$BATS_TEST_TMPDIR/events-$1" 2>/dev/null
	LAST_EVENT_WATCHERS[$1]=$!
}

end_last_events() { # ID...
	local id
	for id; do
		[ -n "${LAST_EVENT_WATCHERS[$id]-}" ] || continue
		kill -KILL "${LAST_EVENT_WATCHERS[$id]}"
		wait "${LAST_EVENT_WATCHERS[$id]}"
		unset "LAST_EVENT_WATCHERS[$id]"
	done 2>/dev/null
	return 0
}

# The events of a mount that has ended say nothing about its successor.
last_events_agree() { # ID
	local listed
	listed=$(find "${LAST_EVENT_DIRS[@]/#/$(mnt "$1")/}" -mindepth 1) || return
	awk 'NR == FNR { is_listed[$0]; next }
		/^UNMOUNT/ { delete last }
		/^(CREATE|DELETE|MOVED_)/ && $2 !~ /\/\.[^\/]*$/ { last[$2] = $1 }
		END {
			for (path in last)
				if ((last[path] ~ /CREATE|MOVED_TO/) != (path in is_listed)) {
					print path, "is", (path in is_listed ? "listed" : "missing"),
						"after", last[path]
					bad = 1
				}
			exit bad
		}' <(echo "$listed") "$BATS_TEST_TMPDIR/events-$1"
}
