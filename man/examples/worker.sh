#!/bin/sh
# Usage: worker.sh DIR, where DIR is a queue or the mount. See ringfs-programming(7).
queue=$1 job='' reaped=''
work() {
	end=submit
	IFS= read -r job <&3 || return
	ship "$queue/$job" & # your work; in the background, so that the trap can run
	if wait $!; then
		end='done'
	else
		echo "ship exited with status $?" >&3
		end=recover
	fi
	reaped=$!
	mv "$queue/$job" "$queue/$end/"
}
stop() {
	[ "$!" = "$reaped" ] || kill $! 2>/dev/null
	wait
	[ ! -f "$queue/$job" ] || mv "$queue/$job" "$queue/$end/"
	exit 0
}
trap stop TERM INT
while :; do
	{ [ -e "$queue/take" ] && work 3<>"$queue/take"; } || sleep 1
done
