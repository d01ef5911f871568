#!/bin/sh
# Usage: worker.sh DIR, where DIR is a queue or the mount. See ringfs-programming(7).
while :; do
	(cd "$1" && [ -e take ] &&
		{ IFS= read -r job && ship "$job" && mv "$job" done/; } <>take) || sleep 1
done
