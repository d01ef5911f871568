#!/bin/sh
# SPDX-License-Identifier: MIT
# Run COMMAND KEY for each key in MOUNT/recover, with the key's note as standard input.
: "${2:?usage: recover.sh MOUNT COMMAND [ARG]...}"; dir=$(realpath -m -- "$1/recover"); shift
hash inotifywait flock getfattr && ls "$dir" >/dev/null || exit 69
handle() { # The lock takes the key. If COMMAND fails or is killed, the key is offered again.
	case $key in -*) set -- "$@" "./$key" ;; *) set -- "$@" "$key" ;; esac
	flock -n 0 && token=$(getfattr --absolute-names --only-values -n user.ring.token /dev/stdin) &&
		"$@" && finish 3<>"$dir/../ctl"
} 2>&4
finish() { printf 'finish-at %s %s\0' "$token" "$key" >&3; grep -zv '^ok ' <&3 | tr '\0' '\n' >&2; }
while :; do # List the keys after every line from inotifywait, including "Watches established".
	{ { inotifywait -t 1 -e create,moved_to -- "$dir" || [ $? = 2 ]; } <"$dir" || sleep 1; } 2>&1 |
		while read -r _; do for file in "$dir"/*; do
			kill -0 $$ || exit # Stop if the script was killed.
			key=${file##*/}; handle "$@" <"$file"
		done; done 4>&2 2>/dev/null # Another worker may have taken the key: not an error.
done
