#!/bin/sh
# Usage: sessions.sh DIR, where DIR is a queue with spread=even. Each session
# counts, and saves its count as a checkpoint. See ringfs-programming(7).
# As process 1 of a container, this script cannot give its sessions back.
queue=$1 pids=

give_back() {
	mv "$queue/$path" "$queue/submit/"
	exit
}

serve() { # PATH
	trap give_back TERM
	key=${1##*/} tmp=${1%/*}/.tmp
	count=$(cat "$1") || exit
	while [ -e "$1" ] && [ ! -e "$queue/release/$key" ]; do
		kill -0 $$ 2>/dev/null || give_back # $$ is the main process.
		sleep 0.5 # your work
		count=$((count + 1))
		echo "$count" >"$tmp" && mv "$tmp" "$1" || exit
		echo "$key $count"
	done
}

# A background command inherits descriptor 3, but not the standard input.
start_session() {
	IFS= read -r path <&3 && (serve "$queue/$path" &)
}

trap 'kill $pids 2>/dev/null; exit 0' TERM INT
for _ in 1 2 3 4 5 6 7 8; do # This many sessions can move here at a time.
	while kill -0 $$ 2>/dev/null; do
		{ [ -e "$queue/take" ] && start_session 3<>"$queue/take"; } || sleep 1
	done &
	pids="$pids $!"
done
wait
