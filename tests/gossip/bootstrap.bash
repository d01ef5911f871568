# SPDX-License-Identifier: MIT
# Helpers for nodes nN that share one configuration file with new, join and expect.
# Their folders are in the working directory. Load this file after helper.bash.
# shellcheck shell=bash

# Node N listens at $NET.N, a loopback address of this test.
configure() { # N...: the listed nodes
	local i
	NET=${NET:-127.$((BASHPID / 250 % 250 + 1)).$((BASHPID % 250))}
	[ -e key ] || ringfs keygen key
	{
		printf '%s\n' "key-file = $PWD/key" 'new = yes' 'expect = 3'
		for i; do echo "join = $NET.$i:7411"; done
	} >conf
}

boot() { # N [ARG...]
	BIND=$NET.$1:7411 launch_node "n$1" --config conf "${@:2}"
}

same_cluster() { # N...
	local i
	[ "$(for i; do grep ^cluster "n$i/state/identity"; done | sort -u | wc -l)" = 1 ]
}

one_cluster() { # N...
	local i
	for i; do started "n$i"; done
	same_cluster "$@"
}

is_empty() { # N
	grep -x 'cluster 0*' "n$1/state/identity"
}

node_id() { # N
	grep ^node "n$1/state/identity"
}

# The reason is logged after 10 seconds, which is enough to create a cluster.
waits() { # N TEXT
	wait_for 20 grep -F -- "$2" "$(log_of "n$1")"
	is_empty "$1"
}

mount_of() { # N, also if it has its own mount namespace
	echo "/proc/$(pid_of "n$1")/root$PWD/n$1/mnt"
}

reason_has() { # N TEXT, for a node with --no-wait
	wait_for 20 grep -F -- "$2" "$(mount_of "$1")/status/reason"
}

# Nodes 1 and 2 vote for node 3, which fails while it creates the cluster. Its
# backup makes it the candidate. Arguments are the programs of the three nodes.
lose_creator() { # [PROGRAM PROGRAM PROGRAM]
	local i
	RINGFS_BIN=${3-$RINGFS_BIN} one_node
	ringfs backup file
	configure 1 2 3
	RINGFS_BIN=${3-$RINGFS_BIN} boot 3 --no-wait --restore file
	reason_has 3 'no answer from'
	mkdir n3/state/restored
	for i in 1 2; do RINGFS_BIN=${!i-$RINGFS_BIN} boot $i --no-wait; done
	wait_for 20 gone "$(pid_of n3)"
	rm n3.pid
}
