# SPDX-License-Identifier: MIT
# The same `map -S`, run again and again, on hosts that fail.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

@test "a run is refused while a batch of its command runs detached, until --fresh or --resume" {
	logins 3
	make_job 2
	local resume line=(-S 'n1,n2,n3' -j1 -k ./job :::)
	start_as_ann /dev/null first env --default-signal=HUP ringfs map "${line[@]}" 1 2
	wait_for 60 has_lines 2 starts
	# A batch that has its caller does not count.
	as_ann ringfs map "${line[@]}" 0
	signal_job HUP $!
	wait $! || true
	run -78 as_ann ringfs map "${line[@]}" 1 2
	[[ ${#lines[@]} == 1 && $output == *--fresh* ]]
	resume=$(grep -oE -- '--resume=[^ ]+' <<<"$output")
	[ "$(as_ann ringfs queues -S n1,n2,n3 | wc -l)" = 2 ]
	as_ann ringfs map --fresh "${line[@]}" 0
	as_ann ringfs map -S n1,n2,n3 ./job {} other ::: 0
	rm hold
	wait_for 60 is_listed '2 of 2 done'
	as_ann ringfs map "${line[@]}" 0
	run -0 --separate-stderr as_ann ringfs map "$resume" "${line[@]}" 1 2
	results 2 | output_is
	[ "$(cut -d ' ' -f 1 starts | sort | xargs)" = '0 0 0 0 1 2' ]
	are_bare 1 2 3
}

is_listed() { # PATTERN
	as_ann ringfs queues -S n1 | grep -e "$1"
}

@test "a host keeps 16 abandoned batches of a command: those with the most results, besides one that runs" {
	logins 1
	install_on 1
	make_job 9
	echo '[ $1 != 0 ]' >>job
	local i line=(ringfs map -S n1 --fresh ./job :::)
	start_as_ann /dev/null first "${line[@]}" 9
	wait_for 60 has_lines 1 starts
	signal_job KILL $!
	wait $! || true
	run -1 as_ann "${line[@]}" 0 1 2 3
	for i in {1..18}; do run -1 as_ann "${line[@]}" 0 1; done
	[ "$(as_ann ringfs queues -S n1 | sed 1d | wc -l)" = $((16 + 2)) ]
	is_listed '3 of 4 done'
	is_listed ' detached '
	root_on 1 pgrep -x job
}

@test "a broken host fails few items, none runs twice, and the summary names the host" {
	logins 2
	install /dev/stdin job <<-'EOF'
		#!/bin/sh
		echo "$1" >>starts
		if [ "$(uname -n)" = n2 ] && [ ! -e fixed ]; then
			until [ -e begun ]; do sleep 0.1; done
			exit 3
		fi
		touch begun
		until [ -e go ]; do sleep 0.1; done
		echo "$1"
	EOF
	local line=(-S 'n1,n2' -j1 -k ./job ::: {1..40}) status=0
	start_as_ann /dev/null out ringfs map "${line[@]}"
	local job=$!
	wait_for 60 grep -q 'commands fail on n2' out.err
	touch go
	wait $job || status=$?
	((status == 1 && $(wc -l <out) > 20))
	sort -n starts | cmp - <(seq 40)
	tail -n 2 out.err | xargs -0 | grep -z 'the node n2 has rested.*--retry-failed'
	touch fixed
	run -0 --separate-stderr as_ann ringfs map "$(resume_on 1)" --retry-failed "${line[@]}"
	seq 40 | output_is
}

@test "a reader that takes over neither refuses nor repeats the items of a named batch" {
	logins 3
	make_job 4
	local k job
	seq 4 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -Q q -j1 -k -- ./job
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
	run -1 grep already out.err
}

@test "a failed named batch resumes although its ports are taken, and a run without --resume replaces it" {
	logins 3
	local k line=(-S 'n1,n2,n3' -Q q --outage 1s -j1 --attempts 1 -- sh job ::: a b bad)
	cat >job <<-'EOF'
		echo $1 >>ran
		until [ $(wc -l <ran) -ge 2 ]; do sleep 0.1; done
		[ $1 != bad ] || [ -e fixed ]
	EOF
	run -1 as_ann ringfs map "${line[@]}"
	for k in 1 2 3; do start_sshd $k -p 7400; done
	run -1 as_ann ringfs map --retry-failed "${line[@]}"
	[[ $output == *'2 of the results'* && $output != *@(warning|discarded)* ]]
	touch fixed
	run -0 as_ann ringfs map "${line[@]}"
	[[ $output == *discarded* ]]
	(($(wc -l <ran) == 7))
	are_bare 1 2 3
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
