# SPDX-License-Identifier: MIT
# Running `map -S` again: with other options, other settings, or after failures.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

hang_up() { # JOB
	signal_job KILL "$1"
	wait "$1" || true
}

has_limit() { # K N: the host was told to run N commands at a time
	[[ $(ann_on "$1" sh -c 'readlink /var/tmp/ringfs-*/limits') == "$2 "* ]]
}

has_only_files() { # K
	! root_on "$1" pgrep -u "$ANN" && ! root_on "$1" grep fuse.ringfs /proc/mounts
}

@test "a third host, another order, a higher -j and --joblog stop no command" {
	logins 3
	make_job 1
	seq 8 >items
	start_as_ann items first ringfs map -S n1,n2 -j1 -k -- ./job
	wait_for 60 has_lines 2 starts
	hang_up $!
	start_as_ann items out ringfs map -S n3,n2,n1 -j2 --joblog log -k -- ./job
	wait_for 60 has_lines 6 starts
	wait_for 60 knows_three_voters 2
	rm hold
	wait $!
	results 8 | cmp - out
	cut -d ' ' -f 1 starts | sort | diff - items
	are_bare 1 2 3
}

@test "a lower -j lets the running commands finish, and applies to the next ones" {
	logins 1
	make_job 1
	seq 6 >items
	local script='./job {} && { [ {} -le 3 ] || flock -n lock sleep 0.2; }'
	start_as_ann items first ringfs map -S n1 -j3 --attempts 1 -k -c "$script"
	wait_for 60 has_lines 3 starts
	hang_up $!
	start_as_ann items out ringfs map -S n1 -j1 --attempts 1 -k -c "$script"
	wait_for 60 has_limit 1 1
	sleep 1 # a worker never acts on a limit that it read longer ago
	rm hold
	wait $!
	results 6 | cmp - out
	cut -d ' ' -f 1 starts | sort | diff - items
}

@test "batches with different --env values run side by side" {
	logins 1
	make_job 1
	local line=(ringfs map -S n1 -j1 --env MODEL -c './job {} >/dev/null; echo $MODEL' ::: 1)
	start_as_ann /dev/null small env MODEL=small "${line[@]}"
	local first=$!
	wait_for 60 has_lines 1 starts
	start_as_ann /dev/null large env MODEL=large "${line[@]}"
	wait_for 60 has_lines 2 starts
	run -1 ann_on 1 sh -c 'ls /var/tmp /var/tmp/*/mnt/queues | grep -e small -e large'
	rm hold
	wait $!
	wait $first
	[ "$(cat small large)" = $'small\nlarge' ]
	are_bare 1
}

@test "a base file stays as it is while another batch uses it" {
	logins 1
	make_job 1
	mkdir -m 777 there
	echo old >word
	local line=(ringfs map -S n1 --env MODEL --workdir there --basefile word
		-c '(cd .. && ./job {} >/dev/null); cat word' ::: 1)
	start_as_ann /dev/null small env MODEL=small "${line[@]}"
	wait_for 60 has_lines 1 starts
	signal_job TERM $!
	wait $! || true
	start_as_ann /dev/null large env MODEL=large "${line[@]}"
	wait_for 60 has_lines 2 starts
	echo new >word
	run -69 as_ann env MODEL=small "${line[@]}"
	[[ $output == *'another batch uses the old version'* ]]
	drop_batch <small.err
	[ -e there/word ]
	rm hold
	wait $!
	[ "$(<large)" = old ]
	rmdir there
}

@test "a changed --basefile replaces a detached batch, and is refused while its caller is connected" {
	logins 1
	make_job 2
	mkdir -m 777 there
	echo 'v=$(cat word); cd ..; ./job $1 >/dev/null; echo $v' >script
	echo old >word
	local line=(ringfs map -S n1 -j1 -k --workdir there --basefile script --basefile word sh script ::: 1 2)
	start_as_ann /dev/null first "${line[@]}"
	wait_for 60 has_lines 2 starts
	echo new >word
	run -75 as_ann "${line[@]}"
	[[ $output == *'another map is running this batch, and --basefile differs'* ]]
	[ "$(<there/word)" = old ]
	hang_up $!
	start_as_ann /dev/null out "${line[@]}"
	wait_for 60 has_lines 4 starts
	grep -q 'basefile has changed.*commands are stopped, and all items run again' out.err
	rm hold
	wait $!
	[ "$(<out)" = $'new\nnew' ]
	rmdir there
	are_bare 1
}

@test "a change of --slots restarts the running commands with a message, and keeps the results" {
	logins 1
	make_job 2
	local rest=(-k -c './job {} >/dev/null; echo $GPU' ::: 1 2)
	start_as_ann /dev/null first ringfs map -S n1 --slots GPU=a "${rest[@]}"
	wait_for 60 has_lines 1 first
	wait_for 60 has_lines 2 starts
	hang_up $!
	start_as_ann /dev/null out ringfs map -S n1 --slots GPU=b "${rest[@]}"
	wait_for 60 has_lines 3 starts
	rm hold
	wait $!
	grep -q 'slots has changed.*commands are stopped.*--fresh' out.err
	[ "$(<out)" = $'a\nb' ]
}

fail_twice_and_retry() { # HOSTS CHECK...
	echo 'echo $1 >>starts; [ $1 != 2 ] || [ -e fixed ] && echo $1' >script
	local line=(ringfs map -S "$1" -j1 -k --attempts 1 sh script ::: 1 2 3)
	run -1 as_ann "${line[@]}"
	run -1 as_ann "${line[@]}"
	wait_for 30 "${@:2}"
	touch fixed
	run -0 --separate-stderr as_ann sh -c "$(grep -o 'ringfs map --retry-failed.*' <<<"$output")"
	seq 3 | output_is
	[ "$(sort starts | xargs)" = "1 1 2 2 2 3 3" ]
}

@test "a batch with failures is kept without a process, and only --retry-failed reuses it" {
	logins 3
	fail_twice_and_retry n1,n2,n3 has_only_files 2
	are_bare 1 2 3
}

@test "in the ring of up, too, only --retry-failed reuses a batch with failures" {
	logins 1
	as_ann ringfs up n1
	fail_twice_and_retry n1 true
}

@test "a batch kept for --retry-failed retains its files and port until its keep time ends" {
	logins 1
	run -1 as_ann ringfs map -S n1 --attempts 1 -c 'ringfs queue "$RINGFS_QUEUE" keep=1h; false' ::: 1
	ann_on 1 sh -c 'touch -c -d "50 minutes ago" /var/tmp/ringfs-*/callers'
	run -0 as_ann ringfs map -S n1 -c ': {}; cut -d " " -f 1 /var/tmp/*/options | sort' ::: 1
	output_is <<<$'7400\n7401'
	ann_on 1 sh -c 'touch -c -d "70 minutes ago" /var/tmp/ringfs-*/callers'
	as_ann ringfs map -S n1 true ::: 1
	are_bare 1
}

@test "a running job that no map submitted does not keep the old environment in use" {
	logins 1
	CALLER=1
	make_job 1
	as_ann ringfs up
	as_ann ringfs submit -Q q other
	start_as_ann /dev/null worker ringfs work -Q q -j1 -- sh -c ': >working; exec sleep infinity'
	wait_for 60 test -e working
	local line=(ringfs map -S : -Q q --fresh -c './job {} >/dev/null; echo $MODEL' ::: 1)
	start_as_ann /dev/null first env MODEL=old "${line[@]}"
	wait_for 60 has_lines 1 starts
	hang_up $!
	rm hold
	as_ann ringfs wait -Q q 1
	run -0 --separate-stderr as_ann env MODEL=new "${line[@]}"
	output_is <<<new
}

@test "a map that joins a running batch changes neither its commands nor their environment" {
	logins 1
	CALLER=1
	make_job 1
	local line=(-S : -k -c './job {} >/dev/null; echo $MODEL' ::: 1 2 3)
	start_as_ann /dev/null first env MODEL=old ringfs map -j1 "${line[@]}"
	wait_for 60 has_lines 1 starts
	hang_up $!
	start_as_ann /dev/null out env MODEL=new ringfs map -j2 "${line[@]}"
	wait_for 60 has_lines 2 starts
	rm hold
	wait $!
	[ "$(xargs <out)" = 'old old old' ]
	[ "$(wc -l <starts)" = 3 ]
}

@test "--fresh uses the new environment if the detached run ends between two logins" {
	logins 2
	make_job 1
	cat >via <<-'EOF'
		while [ "$1" = n2 ] && [ -e slow ]; do sleep 0.1; done
		exec ssh "$1" env "MODEL=$MODEL" sh
	EOF
	local line=(-S 'n1,n2' --ssh 'sh via' -j1 -c './job {} >/dev/null; echo $MODEL' ::: 1 2)
	start_as_ann /dev/null first env MODEL=old ringfs map "${line[@]}"
	wait_for 60 has_lines 2 starts
	hang_up $!
	: >slow
	start_as_ann /dev/null out env MODEL=new ringfs map --fresh "${line[@]}"
	wait_for 60 ann_on 1 sh -c 'grep -e --fresh /var/tmp/ringfs-*/job'
	rm hold
	ann_on 1 sh -c 'cd /var/tmp/ringfs-*/mnt/queues/*/ && /var/tmp/ringfs-*/ringfs wait 1 2'
	: >hold
	rm slow
	wait_for 60 has_lines 4 starts
	rm hold
	wait $!
	[ "$(xargs <out)" = 'new new' ]
	[ "$(wc -l <starts)" = 4 ]
}

@test "--fresh repeats a detached run although its queue has another unfinished job" {
	logins 1
	CALLER=1
	make_job 1
	as_ann ringfs up
	start_as_ann /dev/null first ringfs map -S : -Q q ./job ::: 1
	wait_for 60 has_lines 1 starts
	hang_up $!
	rm hold
	as_ann ringfs wait -Q q 1
	as_ann ringfs submit -Q q --at +1h 2
	# While its input is open, map waits for workers that are slow to start.
	mkfifo items
	start_as_ann items out ringfs map --fresh -S : -Q q ./job
	{
		echo 1
		wait_for 20 has_lines 2 starts
	} >items
	wait $!
	[ "$(<out)" = 'result of 1' ]
}

@test "--fresh repeats a detached run that ends between two logins, although its queue has another job" {
	local queue=/home/ann/.local/state/ringfs-up/n1/mnt/queues/q
	logins 2
	make_job 1
	cat >via <<-'EOF'
		while [ "$1" = n2 ] && [ -e slow ]; do sleep 0.1; done
		exec ssh "$1" sh
	EOF
	as_ann ringfs up n1 n2
	local line=(--ssh 'sh via' -Q q -k -j2 ./job ::: 1 2)
	start_as_ann /dev/null first ringfs map -S n1 "${line[@]}"
	wait_for 60 has_lines 2 starts
	hang_up $!
	ann_on 1 ringfs submit -Q q --at +1h later
	: >slow
	start_as_ann /dev/null out ringfs map -S n1,n2 --fresh "${line[@]}"
	wait_for 60 ann_on 1 sh -c 'grep -e --fresh /var/tmp/ringfs-*/job'
	rm hold
	wait_for 60 ann_on 1 ls $queue/done/{1,2}
	rm slow
	wait $! || fail "$(<out.err)"
	[ "$(<out)" = "$(results 2)" ]
	has_lines 4 starts
}

@test "--fresh with a shorter input does not run the items that a stopped run has left in a named queue" {
	logins 1
	make_job 1
	as_ann ringfs up n1
	start_as_ann /dev/null first ringfs map -S n1 -Q q -j1 ./job ::: 1 2
	wait_for 60 has_lines 1 starts
	wait_for 60 ann_on 1 sh -c 'ringfs list -Q q | grep -x 2'
	signal_job TERM $!
	wait $! || true
	rm hold
	run -78 as_ann ringfs map -S n1 -Q q --fresh ./job ::: 1
	[ "$(wc -l <starts)" = 1 ]
}
