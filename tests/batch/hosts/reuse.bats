# SPDX-License-Identifier: MIT
# Which results `map -S` reuses if each host has its own copies of the files.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

@test "separate disks repeat no item, and a changed input is seen wherever its item ran" {
	logins 2
	local k line=(ringfs map -S 'n1,n2' -j1 -k --retry-failed --attempts 1 --workdir /tmp
		--basefile job -- sh job {} '{}.out' ::: a b bad)
	# Each host gets one of the first two items.
	cat >job <<-'EOF'
		[ $1 != bad ] || exec test -e /mnt/work/fixed
		echo $1 >>/mnt/work/ran
		until [ $(wc -l </mnt/work/ran) -ge 2 ]; do sleep 0.1; done
		tee $2 <$1
	EOF
	for k in 1 2; do ann_on $k sh -c 'echo old | tee /tmp/a >/tmp/b'; done
	run -1 as_ann "${line[@]}"
	run -1 as_ann "${line[@]}"
	[[ $output == *'was not compared'*'2 of the results'* ]]
	(($(wc -l <ran) == 2))
	for k in 1 2; do ann_on $k sh -c 'echo new | tee /tmp/a >/tmp/b'; done
	touch fixed
	run -0 --separate-stderr as_ann "${line[@]}"
	output_is <<<$'new\nnew'
}

@test "no job runs again when a host with its own copy of the files takes over as the reader" {
	logins 3
	make_job 4
	sed -i 's|starts|/mnt/work/&|; s|hold|/mnt/work/&|' job
	local k job
	for k in 1 2 3; do ann_on $k sh -c 'cp job /tmp && cd /tmp && touch 1 2 3 4'; done
	seq 4 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j1 -k --workdir /tmp -- ./job
	job=$!
	wait_for 60 has_lines 3 out
	for k in 1 2 3; do
		ann_on $k sh -c 'kill -KILL $(ps -C ringfs -o pid,args | awk "/[[]reader]/ { print \$1 }") 2>&-' && break
	done
	wait_for 60 grep 'ended too early' out.err
	rm hold
	wait $job
	results 4 | cmp - out
	[ "$(wc -l <starts)" = 4 ]
	run -1 grep 'out of date' out.err
}

@test "a kept batch resumes although its ports are taken, and is not discarded silently" {
	logins 3
	local k line=(-S 'n1,n2,n3' --outage 1s -j1 --attempts 1 --basefile cfg -- sh job ::: a b bad)
	cat >job <<-'EOF'
		echo $1 >>ran
		until [ $(wc -l <ran) -ge 2 ]; do sleep 0.1; done
		[ ! -e edit ] || echo >>cfg
		[ $1 != bad ]
	EOF
	as_ann touch cfg a b
	run -1 as_ann ringfs map "${line[@]}"
	for k in 1 2 3; do start_sshd $k -p 7400; done
	run -1 as_ann ringfs map --retry-failed "${line[@]}"
	[[ $output == *'2 of the results'* && $output != *@(warning|discarded)* ]]
	touch edit
	run -1 as_ann ringfs map "${line[@]}"
	[[ $output == *discarded*"'cfg' has changed while the batch ran"* ]]
	(($(wc -l <ran) == 7))
}

@test "a node takes the next port if it loses its own just before it starts" {
	need python3
	logins 2
	echo 'until [ $1 = n1 -o -e taken ]; do sleep 0.1; done; exec ssh "$@"' >slow
	start_as_ann /dev/null out ringfs up --ssh 'sh slow' n1 n2
	local job=$!
	# The agent reserves port 7400 (hexadecimal 1CE8) only for TCP.
	wait_for 30 ann_on 1 grep -q :1CE8 /proc/net/tcp
	wait_for 30 ann_on 1 python3 -c 'import os, signal, socket
s = socket.socket(type=socket.SOCK_DGRAM)
s.bind(("", 7400))
if os.fork() == 0: os.closerange(0, 3); signal.pause()'
	touch taken
	wait $job
	ann_on 1 grep -q :1CE9 /proc/net/udp
}
