#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs map a second time: which results it uses, and which it makes again.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

make_job() { # LINE...
	printf '%s\n' '#!/bin/sh' 'echo "$1" >>ran' "$@" >job
	chmod +x job
}

@test "an item runs again if its file has changed, unless its own command made the change" {
	batch_node
	echo monday | tee app.log >db.log
	ringfs map gzip <<<$'app.log\ndb.log'
	rm app.log.gz
	echo tuesday >app.log
	run -0 --separate-stderr ringfs map gzip <<<$'app.log\ndb.log'
	[[ $stderr == *'1 of the results were there already'*--fresh* ]]
	[ "$(zcat app.log.gz)" = tuesday ]
	gunzip db.log.gz # it gets its old mtime back
	run -0 ringfs map gzip <<<db.log
	[[ $output == *"because 'db.log' has changed" && ! -e db.log ]]

	make_job 'echo x >>"$1"; echo "$1" >>"$2"; touch "$3"'
	ringfs map ./job {} shared '{.}.out' <<<$'a.in\nb.in'
	ringfs map ./job {} shared '{.}.out' <<<$'a.in\nb.in'
	ran 2
	touch b.out
	ringfs map ./job {} shared '{.}.out' <<<$'a.in\nb.in'
	ran 3
	[ "$(<a.in)" = x ]
}

@test "a changed program or argument invalidates all results, even those of items supplied later" {
	batch_node
	make_job 'echo old "$1"'
	ringfs map -k ./job <<<$'a\nb'
	make_job 'echo new "$1"'
	run -0 ringfs map ./job <<<a
	output_is <<<"ringfs: map: './job' has changed, so all items run again"$'\nnew a'
	run -0 ringfs map ./job <<<b
	output_is <<<'new b'

	local word
	for word in one two; do
		echo "s/.*/$word/" >edit.sed
		[ -e text ] || echo text >text
		[ "$(ringfs map -- sed --file=edit.sed <<<text)" = $word ]
		make_job "echo $word"
		[ "$(ringfs map -- sh -c 'true; ./job "$0" | cat' <<<a)" = $word ]
		[ "$(PATH=$PWD:$PATH ringfs map job <<<a)" = $word ]
	done
}

@test "a failed item runs again only if its input file changes, or with --retry-failed" {
	batch_node
	make_job 'grep good "$1" && [ -e mended -o "$1" != z ]'
	echo good | tee x >z
	echo bad >y
	local line=(-k --attempts 1 ./job)
	run -1 ringfs map "${line[@]}" <<<$'x\ny\nz'
	run -1 ringfs map "${line[@]}" <<<$'x\ny\nz'
	[[ $output == *' 3 '*results*--fresh* && ${lines[-1]} == *' 2 '*failures*--retry-failed ]]
	ran 3
	echo good >y
	run -1 ringfs map --halt 2 "${line[@]}" <<<$'x\ny\nz'
	[[ $output != *"'y':"* ]]
	run -1 ringfs map --halt 1 "${line[@]}" <<<z
	[[ ${lines[-1]} == *halted*'earlier run'*--retry-failed ]]
	ran 4
	touch mended
	run -0 ringfs map --retry-failed "${line[@]}" <<<$'x\ny\nz'
	ran 5
}

@test "a file written by a failed or interrupted command does not invalidate results" {
	batch_node
	make_job '[ $1 = 1 ] && exit; echo >>"$2"; [ -e go ] || { touch go; read -r _ <>never; }'
	seq 2 >m.in
	start m map -j1 ./job {} log
	wait_for 10 test -e go
	kill -INT "${PID[m]}"
	ends m 130
	ringfs map -j1 ./job {} log <m.in
	[ "$(<ran)" = $'1\n2\n2' ]
}

@test "--fresh reruns all items of the input; with -Q, changed files do not, and other results stay" {
	batch_node
	make_job 'echo "$1"'
	ringfs map ./job <<<$'a\nb'
	run -0 ringfs map -k --fresh ./job <<<$'a\nb'
	output_is <<<$'a\nb'
	ran 4
	ringfs map -Q q ./job <<<$'a\nb'
	touch job a
	ringfs map -Q q ./job <<<a
	ran 6
	run -0 ringfs map -Q q --fresh ./job <<<a
	output_is <<<a
	ran 7
	counts q 'done' 2
	ringfs queue q keep=1s
	wait_for 20 counts q 'done' 0
	ringfs queue q keep=1h
	ringfs map -Q q ./job <<<a
	ran 8
}

@test "--fresh drops what an interrupted run has left, except in a named queue" {
	batch_node
	make_job '[ -e go ] || read -r _ <>never; echo "$1"'
	seq 4 >m.in
	start m map -j1 ./job
	wait_for 10 ran 1
	kill -INT "${PID[m]}"
	ends m 130
	touch go
	local queue
	queue=$(ls "$M/queues")
	wait_for 10 counts "$queue" workers 0
	run -78 ringfs map -Q "$queue" --fresh ./job <<<2
	[ "$(ringfs list -Q "$queue" | wc -l)" = 4 ]
	run -0 ringfs map -k --fresh ./job <<<$'2\n5'
	output_is <<<$'2\n5'
	ran 3
	run -0 ringfs map ./job <<<4 # a dropped item has not failed
	output_is <<<4
}

@test "machines that find a batch out of date at the same time share one run" {
	three_nodes
	make_job 'while [ $1 = 9 ] && ! [ -e go ]; do sleep 0.05; done; echo "$1"'
	seq 9 | tee a.in b.in >c.in
	touch go
	ringfs map -k ./job <a.in
	local change id n=9
	for change in 'touch job' "touch $(seq -s ' ' 9)" fresh; do
		local fresh=()
		rm go
		if [ "$change" = fresh ]; then fresh=(--fresh); else $change; fi
		for id in a b c; do start $id map -m $id/mnt -k -j2 "${fresh[@]}" ./job; done
		wait_for 20 ran $((n += 9))
		for id in a b c; do wait_for 20 grep -qx 8 $id.out; done
		touch go
		for id in a b c; do ends $id 0; cmp $id.in $id.out; done
		ran $n
	done
}

@test "reused results are reported even if the input stays open or the output pipe is closed" {
	batch_node
	ringfs map echo <<<a
	mkfifo m.in
	exec {feed}<>m.in
	start m map echo {feed}>&-
	echo a >&"$feed"
	wait_for 10 grep -q '1 of the results were there already.*--fresh' m.err
	exec {feed}>&-
	ends m 0
	(($(wc -l <m.err) == 1))
	ringfs map seq <<<100000 >/dev/null
	ringfs map seq <<<100000 2>err | head -1
	grep '1 of the results were there already.*--fresh' err
}

@test "map explains why nothing runs while an open input lacks the queue's unfinished items" {
	batch_node
	ringfs submit -Q q 1 2
	mkfifo m.in
	exec {feed}<>m.in
	start m map -k -Q q -- echo {feed}>&-
	printf '2\n3\n' >&"$feed"
	wait_for 20 grep -q "cancel --all -Q 'q'" m.err
	grep 'nothing runs yet' m.err
	ringfs cancel -Q q 1
	wait_for 10 grep -qx 3 m.out
	exec {feed}>&-
	ends m 0
}

@test "map warns of a program that is edited during the batch, and of a file that looks like an option" {
	batch_node
	make_job 'sleep 0.02; touch job'
	run -0 ringfs map ./job <<<a
	[[ $output == *"'./job' has changed while the batch ran"*--fresh* ]]
	echo text >-n
	run -0 ringfs map cat <<<-n
	[[ $output == *"'-n' may be taken for an option"* ]]
	[ "$(ringfs map cat ./{} <<<-n 2>&1)" = text ]
	[ "$(ringfs map cat -- <<<-n 2>&1)" = text ]
	[ "$(ringfs map echo <<<-5 2>&1)" = -5 ]
}

@test "changed files are detected correctly when the Raft log's clock is an hour off" {
	local shift n=0
	for shift in 3600 -3600; do
		RINGFS_CLOCK_S=$shift LD_PRELOAD=$TOOLS/../shim/clock.so \
			ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 batch_node
		make_job 'echo x >>"$1"'
		ringfs map ./job <<<"file$shift"
		ringfs map ./job <<<"file$shift"
		ran $((n += 1))
		touch "file$shift"
		ringfs map ./job <<<"file$shift"
		ran $((n += 1))
		stop_node a
		rm -r a/state
	done
}

@test "an item runs again when a link in its path leads to another file, however old" {
	batch_node
	mkdir one two
	echo 1 >one/x
	echo 2 >two/x
	ln -s one current
	ln -s one/x link
	make_job 'cat "$1"'
	[ "$(ringfs map -k ./job <<<$'current/x\nlink')" = $'1\n1' ]
	ln -sfn two current
	[ "$(ringfs map -k ./job <<<$'current/x\nlink')" = $'2\n1' ]
	ln -sfn two/x link
	[ "$(ringfs map -k ./job <<<$'current/x\nlink')" = $'2\n2' ]
	ran 4
}

@test "only the items in a directory that mv has replaced run again" {
	batch_node
	mkdir data new other
	echo old | tee data/a data/b >other/c
	echo new | tee new/a >new/b
	make_job 'cat "$1"; : >"$1.seen"'
	printf '%s\n' data/a data/b other/c >items
	ringfs map -a items ./job
	mv data old
	mv new data
	for _ in changed same; do
		run -0 --separate-stderr ringfs map -k -a items ./job
		output_is <<<$'new\nnew\nold'
		ran 5
	done
}

@test "each value of --env has its own batch, and other variables do not matter" {
	batch_node
	make_job ': >began.$RATE' 'until [ -e began.1 ] && [ -e began.2 ]; do sleep 0.1; done' 'echo $1/$RATE'
	local rate pids=() line=(-k -j1 ./job ::: a b c)
	export SEED=7
	for rate in 1 2; do
		RATE=$rate spawn "$RINGFS_BIN" map -r --env RATE --env SEED "${line[@]}" >out.$rate
		pids+=($!)
	done
	for rate in 1 2; do wait "${pids[rate - 1]}"; done
	# Neither the order of the options nor an input on stdin changes the batch.
	echo unused | RATE=1 OTHER=x ringfs map --env SEED --env RATE "${line[@]}" >out.again
	ran 6
	RATE=3 ringfs map -r --env RATE --env SEED "${line[@]}" >out.3
	[ "$(cat out.{1,2,3,again} | xargs)" = 'a/1 b/1 c/1 a/2 b/2 c/2 a/3 b/3 c/3 a/1 b/1 c/1' ]
	for rate in 4 5; do RATE=$rate ringfs map -r "${line[@]}" >out.$rate; done
	cmp out.4 out.5
}

@test "with --env, a nested map has a batch for each outer item, and can be resumed" {
	batch_node
	export RINGFS_BIN
	make_job '[ -e go ] || read -r _ <never' 'echo $SHOP/$1'
	local line=(map -r -k -j2 -c 'SHOP={} "$RINGFS_BIN" map -r --env SHOP -k -j2 ./job ::: jan feb' ::: A B)
	spawn "$RINGFS_BIN" "${line[@]}"
	wait_for 30 ran 4
	kill $!
	wait $! || true
	: >go
	run -0 --separate-stderr ringfs "${line[@]}"
	[ "$(xargs <<<"$output")" = 'A/jan A/feb B/jan B/feb' ]
}

@test "without -S, --env refuses a named queue and an unset variable, and creates no queue" {
	batch_node
	export RATE=1
	run -64 ringfs map -Q q --env RATE echo ::: a
	[[ $output == *"--env needs -S"* ]]
	RINGFS_QUEUE=q run -64 ringfs map --env RATE echo ::: a
	run -64 ringfs map --env UNSET echo ::: a
	[[ $output == *"--env UNSET: no such variable"* ]]
	[ -z "$(ls a/mnt/queues)" ]
	run -0 ringfs map -Q '' --env RATE echo ::: a
}
