#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The bootstrap with names, and with machines that have several addresses.

load ../helper
load members
load ../hosts
load bootstrap

# Start node N, whose /etc/hosts is the file hosts.N. ON may name its host. A holder would
# keep its mount namespace, which nothing else can reach.
boot_named() { # N [ARG...]
	need root unshare
	echo 'hosts: files' >nsswitch.conf
	cat >"named.$1" <<-EOF
		mount --bind hosts.$1 /etc/hosts &&
		mount --bind nsswitch.conf /etc/nsswitch.conf &&
		RESOLV_MULTI=on exec "\$@"
	EOF
	ON="${ON-} unshare --mount sh named.$1" BIND=${BIND:-$NET.$1:7411} \
		launch_node "n$1" --config conf --no-wait -o persistent=no "${@:2}"
}

boot_on_host() { # K [ARG...]: the node listens on all addresses
	ON="nsenter --net=/run/netns/$(host_ns "$1")" BIND=${BIND:-0.0.0.0:7411} \
		boot_named "$@"
}

serve_together() { # N...
	local i
	for i; do wait_for 20 grep -x ready "$(mount_of "$i")/status/state"; done
	same_cluster "$@"
}

@test "a name that is not resolved prevents a cluster until it is" {
	configure 1 2 3
	echo 'join = late:7411' >>conf
	for i in 1 2 3 4; do
		: >hosts.$i
		boot_named $i
	done
	for i in 1 2 3; do waits $i "'late:7411' is not resolved yet"; done
	for i in 1 2 3 4; do echo "$NET.4 late" >>hosts.$i; done
	serve_together 1 2 3 4
}

@test "a host name counts as all of its addresses" {
	configure
	echo 'join = ring:7411' >>conf
	for i in 1 2 3 4; do printf "$NET.%d ring\n" 1 2 3 4 >hosts.$i; done
	for i in 1 2 3; do boot_named $i; done
	waits 1 "no answer from $NET.4:7411"
	boot_named 4
	serve_together 1 2 3 4
}

@test "a list of more than 255 addresses is not used" {
	hosts 1
	NET=10.78.0
	on 1 ip route add local "$NET.0/24" dev lo
	configure
	echo 'join = ring:7411' >>conf
	printf "$NET.%d ring\n" {0..255} >hosts.1
	boot_on_host 1 --expect 1
	waits 1 'more than 255 addresses'
	printf "$NET.%d ring\n" {1..255} >hosts.1
	serve_together 1
}

# Three absent machines make the round last six seconds. All addresses are equally
# far from host 1, so that getaddrinfo() does not sort them.
@test "a round asks every address although the name server changes their order" {
	hosts 2
	NET=10.77.0
	on 2 ip addr add "$NET.200/24" dev eth0
	configure
	echo 'join = ring:7411' >>conf
	: >hosts.2
	boot_on_host 2
	reason_has 2 'not resolved'
	printf "$NET.%d ring\n" 201 202 203 200 >hosts.1
	boot_on_host 1
	wait_for 20 grep -E 'not all listed nodes|no answer' "$(mount_of 1)/status/reason"
	printf "$NET.%d ring\n" 200 201 202 203 >hosts.1
	reason_has 1 'no answer from'
	run -1 grep -F "$NET.200:7411" "$(mount_of 1)/status/reason"
}

@test "a node with two listed addresses counts once" {
	hosts 2
	NET=10.77.0
	on 2 ip addr add "$NET.102/24" dev eth0
	configure 1 2 102
	for k in 1 2; do
		: >hosts.$k
		boot_on_host $k
	done
	for k in 1 2; do waits $k 'fewer than the 3 nodes'; done
	waits 1 "$NET.2:7411 and $NET.102:7411 belong to one node"
}

@test "machines agree although they know each other by different addresses" {
	hosts 3
	NET=10.77.0
	configure
	echo 'join = n1:7411 n2:7411 n3:7411' >>conf
	for k in 1 2 3; do
		on $k ip addr add 172.17.0.1/16 dev lo # as on a bridge of containers
		on $k ip addr add "$NET.10$k/24" dev eth0
		printf '%s\n' "172.17.0.1 n$k" "$NET.1 n1" "$NET.102 n2" "$NET.3 n3" >hosts.$k
	done
	echo "$NET.103 n3" >>hosts.1
	for k in 1 2; do boot_on_host $k; done
	reason_has 2 "no answer from $NET.3:7411"
	boot_on_host 3
	serve_together 1 2 3
	grep -x "address $NET.1:7411" "$(mount_of 1)/peers/self"
}

@test "a node recognizes its link-local address, but not that of another machine" {
	hosts 2
	for k in 1 2; do on $k ip addr add "fe80::$k/64" dev eth0 nodad; done
	configure
	echo 'join = own:7411' >>conf
	printf '%s own\n' fd77::1 fe80::1 fe80::2 >hosts.1
	BIND='[::]:7411' boot_on_host 1 --expect 1
	reason_has 1 'no answer from [fe80::2]:7411'
	printf '%s own\n' fd77::1 fe80::1 >hosts.1
	serve_together 1
}
