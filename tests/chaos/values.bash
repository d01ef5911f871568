# SPDX-License-Identifier: MIT
# The part of chaos.bash that concerns values: their load, the faults of their disks, and
# the check that they survive (values.py).
# shellcheck shell=bash disable=SC2154 # set by chaos.bash

declare -A COPIED=() # when the records of each node were copied

write_values() { # K: the writer's pid is in $!
	spawn "$HERE/chaos/values.py" write "n$1" "$(mnt "n$1")/model" "$D/values" \
		{WIRE_IN}>&- {WIRE_OUT}>&-
}

note_lost_values() { # K SINCE
	echo "lost n$1 $2 $EPOCHREALTIME" >>"$D/values"
}

# Call this before each start of a node, which may have lost its state.
copy_records() { # K
	rm -rf "$D/records-$1"
	COPIED[$1]=$EPOCHREALTIME
	if [ -d "$D/n$1/state/gossip" ]; then
		cp -a "$D/n$1/state/gossip" "$D/records-$1"
	else
		note_lost_values "$1" 0
	fi
}

# Give a stopped node the records with which it last started.
revert_records() { # K
	rm -rf "$D/n$1/state/gossip"
	[ ! -d "$D/records-$1" ] || mv "$D/records-$1" "$D/n$1/state/gossip"
	note_lost_values "$1" "${COPIED[$1]-0}"
}

values_survive() { # MOUNT...
	wait_for 60 "$HERE/chaos/values.py" check "$D/values" "${@/%//model}"
}
