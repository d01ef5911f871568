# SPDX-License-Identifier: MIT
# Gives each container a cgroup of its own. Two systemds in one cgroup would put units of
# the same name into the same child, and so find or kill each other's processes.
# shellcheck shell=bash

exec_in_cgroup() { # GROUP/NAME COMMAND...
	local top
	for top in /sys/fs/cgroup{,/unified,/systemd}; do
		[ -e "$top/cgroup.procs" ] || continue
		mkdir -p "$top/$1"
		echo 0 >"$top/$1/cgroup.procs"
	done
	exec "${@:2}"
}

remove_cgroups() { # GROUP
	find /sys/fs/cgroup -type d -path "*/$1*" -delete
}
