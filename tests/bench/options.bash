# SPDX-License-Identifier: MIT
# What a persistent mount and --recover-after cost, and how soon they recover a key, for
# cluster.bash.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
N_RECOVERIES=${N_RECOVERIES:-5}

stop_options() {
	must unmount_nodes
	rm -rf "${D:?}"/[npr][123]
}

# Three clusters run side by side.
claims_with_options() {
	local i prefix
	start_beside n -o persistent=no
	start_beside p
	start_beside r --recover-after 1h
	for ((i = 0; i < 21; i++)); do
		for prefix in n p r; do
			sample $prefix "$(claim_and_finish "$(follower_beside $prefix)" 100)"
		done
	done
	versus "claim and finish on a follower, with a persistent mount" p n us "without" "<=1.1"
	versus "the same with --recover-after" r p us "without" "<=1.1"
	stop_options
}

# The application claims a key, and holds a lock on it until it is killed.
kill_application() { # DIR KEY
	local pid
	must touch "$1/keys/$2"
	spawn flock --no-fork "$1/owned/$2" sh -c 'echo >"$0"; exec sleep 60' "$D/stamps"
	pid=$!
	read -rt 10 _ <&"$STAMPS" || die "the application does not get its lock"
	sleep 0.3
	until_stamp application kill -KILL $pid
	wait $pid 2>/dev/null
	must wait_for 10 test ! -e "$1/keys/$2"
}

killed_applications() {
	local i k
	start_beside r --recover-after 1s
	for k in 1 2 3; do
		start_script $SCRIPT "$(mnt r$k)" bash -c "$STAMP" "$D/stamps"
	done
	for ((i = 0; i < N_RECOVERIES; i++)); do
		kill_application "$(follower_beside r)" "k$i"
	done
	stop_scripts
	limit "from a killed application to the handler of recover.sh, --recover-after 1s" \
		"$(median application)" ms
	stop_options
}

# The clock starts with the new daemon. recover.sh has run since before the crash.
restart_daemon() { # ID KEY [OPTION...]
	must touch "$(mnt "$1")/keys/$2"
	sleep 0.3
	crash_node "$1"
	sleep "0.$((RANDOM % 9 + 1))" # not in step with the script's own pauses
	until_stamp "restart $1" launch_node "$1" "${@:3}"
	must wait_for 10 test ! -e "$(mnt "$1")/keys/$2"
}

restarted_daemons() {
	local i id
	must start_node n1 -o persistent=no
	must start_node p1
	for id in n1 p1; do
		start_script $SCRIPT "$(mnt $id)" bash -c "$STAMP" "$D/stamps"
	done
	for ((i = 0; i < N_RECOVERIES; i++)); do
		restart_daemon p1 "k$i"
		restart_daemon n1 "k$i" -o persistent=no
	done
	stop_scripts
	versus "from a daemon restart to that handler, one node with a persistent mount" \
		"restart p1" "restart n1" ms "a node without it"
	stop_options
}

options() {
	local SCRIPTS=() STAMPS
	open_stamps
	claims_with_options
	killed_applications
	restarted_daemons
}
