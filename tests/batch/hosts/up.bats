# SPDX-License-Identifier: MIT
# `up` and `down`, on hosts that have OpenSSH's server and no ringfs.
load ../../helper
load ../../hosts
load ../../lib/logins

cluster_of() { # K
	ann_on "$1" ringfs status --json | jq -r .cluster
}

# ./old is this program, with 0 as the first digit of its version.
make_old() {
	local version
	version=$(ringfs version | cut -d ' ' -f 2)
	perl -0777 -pe "s/\\Q$version\\E(?=[\\0\\n])/0${version:1}/g" ../bin/ringfs | install /dev/stdin old
}

# bats test_tags=check
@test "up without hosts starts one loopback node, which subcommands find; down keeps its state" {
	logins 1
	run -69 ann_on 1 ringfs submit k
	[[ $output == *"ringfs up"* ]]
	run -0 ann_on 1 ringfs up
	output_is <<</home/ann/.local/state/ringfs-up/n1/mnt
	ann_on 1 grep -q '^address 127.0.0.1:' "$output/peers/self"
	run -0 ann_on 1 ringfs up
	output_is <<</home/ann/.local/state/ringfs-up/n1/mnt
	ann_on 1 ringfs submit k
	ann_on 1 ringfs down
	run -69 ann_on 1 ringfs status
	run -1 ann_on 1 ringfs down --remove
	[[ $output == *"unfinished keys"*"nothing was removed"* ]]
	ann_on 1 env RINGFS=/home/ann/.local/state/ringfs-up/n1/mnt ringfs up
	ann_on 1 ringfs work --once -- true
	run -0 ann_on 1 ringfs map -S : -- echo <<<here
	output_is <<<here
	# A batch that has halted stays in this ring until it is dropped.
	run -1 ann_on 1 ringfs map -S : -j1 --attempts 1 --halt 1 -c 'sleep {}; false' ::: 0 60
	[ -n "$(ann_on 1 ls /home/ann/.local/state/ringfs-up/n1/mnt/queues)" ]
	# shellcheck disable=SC2046 # a command line
	ann_on 1 $(grep -o 'ringfs down .*' <<<"$output")
	[ -z "$(ann_on 1 ls /home/ann/.local/state/ringfs-up/n1/mnt/queues)" ]
	ann_on 1 ringfs down
	ann_on 1 ringfs down --remove
	are_bare 1

	# A ring that the verbs find is printed, and no other is started.
	ann_on 1 sh -c 'mkdir /tmp/m && ringfs mount --state /tmp/s --bind 127.0.0.1:0 /tmp/m'
	run -0 ann_on 1 ringfs up
	output_is <<</tmp/m
}

@test "up restarts a node that has crashed, on the same mount; down removes it, even if it is busy" {
	local mount=/home/ann/.local/state/ringfs-up/n1/mnt
	logins 1
	ann_on 1 ringfs up
	device=$(ann_on 1 stat -c %d $mount)
	for next in up down; do
		ann_on 1 sh -c "kill -KILL \$(cat $mount/../state/lock)"
		wait_for 10 eval '! ann_on 1 ringfs status'
		ann_on 1 ringfs $next
		[ $next = down ] || [ "$(ann_on 1 stat -c %d $mount/keys)" = "$device" ]
	done
	run -1 ann_on 1 grep ringfs /proc/mounts
	ann_on 1 ringfs up
	ann_on 1 sh -c "cd $mount/keys && ringfs down"
	run -1 ann_on 1 grep ringfs /proc/mounts
	wait_for 10 eval '! ann_on 1 sh -c "grep ringfs /proc/[0-9]*/comm"'
}

@test "up fails for another ring whose daemon is dead, and starts no node" {
	logins 1
	ann_on 1 sh -c 'mkdir /tmp/m && ringfs mount --state /tmp/s --bind 127.0.0.1:0 /tmp/m'
	ann_on 1 sh -c 'kill $(cat /tmp/s/lock) && flock /tmp/s/lock true'
	run -69 ann_on 1 ringfs up
	[[ $output == *"'/tmp/m'"*'the daemon is dead'* ]]
	ann_on 1 test ! -e /home/ann/.local/state/ringfs-up
}

# bats test_tags=check
@test "a repeated up restarts stopped nodes and adds new hosts, with a shared home directory" {
	BEFORE_SSHD=([1]='mount --bind /mnt/home /home')
	BEFORE_SSHD[2]=${BEFORE_SSHD[1]} BEFORE_SSHD[3]=${BEFORE_SSHD[1]}
	mkdir -p "$BATS_TEST_TMPDIR/shared/home"
	logins 3
	cp -a "$BATS_TEST_TMPDIR/h1/home/ann" ../home
	ann_on 1 ringfs up
	local ring
	ring=$(cluster_of 1)
	run -0 --separate-stderr ann_on 1 ringfs up : n2
	output_is <<-EOF
		:   voter    /home/ann/.local/state/ringfs-up/n1/mnt
		n2  client   /home/ann/.local/state/ringfs-up/n2/mnt
	EOF
	ann_on 2 sh -c 'ringfs members | grep -q 10.77.0.1:7400'
	[[ $stderr == *"the loss of n1 stops this ring"* ]]
	run -0 ann_on 1 ringfs up : n2 n3
	[ "$(grep -c ' voter ' <<<"$output")" = 3 ]
	local key
	key=$(awk '/^ringfs-key/ { print $2 }' ../home/ann/.local/state/ringfs-up/n2/state/key)
	run -1 root_on 2 sh -c 'grep -lsFf - /proc/[0-9]*/cmdline /proc/[0-9]*/environ | grep .' <<<"$key"

	halt_host 1
	run -1 as_ann ringfs up n1 n2 n3
	[[ $output == *"'n1': cannot log in"*"n2  voter"*"n3  voter"* ]]
	boot 1
	as_ann ringfs down n2 n3
	as_ann ringfs up n3 n2 n1
	[ "$(cluster_of 1)" = "$ring" ]
	[ "$(cluster_of 3)" = "$ring" ]

	# A batch uses this ring, and leaves it as it was.
	run -0 as_ann ringfs map -S n1,n2,n3 -- sh -c 'ringfs status --json | jq -r .cluster' <<<x
	output_is <<<"$ring"
	[ -z "$(ann_on 1 ls /home/ann/.local/state/ringfs-up/n1/mnt/queues)" ]

	as_ann ringfs down --remove n3
	are_bare 3
	as_ann ringfs down --remove n2
	ann_on 1 ringfs submit k
	run -1 as_ann ringfs down --remove n1
	as_ann ringfs down --remove --force n1
	are_bare 1 2
	[ "$(ls -A ../home/ann)" = .ssh ]
}

@test "up bootstraps no second ring while a member is down or refuses the login" {
	logins 3
	as_ann ringfs up n1
	local ring
	ring=$(cluster_of 1)
	halt_host 1
	run -1 as_ann ringfs up n1 n2 n3
	[[ $output == *"no ring is founded, since n1 may have one"* ]]
	run -1 as_ann ringfs up n3 n2 n1
	[[ $output == *"no ring is founded, since n1 may have one"* ]]
	boot 1
	ann_on 1 mv /home/ann/.ssh/authorized_keys keys
	run -1 as_ann ringfs up n2 n1
	[[ $output == *"Permission denied"*"no ring is founded"* ]]
	ann_on 1 mv keys /home/ann/.ssh/authorized_keys
	root_on 1 mount -t tmpfs -o size=100k none /var/tmp
	run -1 as_ann ringfs up n2 n1
	[[ $output == *"no room for the program"*"no ring is founded"* ]]
	root_on 1 umount /var/tmp
	are_bare 2 3
	run -1 as_ann ringfs down --remove n1
	[[ $output == *"'ringfs up' starts it"* ]]
	as_ann ringfs up n1 n2
	[ "$(cluster_of 2)" = "$ring" ]
}

@test "unusable hosts without state do not prevent a new ring" {
	BEFORE_SSHD=([1]='chmod 600 /dev/fuse' [2]='mount -t tmpfs -o size=100k none /var/tmp')
	logins 3
	run -1 --separate-stderr as_ann ringfs up n1 n2 n3
	output_is <<<"n3  voter    /home/ann/.local/state/ringfs-up/n3/mnt"
	[[ $stderr == *"'n1': no FUSE"* && $stderr == *"'n2': no room"* ]]
	are_bare 1 2
}

@test "a host with the state of another ring is reported, and keeps that state" {
	logins 3
	as_ann ringfs up n1
	as_ann ringfs up --port 7500 n1 n2
	as_ann ringfs up --ssh 'ssh -l ann' n3
	local ring
	ring=$(cluster_of 3)
	run -1 as_ann ringfs up n3 n1 n2
	[[ $output == *"'n3': it has a state of another ring"*"n1  voter"* ]]
	[ "$(cluster_of 3)" = "$ring" ]
	ann_on 2 sh -c 'ringfs members | grep -q 10.77.0.1:7500'
	run -1 as_ann ringfs up --ssh no-such-ssh n1
	[[ $output == *"install ssh, or name another with --ssh"* ]]
}

@test "up and down keep a damaged state directory, and bootstrap no second ring" {
	logins 2
	local state=/home/ann/.local/state/ringfs-up/n1/state
	ann_on 1 ringfs up
	ann_on 1 ringfs submit k
	ann_on 1 ringfs down
	ann_on 1 mv $state/identity identity
	run -1 ann_on 1 ringfs up
	[[ $output == *identity* ]]
	run -1 ann_on 1 ringfs down --remove
	[[ $output == *"unfinished keys"*"nothing was removed"* ]]
	run -1 ann_on 1 ringfs up n2 :
	[[ $output == *"no ring is founded, since n1 may have one"* ]]
	# So it is after `repair`, until the node has joined again.
	ann_on 1 mv $state/started started
	ann_on 1 ringfs down
	run -1 ann_on 1 ringfs down --remove
	ann_on 1 mv identity started $state
	ann_on 1 ringfs up
	run -0 ann_on 1 ringfs list
	output_is <<<k
}

@test "up upgrades an old node in place, sends no binary to a host that has it, and avoids network filesystems" {
	BEFORE_SSHD=([1]='mount -t ramfs none /home/ann/.local; chown ann /home/ann/.local'
		[2]='mount -c --bind /mnt/bin /usr/local/bin')
	mkdir -p "$BATS_TEST_TMPDIR/shared/skel/.local"
	logins 2
	local version pid
	version=$(ringfs version | cut -d ' ' -f 2)
	make_old
	run -0 --separate-stderr as_ann ./old up n1
	output_is <<<"n1  voter    /var/tmp/ringfs-$ANN-n1-up/mnt"
	[ "$(ann_on 1 ringfs status --json | jq -r .version)" = "0${version:1}" ]
	pid=$(ann_on 1 cat "/var/tmp/ringfs-$ANN-n1-up/state/lock")
	as_ann ringfs up n1 n2
	[ "$(ann_on 1 ringfs status --json | jq -r .version)" = "$version" ]
	[ "$(ann_on 1 cat "/var/tmp/ringfs-$ANN-n1-up/state/lock")" = "$pid" ]
	ann_on 2 test ! -e "/var/tmp/ringfs-$ANN-n2-up/ringfs"
	as_ann ringfs down --remove n1 n2
	run -0 --separate-stderr ann_on 2 env XDG_STATE_HOME=/tmp/xdg ringfs up
	output_is <<</tmp/xdg/ringfs-up/n2/mnt
}

@test "up compares versions by their numbers, and downgrades only a stopped node" {
	local version v
	logins 1
	version=$(ringfs version | cut -d ' ' -f 2)
	for v in 1.9 1.10; do
		perl -0777 -pe "s/\\Q$version\\E(?=\\0)/pack 'a${#version}', '$v'/ge" ../bin/ringfs |
			install /dev/stdin "v$v"
	done
	as_ann ./v1.9 up n1
	as_ann ./v1.10 up n1
	[ "$(ann_on 1 ringfs status --json | jq -r .version)" = 1.10 ]
	as_ann ./v1.9 up n1
	[ "$(ann_on 1 ringfs status --json | jq -r .version)" = 1.10 ]
	as_ann ./v1.9 down n1
	as_ann ./v1.9 up n1
	[ "$(ann_on 1 ringfs status --json | jq -r .version)" = 1.9 ]
}

@test "up stops no daemon whose log is damaged, neither to upgrade it nor to move it" {
	logins 3
	make_old
	as_ann ./old up n1
	as_ann ringfs up n2
	local k segments ports=([1]=7400 [2]=7500)
	for k in 1 2; do
		ann_on $k sh -c "cd ~/.local/state/ringfs-up/n$k/mnt/submit && seq 200 | xargs touch"
		segments=("../../h$k/home/ann/.local/state/ringfs-up/n$k/state/wal"/*.seg)
		printf damaged | dd of="${segments[0]}" bs=1 seek=8200 conv=notrunc
		run -1 as_ann ringfs up --port "${ports[k]}" n$k n3
		[[ $output == *"its node was not upgraded"*"backup --stale"* ]]
		[[ $output == *"'n3': it cannot join"* && $output != *--remove* ]]
		[ "$(ann_on $k ./old list | wc -l)" = 200 ]
	done
}

@test "up restarts no daemon that refuses the upgrade, and its advice keeps the data" {
	local dir=/home/ann/.local/state/ringfs-up/n1 pid
	logins 1
	make_old
	ann_on 1 ./old up :
	ann_on 1 ./old submit k
	ann_on 1 sh -c "echo kept >$dir/mnt/model/name"
	pid=$(<../../h1$dir/state/lock)
	rm old
	run -1 ann_on 1 ringfs up :
	[[ $output == *"its node was not upgraded"*"'ringfs down'"* ]]
	run -1 ann_on 1 ringfs up --port 7500 :
	[ "$(<../../h1$dir/state/lock)" = "$pid" ]
	ann_on 1 ringfs backup --stale saved
	ann_on 1 ringfs down
	ann_on 1 ringfs up :
	[ "$(ann_on 1 ringfs list)" = k ]
	[ "$(ann_on 1 cat $dir/mnt/model/name)" = kept ]
}

@test "up stops no job of a daemon that refuses the upgrade during a long request" {
	local job call
	logins 2
	make_old
	as_ann ./old up n1 n2
	echo ': >$1.begun; while [ -e hold ]; do sleep 0.2; done; echo finished' >task
	ann_on 1 ./old serve report -- sh task handler 3>&- &
	wait_for 30 ann_on 2 ./old call report .n1 </dev/null
	rm handler.begun
	: >hold
	ann_on 1 ./old once nightly -- sh task job >job.out 3>&- &
	job=$!
	ann_on 2 ./old call report .n1 </dev/null >call.out 3>&- &
	call=$!
	wait_for 30 test -e job.begun -a -e handler.begun
	run -1 as_ann ringfs up n1 n2
	[[ $output == *"'n1': its node was not upgraded"*"continues as before"* ]]
	rm hold
	wait $job
	wait $call
	[ "$(cat job.out call.out | xargs)" = 'finished finished' ]
	as_ann ringfs up n1 n2
	[[ $(ann_on 1 ringfs status --json | jq -r .version) == [1-9]* ]]
}

@test "up upgrades an old node that has no quorum until the other hosts have started" {
	logins 3
	make_old
	as_ann ./old up --outage 1 n1 n2 n3
	as_ann ringfs down n2 n3
	as_ann ringfs up n1 n2 n3
	[[ $(ann_on 1 ringfs status --json | jq -r .version) == [1-9]* ]]
}

@test "a work directory that an old agent removes during the binary's transfer is created again" {
	BEFORE_SSHD=([1]='mount -t tmpfs none /usr/local/bin')
	logins 1
	root_on 1 install /dev/stdin /usr/local/bin/head <<-'EOF'
		#!/bin/sh
		! mkdir /mnt/work/removed || rm -r /var/tmp/ringfs-*
		exec /usr/bin/head "$@"
	EOF
	as_ann ringfs up n1
	[ -d removed ]
}

@test "an agent that starts while its work directory is being removed waits, and creates it again" {
	logins 1
	cat >remover <<-'EOF'
		place=/var/tmp/ringfs-$(id -u)-$(uname -n)-up
		mkdir -m 700 "$place" && exec flock "$place" sh -c '
			echo locked
			until grep -q -- "-> FLOCK .*:$(stat -c %i "$0") " /proc/locks; do sleep 0.1; done
			[ -x "$0/ringfs" ] && rm -r "$0"' "$place"
	EOF
	ann_on 1 sh <remover >said 3>&- &
	local remover=$!
	wait_for 20 test -s said
	as_ann ringfs up n1
	wait $remover
}
