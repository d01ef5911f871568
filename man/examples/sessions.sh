#!/bin/sh
# Usage: sessions.sh DIR, where DIR is a queue with spread=even. Each session
# counts, and saves its count as a checkpoint. See ringfs-programming(7).
serve() { # PATH
	key=${1##*/} tmp=${1%/*}/.tmp
	count=$(cat "$1") || exit
	until [ -e "release/$key" ]; do
		sleep 0.5 # your work
		count=$((count + 1))
		echo "$count" >"$tmp" && mv "$tmp" "$1" || exit
		echo "$key $count"
	done
}

# A background command inherits descriptor 3, but not the standard input.
while :; do
	(cd "$1" && [ -e take ] &&
		{ IFS= read -r path <&3 && { serve "$path" & } } 3<>take) || sleep 1
done
