# SPDX-License-Identifier: MIT
# The caller is killed before each of its requests, in turn. This takes minutes.
load ../../../helper
load ../../../hosts
load ../../../lib/logins
load ../jobs

at_each_step() { # CHECK COMMAND...
	local n=0 status=137
	need strace
	logins 3
	install_on 1 2 3
	seq 3 >items
	while ((status == 137)); do
		echo "killed at write $((n += 1))"
		run killed_at $n "${@:2}" <items
		"$1" "${@:2}"
		are_bare 1 2 3
	done
	((status == 0 && n > 15))
	echo "# $n steps" >&3
}

prints_all() { # COMMAND...
	as_ann "$@" <items | cmp - items
}

makes_one_ring() { # COMMAND...
	[ "$(as_ann "$@" | grep -c ' voter ')" = 3 ]
	as_ann ringfs down --remove n1 n2 n3
}

@test "after map -S -Q --resume is killed at any step, the same command prints all results and cleans up" {
	at_each_step prints_all ringfs map -S n1,n2,n3 -Q q --resume -k -- echo
}

@test "after up is killed at any step, the same command creates exactly one ring" {
	at_each_step makes_one_ring ringfs up n1 n2 n3
}
