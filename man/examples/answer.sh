#!/bin/sh
# Usage: answer.sh MOUNT CMD PROG [ARG]...
# PROG reads the request and writes the answer. Its last argument is the key.
mount=$1 cmd=$2
shift 2

# The open waits for a request, and fails if the daemon is gone.
# The status "-" gives the caller an error if this script is killed.
while {
	setfattr -n user.ring.status -v - /dev/fd/3
	key=$(getfattr --absolute-names --only-values -n user.ring.key /dev/fd/3)
	"$@" "$key" <&3 >&3
	setfattr -n user.ring.status -v $? /dev/fd/3
	:
} 3<>"$mount/serve/$cmd"; do :; done
exit 69
