#!/bin/sh
# SPDX-License-Identifier: MIT
# Run COMMAND KEY for each key in MOUNT/recover. COMMAND gets the key's note as
# standard input, and can save its progress by writing to the file $RINGFS_NOTE.
: "${2:?usage: recover.sh MOUNT COMMAND [ARG]...}"
root=$(realpath "$1") || exit 69
shift
hash "$1" inotifywait flock getfattr || exit 69
ls "$root/recover" >/dev/null || exit 69

attempt_path() { # of the open key; a daemon before 1.4.0 has only the key's name
	[ -d "$root/.attempts" ] || { echo "owned/$key"; return; }
	getfattr --absolute-names --only-values -n user.ring.path /dev/fd/9
}

take_key() { # unless another worker has it
	flock -n 9 || return
	path=$(attempt_path) || return
	export RINGFS_NOTE="$root/${path%/*}/$key"
	cat <&9 >"$tmp/note"
}

work_on_key() { # COMMAND...
	{ command exec 9<"$root/recover/$key"; } 2>/dev/null || return
	take_key || return
	argument=$key
	case $key in -*) argument=./$key ;; esac # It must not look like an option.
	exec "$@" "$argument" <"$tmp/note" &
	wait $! || return
	cat <&9 >/dev/null 2>&1 || return # This fails if the key has been lost.
	rm -f "$RINGFS_NOTE"              # Finish the key.
}

watch() { # for one second, so that a new mount is noticed
	inotifywait -t 1 -e create,moved_to "$root/recover"
	[ $? != 1 ]
}

queue_is_removed() { # It is missing, and not because the daemon is down.
	[ ! -d "$root" ] || return
	grep -qsx ready "${root%/queues/*}/status/state" || return
	[ ! -d "$root" ]
}

terminate_descendants() { # PID
	# shellcheck disable=SC2013
	for child in $(cat /proc/"$1"/task/*/children); do
		kill -STOP "$child" # It must not start another process now.
		(terminate_descendants "$child")
		kill -TERM "$child"
		kill -CONT "$child"
	done
}

stop() {
	trap '' HUP INT QUIT TERM
	terminate_descendants $$ 2>/dev/null
	wait
	# If a key is ours, give it back without counting a failure.
	take_key 2>/dev/null && mv -f "$RINGFS_NOTE" "$root/submit/"
	exit 0
}

tmp=$(mktemp -d) || exit 69
trap 'rm -r "$tmp"' EXIT
trap stop HUP INT QUIT TERM
mkfifo "$tmp/events" || exit 69

until queue_is_removed; do
	# Holding recover/ open tells the cluster that a worker is waiting here.
	{ watch <"$root/recover" || sleep 1; } >"$tmp/events" 2>&1 &
	while read -r _; do # Any line is a reason to look, even "Watches established".
		for file in "$root"/recover/*; do
			key=${file##*/}
			work_on_key "$@"
			exec 9<&- # If the key is not finished, this counts as a failure.
		done
	done <"$tmp/events"
	wait
done
echo "recover.sh: $root: the queue has been removed" >&2
exit 69
