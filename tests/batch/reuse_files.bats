#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# map reuses a result only while the files of its command line are as recorded.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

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
	[[ $output == *' 1 '*results*' old)'*'not run'*--fresh* ]]
	[ "$(cat out/*)" = $'new\nold\nold' ]
	run -0 "${line[@]}"
	[[ $output != *warning* ]]
	ran 5
	rm out/a
	"${line[@]}"
	ran 6
}

@test "replacing a script in any way, even during the batch, runs all items again" {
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

@test "after map is killed, a touched database reruns no item, and an edited configuration reruns all" {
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

@test "map on another node detects changed files on a shared disk, but reruns nothing on a separate disk" {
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

@test "editing a file during a batch reruns its items if they redirect input from it, and otherwise causes a warning" {
	batch_node
	mkdir work && cd work
	echo '[ ! -e edit ] || { echo new >"$(cat edit)"; rm edit; }' >editor
	local row script file first second
	for row in 'cat <cfg; : {}|cfg|cfg*while the batch ran|all items run again' \
		'cat cfg; : {}|cfg|cfg*while the batch ran|not run' \
		'cat <{}|a|old|runs again' 'cat {}|a|old|while its command ran' \
		'cat {}.in|a.in|old|while its command ran' \
		'cat <{} >{}.t; cp {}.t {}|cfg||while its command ran'; do
		IFS='|' read -r script file first second <<<"$row"
		echo old | tee cfg a a.in log
		echo "$file" >edit
		run -0 ringfs map -c "$script; sh editor; echo >>log" ::: a
		[[ $output == *$first* && $output != *"'log'"* ]]
		run -0 ringfs map -c "$script; sh editor; echo >>log" ::: a
		[[ $output == *"$second"* ]]
		run -0 ringfs map -c "$script; sh editor; echo >>log" ::: a
		[[ $output == *'not run'* ]]
	done
}

@test "deleting an output that all items share reruns them, but deleting a shared input only causes a warning" {
	batch_node
	mkdir lib
	touch x y cfg
	local file line=(ringfs map -j1 -c ': lib cfg; mkdir -p out; cp {} out/; echo >>all; echo >>ran' ::: x y)
	"${line[@]}"
	for file in out all; do
		rm -r $file
		run -0 "${line[@]}"
		[[ $output == *"'$file' is missing, so all items run again"* ]]
	done
	for file in cfg lib; do
		rm -r $file
		run -0 "${line[@]}"
		[[ $output == *warning*"'$file' is missing"* ]]
	done
	ran 6
	line=(ringfs map -j1 -c 'echo >>ran; echo >tmp; [ {} = a ] || rm tmp' ::: a b)
	"${line[@]}"
	"${line[@]}"
	ran 8
}

@test "map warns once if some items, but not all, have edited their input files in place" {
	batch_node
	echo 1 | tee x y
	echo 2 >z
	local line=(ringfs map -c '! grep -q 1 {} || sed -i s/1/11/ {}' ::: x y)
	"${line[@]}" z
	run -0 "${line[@]}" z
	[[ $output == *'while its command ran'*'; 2 items have such files'* ]]
	run -0 "${line[@]}"
	[[ $output != *warning* ]]
	[ "$(cat x y)" = $'11\n11' ]
}

@test "a log that the commands write causes a warning only if someone else changes it" {
	batch_node
	mkdir d
	echo 'echo $1 | tee -a ran $2 $3' >job
	local line=(ringfs map -j1 sh job {} all '{//}/log' ::: d/x d/y)
	"${line[@]}"
	run -0 "${line[@]}" d/z
	[[ $output != *warning* ]]
	touch -d '1 minute' all d/log
	run -0 "${line[@]}"
	[[ $output == *warning*"'all'"*changed*warning*"'d/log'"*changed* ]]
	ran 3
}

@test "an item that deleted its input reruns if the input is recreated or the program changes, but not if its output changes" {
	batch_node
	mkdir out
	local how
	for how in 'cat {} >{}.out; rm {}|rm x.out' 'cp -r {} {}.out; rm -r {}|echo >>x.out' \
		'mv {} out/|rm out/x'; do
		: >ran
		echo 'echo >>ran' >job
		echo old >x
		local line=(ringfs map --attempts 1 -c "sh job; ${how%|*}" ::: x)
		"${line[@]}"
		eval "${how#*|}"
		run -0 "${line[@]}"
		[[ $output == *warning*out* ]]
		ran 1
		echo new >x
		"${line[@]}"
		ran 2
		echo '# edited' >>job
		run "${line[@]}"
		ran 3
		rm -f x.out out/x
	done
}

@test "fingerprinting a call/ file that the command names sends no request" {
	batch_node
	start s serve ping -- sh -c 'echo >>ran'
	wait_for 10 ringfs call ping k
	ringfs map -c ": $M/call/ping/k {}" ::: a
	ringfs call ping k
	ran 2
	local value
	for value in 1 2; do
		echo $value >"$M/model/value"
		[ "$(ringfs map -c "cat $M/model/value; : {}" ::: a)" = $value ]
	done
}

@test "a file with a placeholder is found inside a longer word" {
	batch_node
	mkdir in
	local command n=0
	for command in 'sh -c "cat in/{}.txt"' 'echo | sed -n "r in/{}.txt"' \
		"awk 'BEGIN { getline x <(\"in/{}.txt\"); print x }'" 'cat "$PWD"/in/{}.txt'; do
		echo old | tee in/{a,b}.txt
		local line=(ringfs map -k -c "echo {} >>ran; $command" ::: a b)
		"${line[@]}"
		echo new >in/a.txt
		[ "$("${line[@]}")" = $'new\nold' ]
		ran $((n += 3))
	done
}

@test "an emptied shared output runs all items again, but only warns after a failure" {
	batch_node
	mkdir out tmp
	echo text | tee x y
	local line=(ringfs map --attempts 1 -c
		'echo {} >>ran; rm "$(mktemp -p tmp)"; cp {} out/ && cat {} >>all' ::: x y)
	"${line[@]}"
	run -0 "${line[@]}" # tmp has always been empty
	[[ $output != *emptied* ]]
	ran 2
	rm out/*
	run -0 "${line[@]}"
	[[ $output == *"'out/' was emptied, so all items run again"* ]]
	[ "$(ls -m out)" = "x, y" ]
	: >all
	"${line[@]}"
	cat x y | cmp - all
	run -1 "${line[@]}" missing
	ran 7
	rm out/*
	run -1 "${line[@]}" missing
	[[ $output == *"warning: results may be out of date: 'out/' was emptied"* ]]
	ran 7
}

@test "deleting a shared log file does not rerun items that have their own output files" {
	batch_node
	echo text | tee x y config
	local line=(ringfs map -c 'echo >>ran; cat {} config >{}.out; echo {} >>job.log' ::: x y)
	"${line[@]}"
	rm x
	: >job.log
	run -0 "${line[@]}"
	[[ $output == *warning*"'job.log' was emptied"* ]]
	rm job.log
	run -0 "${line[@]}"
	[[ $output == *warning*"'job.log' is missing"* ]]
	cmp x.out y.out
	rm y.out
	"${line[@]}"
	ran 3
	rm job.log
	echo new | tee x config
	run -0 "${line[@]}"
	[[ $output == *"'config' has changed, so all items run again"* ]]
	ran 5
}

@test "map tracks the files that an sh -c script names through its positional parameters" {
	batch_node
	mkdir in out
	local item n=0
	for item in '{}' ''; do
		echo old | tee in/{x,y,z}
		local line=(ringfs map sh -c 'echo >>ran; cat "$0/$1" >"out/${1}"' in ${item:+"$item"} ::: x y z)
		"${line[@]}"
		echo new >in/x
		rm out/y
		"${line[@]}"
		[ "$(cat out/*)" = $'new\nold\nold' ]
		ran $((n += 5))
	done
}

@test "map warns of a deleted output file that the command had not needed to write" {
	batch_node
	touch x x.out
	local line=(ringfs map cp -u '{}' '{}.out' ::: x)
	"${line[@]}"
	rm x
	run -0 "${line[@]}"
	[[ $output != *warning* ]]
	rm x.out
	run -0 "${line[@]}"
	[[ $output == *warning*"'x.out' is missing"* ]]
}

@test "deleting an output that its command skipped reruns the item, if another item or run created such an output" {
	batch_node
	mkdir in out
	local make n=0
	for make in touch mkdir; do
		touch in/{x,y,z}
		$make out/x
		echo "echo >>ran; [ -e \$2 ] || $make \$2" >$make.sh
		local line=(ringfs map sh "$make.sh" 'in/{}' 'out/{}' ::: x y z)
		"${line[@]}"
		rm -r out/x
		"${line[@]}"
		ran $((n += 4))
		echo '# edited' >>$make.sh
		"${line[@]}"
		rm -r out/y in/z
		"${line[@]}"
		ran $((n += 4))
		rm -r out/{x,y,z}
	done
}

@test "a changed output file that is named after a column reruns its item, unless other items share the file" {
	batch_node
	local line=(ringfs map -j1 --csv --header -c 'echo >>ran; echo {dose} >{id}.out')
	printf '%s\n' id,dose x,1 y,2 y,3 >table
	"${line[@]}" <table
	"${line[@]}" <table
	ran 3
	: >x.out
	run -0 "${line[@]}" <table
	[[ $output == *"because 'x.out' has changed"* ]]
	[ "$(cat x.out y.out)" = $'1\n3' ]
	ran 4
	head -3 table | "${line[@]}" # as after an edit of the table
	[ "$(<y.out)" = 2 ]
	ran 5
}

@test "map reruns an item for a changed output file only after checking that no later item shares the file" {
	batch_node
	local line=(ringfs map -j1 --colsep : -c 'echo >>ran; echo {2} | tee {1}.out')
	printf '%s\n' y:1 x:2 z:3 y:4 | "${line[@]}"
	: >x.out
	# shellcheck disable=SC2094 # the input waits for the output
	{
		printf '%s\n' y:1 x:2 z:3
		wait_for 20 grep -q 3 results
		echo y:4
	} | "${line[@]}" >results
	sort results | cmp - <(seq 4)
	[ "$(cat x.out y.out)" = $'2\n4' ]
	ran 5
}

@test "a changed output is not overwritten once its input is gone" {
	batch_node
	echo text | tee x y
	local line=(ringfs map -c 'echo >>ran; cat {} | cat >{}.out' ::: x y)
	"${line[@]}"
	rm x
	chmod g+w ./*.out
	run -0 "${line[@]}"
	[[ $output == *"'x.out' has changed, but is kept because its input is gone"* ]]
	cmp x.out y
	ran 3
}

@test "files are found through parameter and brace expansion, and in quoted programs" {
	batch_node
	mkdir in
	local script
	follows_input() { # ARG...
		echo old >in/x.1
		[ "$(ringfs map "$@" ::: d/x.txt)" = old ]
		echo new >in/x.1
		[ "$(ringfs map "$@" ::: d/x.txt)" = new ]
		[[ $(ringfs map "$@" ::: d/x.txt 2>&1) == *'not run'* ]]
	}
	ln -s in d
	touch in/x.2
	for script in 'cat "${1%.txt}.1"' 'cat in/{/.}.{1,2}' "awk 'BEGIN { getline x <\"in/x.1\"; print x }'"; do
		follows_input --shell bash -c "$script"
	done
	ln -s in 'my (in)'
	follows_input awk 'BEGIN { getline x <"my (in)/{/.}.1"; print x }'
	follows_input awk 'BEGIN { getline x <"my (in)/x.1"; print x }'
	follows_input -c "true; sh -c 'cat in/\$2.1' sh {} {/.}"
	follows_input bash -eo pipefail -c 'cat in/$0.1' '{/.}'
	follows_input sh -c 'cat "${1%%.*}.1"' sh
	follows_input sh -c 'cat "${0%%.*}.1"' '{}'
}

@test "a database that was written only through its write-ahead log is an output" {
	need python3
	batch_node
	local python
	python=$(python3 -c 'import sys; print(sys.executable)')
	cat >sql.py <<-'EOT'
		import os, sqlite3, sys
		db = sqlite3.connect(sys.argv[1], isolation_level=None)
		for row in db.execute(sys.argv[2]).fetchall():
		    print(*row)
		sys.exit(len(sys.argv) > 3 and os.spawnvp(os.P_WAIT, sys.argv[3], sys.argv[3:]))
	EOT
	"$python" sql.py db 'pragma journal_mode=wal'
	"$python" sql.py db 'create table t(a)'
	local insert=("$RINGFS_BIN" map -j1 "$python" sql.py db 'insert into t values({})' ::: 1 2)
	local count=("$RINGFS_BIN" map "$python" sql.py db 'select count(*) from {}' ::: t)
	[ "$("$python" sql.py db 'select * from t' "${count[@]}")" = 0 ]
	"$python" sql.py db 'select * from t' "${insert[@]}" # keeps the database open
	"${insert[@]}"
	[ "$("${count[@]}")" = 2 ]
}
