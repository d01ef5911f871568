#!/bin/sh
# SPDX-License-Identifier: MIT
# Run COMMAND KEY for each key in MOUNT/recover, with the key's note as standard input.
: "${2:?usage: recover.sh MOUNT COMMAND [ARG]...}"
dir=$(realpath -m -- "$1/recover"); shift
hash "$1" inotifywait flock getfattr && ls "$dir" >/dev/null || exit 69

watch()  { inotifywait -t 1 -e create,moved_to "$dir" || [ $? = 2 ]; } # 2 is a timeout
take()   { flock -n 0 && getfattr --absolute-names --only-values -n user.ring.token /dev/stdin; }
run()    { case $key in -*) command "$@" "./$key" ;; *) command "$@" "$key" ;; esac; }
finish() { printf 'finish-at %s %s\0' "$token" "$key" >&0; grep -zv '^ok ' | tr '\0' '\n' >&2; }

while :; do # List the keys after every line from inotifywait, even "Watches established".
	{ watch <"$dir" || sleep 1; } 2>&1 | while read -r _; do
		for file in "$dir"/*; do
			key=${file##*/}; kill -0 $$ || exit # Stop if the script was killed.
			{ token=$(take) && run "$@" && finish <>"$dir/../ctl"; } <"$file" 2>&4
		done 4>&2 2>/dev/null # Skip a key silently if another worker has taken it.
	done
done
