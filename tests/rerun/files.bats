#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# map reuses a result only while the files of its command line are as recorded.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../batch

# Run map on a node that has the directory DISK as its working directory.
map_on() { # ID DISK ARG...
	unshare -m sh -c 'mount --bind "$0" work && cd work && exec "$@"' "$2" \
		"$RINGFS_BIN" map -m "$PWD/$1/mnt" "${@:3}"
}

@test "a changed input or a missing output runs its item again; a removed input does not" {
	batch_node
	mkdir in out
	echo old | tee in/{a,b,c}.txt
	local line=(ringfs map -c 'echo {} >>ran; cp in/{}.txt "out/$1"' ::: a b c)
	"${line[@]}"
	echo new >in/a.txt
	rm out/b in/c.txt
	run -0 "${line[@]}"
	[[ $output == *"'a' runs again, because 'in/a.txt' has changed"* ]]
	[[ $output == *"'b' runs again, because 'out/b' is missing"* ]]
	[[ $output == *'1 of the results'*'the oldest from 2'*--fresh* ]]
	[ "$(cat out/*)" = $'new\nold\nold' ]
	run -0 "${line[@]}"
	[[ $output != *warning* ]]
	ran 5
	rm out/a
	"${line[@]}"
	ran 6
}

@test "a script runs all items again however it is replaced, also during the batch" {
	batch_node
	local n=0 how
	for how in cp 'cp -p' mv 'ln -sf'; do
		echo "echo $((++n))" >v$n
		touch -d 2020-01-01 v$n
		$how v$n job
		[ "$(ringfs map sh job <<<a)" = $n ]
	done
	echo 'echo "echo new" >next; mv next job; echo old' >job
	run -0 ringfs map sh job <<<a
	[[ $output == *old*"'job' has changed while the batch ran"* ]]
	[ "$(ringfs map sh job <<<a)" = new ]
}

@test "after map is killed, a touched database repeats nothing, and an edited configuration all" {
	batch_node
	touch db config
	echo 'echo $3 | tee -a ran >>$1; [ $3 = 1 -o -e go ] || { touch go; read -r _ <>never; }' >job
	seq 2 >m.in
	local file line=(-j1 sh job db config)
	for file in db config; do
		rm -f go
		start m map --fresh "${line[@]}"
		wait_for 10 test -e go
		kill -KILL "${PID[m]}"
		ends m 137
		wait_for 10 counts "$(ls "$M/queues")" running 0
		echo more >>$file
		ringfs map "${line[@]}" <m.in 2>$file.err
	done
	grep "warning: .*'db' has changed, but counts as an output" db.err
	grep "'config' has changed, so all items run again" config.err
	[ "$(sort ran | xargs)" = '1 1 1 2 2 2 2' ]
}

@test "another node compares the files of a shared disk, and repeats nothing for its own disk" {
	need root
	three_nodes
	mkdir work one two
	echo 'echo $1 >>../ran; cp $1 $2' | tee one/job >two/job
	echo '# differs' >>two/job
	echo 1 >one/x
	echo 22 >two/x
	local line=(-r sh job {} '{}.out' ::: x)
	map_on a one "${line[@]}"
	run -0 map_on b two "${line[@]}"
	[[ $output == *"'x' was not compared"* ]]
	run -0 map_on c one "${line[@]}"
	[[ $output != *warning* ]]
	ran 1
	rm one/x.out
	map_on c one "${line[@]}"
	ran 2
	echo '# edited' >>two/job
	map_on b two "${line[@]}"
	map_on a one "${line[@]}"
	ran 3
}
