# SPDX-License-Identifier: MIT
# The advice of `map -S`, `up` and `down` that the tests of its subject do not follow.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

# Run the command that follows START in $output, on the caller's host.
follow() { # START [HOST]
	local line
	line=$(grep -F -e "$1" <<<"$output")
	line=${line#*"$1"}
	as_ann sh -c "${line/HOST*/${2-}}"
}

@test "with -S, the advice to drop a queue's other items spares those of the input" {
	logins 1
	as_ann ringfs up n1
	ann_on 1 ringfs submit -Q q -- 1 '{}' -x
	local line=(ringfs map -S n1 -Q q --resume echo ::: 1)
	run -78 as_ann "${line[@]}"
	follow 'to drop them: '
	run -0 --separate-stderr as_ann "${line[@]}"
	output_is <<<1
	[ "$(ann_on 1 ringfs list -Q q --state parked | wc -l)" = 2 ]
}

@test "the advice to drop a named batch in the ring of up says that its queue stays" {
	logins 1
	as_ann ringfs up n1
	run -1 as_ann ringfs map -S n1 -Q q -j1 --halt 1 false ::: 1 2
	follow 'to drop it, but not its queue: '
	[ "$(as_ann ringfs queues -S n1 | wc -l)" = 1 ]
	[ "$(ann_on 1 ringfs list -Q q | wc -l)" = 2 ]
}

@test "without a mount, -S : runs the batch, and --workdir replaces a directory that a host lacks" {
	logins 1
	run -69 ann_on 1 ringfs map echo ::: a
	[[ $output == *"add '-S :'"* ]]
	[ "$(ann_on 1 ringfs map -S : echo ::: a)" = a ]
	as_ann mkdir /tmp/here
	run -69 as_ann env -C /tmp/here ringfs map -S n1 echo ::: a
	[[ $output == *'name one with --workdir'* ]]
	[ "$(as_ann env -C /tmp/here ringfs map -S n1 --workdir / echo ::: a)" = a ]
	are_bare 1
}

@test "--resume collects a detached named batch after another command was refused" {
	logins 1
	make_job 1
	start_as_ann /dev/null out ringfs map -S n1 -Q q ./job ::: 1
	wait_for 60 has_lines 1 starts
	signal_job KILL $!
	wait $! || true
	run -78 as_ann ringfs map -S n1 -Q q echo ::: 1
	[[ $output == *'repeat its command with --resume'* ]]
	rm hold
	[ "$(as_ann ringfs map -S n1 -Q q --resume ./job ::: 1)" = "$(results 1)" ]
	[ "$(wc -l <starts)" = 1 ]
}

@test "a host of another ring joins after the advised removal, and takes part in a batch of up" {
	logins 3
	as_ann ringfs up n1 n2
	as_ann ringfs up n3
	run -1 as_ann ringfs map -S n1 --attempts 1 test -e ::: fixed
	local line=(ringfs map -S 'n1,n3' "$(grep -oE -- '--resume=[^ ]+' <<<"$output")" test -e ::: fixed)
	run -1 as_ann ringfs up n1 n2 n3
	follow 'that state directory: ' n3
	are_bare 3
	run -1 as_ann "${line[@]}"
	[[ $output == *"add it with 'ringfs up'"* ]]
	as_ann ringfs up n1 n2 n3
	run -1 as_ann "${line[@]}"
	[[ $output != *"'n3'"* ]]
}

@test "a ring without a majority is deleted by the advised command" {
	logins 2
	as_ann ringfs up n1 n2
	as_ann ringfs down n1
	wait_for 60 ann_on 2 grep -vx ready /home/ann/.local/state/ringfs-up/n2/mnt/status/state
	run -1 as_ann ringfs up n2
	follow 'or delete the ring: ' 'n1 n2'
	are_bare 1 2
}

block_port() { # K PORT
	on "$1" nft "add table inet t
		add chain inet t c { type filter hook input priority 0; }
		add rule inet t c iif eth0 tcp dport $2 reject with tcp reset"
}

@test "--port gets past a firewall, and is not advised where it moves no node" {
	need nft
	logins 3
	block_port 1 7400
	block_port 2 7400
	run -1 as_ann ringfs up n1 n2
	[[ $output == *'cannot reach port 7400'*'name an open one with --port'* ]]
	as_ann ringfs up --port 7500 n1 n2
	wait_for 30 ann_on 1 sh -c 'ringfs members | grep n2'
	on 3 nft 'add table inet t
		add chain inet t c { type filter hook output priority 0; }
		add rule inet t c tcp dport 7500 reject with tcp reset'
	run -1 as_ann ringfs up n1 n2 n3
	[[ $output == *'n3 cannot reach port 7500'* && $output != *--port* ]]
	on 3 nft delete table inet t
	as_ann ringfs up n1 n2 n3
}

take_ports() { # K: all that a node tries by default
	spawn nsenter --net="/run/netns/$(host_ns "$1")" perl -MIO::Socket::INET -e '
		@held = map { IO::Socket::INET->new(LocalPort => $_, Listen => 1, ReuseAddr => 1) or die } 7400 .. 7499;
		open F, ">taken"; sleep'
	wait_for 30 test -e taken
}

@test "if no port is free, --port starts a batch, and a node that has peers" {
	logins 2
	as_ann ringfs up n1 n2
	as_ann ringfs down n2
	take_ports 2
	local holder=$!
	run -1 as_ann ringfs up n1 n2
	[[ $output == *'no port is free; name one with --port'* ]]
	run -69 as_ann ringfs map -S n2 echo ::: a
	[[ $output == *'no port is free; name one with --port'* ]]
	[ "$(as_ann ringfs map -S n2 --port 7600 echo ::: a)" = a ]
	as_ann ringfs up --port 7600 n1 n2
	ann_on 2 ringfs submit k
	kill $holder
}

@test "a voter that cannot start is forgotten by the advised command, on a host without ringfs" {
	logins 3
	as_ann ringfs up --outage 1 n1 n2 n3
	as_ann ringfs down n3
	ann_on 3 chmod 0 /home/ann/.local/state/ringfs-up/n3/state/key
	run -1 as_ann ringfs down --remove --force n3
	[[ $output =~ run\ \'([^\']*)\',\ and\ delete\ ([^\;]*) ]]
	local advised=${BASH_REMATCH[1]} dir=${BASH_REMATCH[2]}
	wait_for 60 ann_on 1 sh -c 'ringfs members | grep -E "n3.*(dead|left)"'
	as_ann sh -c "${advised/HOST/n1}"
	ann_on 3 rm -r "$dir"
	run -0 ann_on 1 ringfs members
	[[ $output != *n3* ]]
	as_ann ringfs up n1 n2 n3
	ann_on 3 ringfs submit k
}
