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
	start_as_ann items out ringfs map "$(resume_on 1)" -S n3,n2,n1 -j2 --joblog log -k -- ./job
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
	start_as_ann items out ringfs map "$(resume_on 1)" -S n1 -j1 --attempts 1 -k -c "$script"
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

@test "--resume with a changed --basefile restarts a detached batch, and is refused while its caller is connected" {
	logins 1
	make_job 2
	mkdir -m 777 there
	echo 'v=$(cat word); cd ..; ./job $1 >/dev/null; echo $v' >script
	echo old >word
	local line=(-S n1 -j1 -k --workdir there --basefile script --basefile word sh script ::: 1 2)
	start_as_ann /dev/null first ringfs map "${line[@]}"
	wait_for 60 has_lines 2 starts
	line=(ringfs map "$(resume_on 1)" "${line[@]}")
	echo new >word
	run -75 as_ann "${line[@]}"
	[[ $output == *'another map is running this batch, and --basefile differs'* ]]
	[ "$(<there/word)" = old ]
	hang_up $!
	start_as_ann /dev/null out "${line[@]}"
	wait_for 60 has_lines 3 starts
	grep -q 'basefile has changed.*commands are stopped' out.err
	rm hold
	wait $!
	[ "$(<out)" = $'old\nnew' ]
	rmdir there
	are_bare 1
}

@test "a batch that is stopped, or has finished without its caller, does not hold its --basefile" {
	logins 1
	mkdir -m 777 there
	local signal line=(-S n1 --workdir there --basefile word -c '(cd .. && ./job {} >/dev/null); cat word' ::: 1)
	for signal in INT KILL; do
		make_job 1
		echo old >word
		start_as_ann /dev/null first ringfs map "${line[@]}"
		wait_for 60 has_lines 1 starts
		signal_job $signal $!
		wait $! || true
		rm hold
		if [ $signal = INT ]; then
			[ -z "$(ls -A there)" ]
		else
			wait_for 60 ann_on 1 sh -c 'ls /var/tmp/*/mnt/queues/*/done/1'
		fi
		local resume
		resume=$(resume_on 1)
		echo new >word
		run -0 as_ann ringfs map "${line[@]}"
		output_is <<<new
		echo old >word
		run -0 --separate-stderr as_ann ringfs map "$resume" "${line[@]}"
		output_is <<<old
	done
	rmdir there
	are_bare 1
}

@test "a run with another command does not stop a named batch that runs detached, unless it has --fresh" {
	logins 1
	make_job 1
	start_as_ann /dev/null first ringfs map -S n1 -Q q ./job ::: 1
	wait_for 60 has_lines 1 starts
	hang_up $!
	run -78 as_ann ringfs map -S n1 -Q q echo ::: 2
	[[ $output == *'the command differs'*--resume*--fresh* ]]
	run -78 as_ann ringfs map -S n1 -Q q --resume echo ::: 1
	run -78 as_ann ringfs map -S n1 -Q q ./job ::: 1
	[[ $output == *"already has '1'"* ]]
	root_on 1 pgrep -x job
	[ "$(wc -l <starts)" = 1 ]
	run -0 --separate-stderr as_ann ringfs map -S n1 -Q q --fresh echo new ::: 1
	output_is <<<'new 1'
	are_bare 1
}

@test "the workers of a detached batch reserve its named queue in the ring of up" {
	logins 1
	make_job 1
	as_ann ringfs up n1
	start_as_ann /dev/null first ringfs map -S n1 -Q q -j1 ./job ::: 1
	wait_for 60 has_lines 1 starts
	hang_up $!
	run -78 ann_on 1 ringfs map -Q q echo ::: 2
	[[ $output == *'another command is working'* ]]
	rm hold
	run -0 --separate-stderr as_ann ringfs map -S n1 -Q q --resume ./job ::: 1
	results 1 | output_is
	run -0 ann_on 1 ringfs map -Q q echo ::: 2
}

@test "a change of --slots restarts the running commands with a message, and keeps the results" {
	logins 1
	make_job 2
	local rest=(-k -c './job {} >/dev/null; echo $GPU' ::: 1 2)
	start_as_ann /dev/null first ringfs map -S n1 --slots GPU=a "${rest[@]}"
	wait_for 60 has_lines 1 first
	wait_for 60 has_lines 2 starts
	hang_up $!
	start_as_ann /dev/null out ringfs map "$(resume_on 1)" -S n1 --slots GPU=b "${rest[@]}"
	wait_for 60 has_lines 3 starts
	rm hold
	wait $!
	grep -q 'slots has changed.*commands are stopped' out.err
	[ "$(<out)" = $'a\nb' ]
}

fail_and_retry() { # HOSTS CHECK...
	echo 'echo $1 >>starts; [ $1 != 2 ] || [ -e fixed ] && echo $1' >script
	local line=(-S "$1" -j1 -k --attempts 1 sh script ::: 1 2 3)
	run -1 as_ann ringfs map "${line[@]}"
	wait_for 30 "${@:2}"
	touch fixed
	# shellcheck disable=SC2046 # two options
	run -0 --separate-stderr as_ann ringfs map $(grep -oE -- '--resume=[^;]+' <<<"$output") "${line[@]}"
	seq 3 | output_is
	[ "$(sort starts | xargs)" = "1 2 2 3" ]
}

@test "a batch with failures is kept without a process, and the printed options retry it" {
	logins 3
	fail_and_retry n1,n2,n3 has_only_files 2
	are_bare 1 2 3
}

@test "in the ring of up, too, the printed options retry a batch with failures" {
	logins 1
	as_ann ringfs up n1
	fail_and_retry n1 true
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
	start_as_ann /dev/null out env MODEL=new ringfs map "$(resume_on 1)" -j2 "${line[@]}"
	wait_for 60 has_lines 2 starts
	rm hold
	wait $!
	[ "$(xargs <out)" = 'old old old' ]
	[ "$(wc -l <starts)" = 3 ]
}

@test "--fresh stops the commands of a detached named batch, and uses the new environment" {
	logins 2
	make_job 1
	echo 'exec ssh "$1" env "MODEL=$MODEL" sh' >via
	local line=(-S 'n1,n2' -Q q --ssh 'sh via' -j1 -c './job {} >/dev/null; echo $MODEL' ::: 1 2)
	start_as_ann /dev/null first env MODEL=old ringfs map "${line[@]}"
	wait_for 60 has_lines 2 starts
	hang_up $!
	start_as_ann /dev/null out env MODEL=new ringfs map --fresh "${line[@]}"
	wait_for 60 has_lines 4 starts
	rm hold
	wait $!
	[ "$(xargs <out)" = 'new new' ]
	grep -e '--fresh stops the commands' out.err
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
