# SPDX-License-Identifier: MIT
# --outage, on hosts that have OpenSSH's server.
load ../../helper
load ../../hosts
load ../../lib/logins

@test "--outage sets the lease of a new ring, and an existing ring keeps its own" {
	logins 1
	# shellcheck disable=SC2016 # the host's shell expands it
	local show=(-c 'grep {} "$RINGFS/status/limits"' ::: lease_ms)
	[ "$(as_ann ringfs map -S n1 "${show[@]}")" = "lease_ms 40000" ]
	as_ann ringfs up --outage 2m n1
	as_ann ringfs down n1
	as_ann ringfs up n1
	[ "$(as_ann ringfs map -S n1 "${show[@]}")" = "lease_ms 130000" ]
	as_ann ringfs down --remove n1
	run -64 as_ann ringfs up --outage 10m n1
	run -64 as_ann ringfs map --outage 1m echo ::: 1
}

@test "up waits for the lease of a host that has rebooted" {
	logins 2
	as_ann ringfs up --outage 7s n1 n2
	power_off 2
	boot 2
	root_on 2 sh -c 'cd /proc/sys/kernel/random && cat uuid >/tmp/id && mount --bind /tmp/id boot_id'
	run -0 as_ann ringfs up n1 n2
	[[ $output == *"n2  client"* ]]
}
