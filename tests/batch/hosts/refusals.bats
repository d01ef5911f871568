# SPDX-License-Identifier: MIT
# A run of `map -S` replaces the job on the hosts only if it is not refused.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

detach_after() { # N_STARTS ARG...
	start_as_ann /dev/null first ringfs map "${@:2}"
	wait_for 60 has_lines "$1" starts
	signal_job KILL $!
	wait $! || true
}

lists() { # PATTERN
	as_ann ringfs queues -S n1 | grep -e "$1"
}

snapshot() {
	as_ann ringfs queues -S n1 --json | jq -c '.batches[] | [.command, .items, .done, .failed, .delayed]'
	cksum ../../h[0-9]/var-tmp/ringfs-*/job
	readlink ../../h[0-9]/var-tmp/ringfs-*/{lifecycle,limits}
	cat starts
}

is_refused() { # STATUS ARG...
	local before
	before=$(snapshot)
	run "-$1" as_ann ringfs map "${@:2}" < <(:)
	[[ $output != *'are stopped'* && $output != *'stops the commands'* ]]
	diff <(echo "$before") <(snapshot)
}

goes_on() { # N: each item has started once, and ends without a caller
	rm hold
	wait_for 60 lists "detached.*$1 of $1 done"
	[ "$(wc -l <starts)" = "$1" ]
}

@test "a detached batch goes on with its command after resumed runs were refused" {
	logins 2
	make_job 2
	detach_after 3 -S n1,n2 -j1 ./job ::: 1 2 3 4 5 6
	local line=(-S 'n1,n2' "$(resume_on 1)")
	is_refused 78 "${line[@]}" ./job -v
	is_refused 78 "${line[@]}" ./job -v ::: 7
	is_refused 78 "${line[@]}" -j3 ./job
	is_refused 127 "${line[@]}" ./typo ::: 1
	goes_on 6
}

@test "a refused run leaves the base files of a detached batch, and an accepted one brings its program" {
	logins 1
	make_job 1
	mkdir -m 777 there
	echo old >word
	printf '#!/bin/sh\necho "$1 $(cat word)"\n' | install /dev/stdin program
	local line=(-S n1 -j1 -k --workdir there --basefile word)
	detach_after 1 "${line[@]}" -c 'cd ..; ./job {}' ::: 1 2
	line+=("$(resume_on 1)")
	echo new >word
	is_refused 127 "${line[@]}" ./typo ::: 1 2
	is_refused 78 "${line[@]}" --basefile program ./program
	[[ $(<there/word) == old && ! -e there/program ]]
	run -0 --separate-stderr as_ann ringfs map "${line[@]}" --basefile program ./program ::: 1 2
	printf '%s new\n' 1 2 | output_is
	rmdir there
}

@test "a stopped batch, a kept one and one whose host has rebooted keep their command, and stay stopped" {
	logins 1
	make_job 2
	detach_after 2 -S n1 -j1 -c './job {}; false' ::: 1 2
	local line=(-S n1 "$(resume_on 1)")
	power_off 1
	boot 1
	run -78 as_ann ringfs map "${line[@]}" echo < <(:)
	lists 'stopped.*job'
	[ "$(wc -l <starts)" = 2 ]
	is_refused 78 "${line[@]}" echo
	run -1 as_ann ringfs map "${line[@]}" false ::: 1 2
	is_refused 78 "${line[@]}" echo
}

refuses_named() {
	make_job 2
	local line=(-S n1 -Q q -j1 --attempts 1) script='./job {}; [ {} != 1 ]'
	detach_after 2 "${line[@]}" -c "$script" ::: 1 2 3
	is_refused 78 "${line[@]}" --fresh echo ::: 1
	[[ $output == *'not in this input; their number is 2'* ]]
	is_refused 78 "${line[@]}" --resume --env HOME -c "$script" ::: 1
	is_refused 78 "${line[@]}" -k -c "$script" ::: 1
	is_refused 64 "${line[@]}" --retry-failed -c "$script"
	is_refused 64 "${line[@]}" --resume -c "$script" ::: "$(printf %5000s a)"
	rm hold
	wait_for 60 lists '2 of 3 done'
	is_refused 78 "${line[@]}" echo ::: 1
}

@test "a detached named batch goes on after each refusal" {
	logins 1
	refuses_named
}

@test "in the ring of up, too, a detached named batch goes on after each refusal" {
	logins 1
	as_ann ringfs up n1
	refuses_named
}

@test "--fresh replaces a detached named batch beside another worker's job" {
	logins 1
	make_job 1
	as_ann ringfs up n1
	ann_on 1 ringfs submit -Q q other
	CALLER=1 start_as_ann /dev/null worker ringfs work -Q q -j1 -- sh -c ': >working; exec sleep infinity'
	wait_for 60 test -e working
	local line=(-S n1 -Q q -j2 -c '[ -e again ] || ./job {}; echo $1' ::: 1)
	detach_after 1 "${line[@]}"
	touch again
	run -0 --separate-stderr as_ann ringfs map --fresh "${line[@]}"
	output_is <<<1
}

@test "the old command gets no item of an accepted run, and the items that its input lacks are postponed" {
	logins 2
	make_job 1
	detach_after 2 -S n1,n2 -j1 -c 'trap "" TERM; ./job {}' ::: 1 2 3
	run -0 --separate-stderr as_ann ringfs map -S n1,n2 "$(resume_on 1)" -k echo new ::: 1 2 4
	printf 'new %s\n' 1 2 4 | output_is
	[[ $stderr == *'command has changed'*"their number is 1: '3'"* ]]
	[ "$(wc -l <starts)" = 2 ]
}

@test "an idle worker of the old command gets no new item" {
	logins 2
	make_job 1
	detach_after 1 -S n1,n2 -j8 ./job ::: 1
	run -0 --separate-stderr as_ann ringfs map -S n1,n2 "$(resume_on 1)" -k echo new ::: $(seq 20)
	seq -f 'new %g' 20 | output_is
	[ "$(wc -l <starts)" = 1 ]
}

@test "a host that cannot run the accepted command stops the old one" {
	logins 2
	make_job 1
	ann_on 1 cp /bin/echo /tmp/say
	detach_after 2 -S n1,n2 -j1 ./job ::: 1 2 3
	run -0 --separate-stderr as_ann ringfs map -S n1,n2 "$(resume_on 1)" -k /tmp/say ::: 1 2 3
	seq 3 | output_is
}

@test "a changed run that waits for its input is refused if another map has resumed the batch meanwhile" {
	logins 1
	make_job 1
	detach_after 1 -S n1 -j1 ./job ::: 1
	local resume changed status=0
	resume=$(resume_on 1)
	mkfifo items
	start_as_ann items changed ringfs map -S n1 "$resume" echo
	changed=$!
	exec 7>items
	wait_for 60 root_on 1 pgrep -f 'ringfs.*relay'
	start_as_ann /dev/null out ringfs map -S n1 "$resume" -j2 ./job ::: 1 2 7>&-
	wait_for 60 has_lines 2 starts
	echo 1 >&7
	exec 7>&-
	wait $changed || status=$?
	[[ $status == 75 && $(<changed.err) == *'another map is running this batch'* ]]
	rm hold
	wait $!
	[ "$(sort out)" = "$(results 2)" ]
}

@test "a run without items leaves a kept batch of -Q alone, and one with items replaces it" {
	logins 1
	local line=(ringfs map -S n1 -Q q) script='echo {} >>starts; [ {} != 2 ]'
	run -1 as_ann "${line[@]}" -c "$script" ::: 1 2
	as_ann "${line[@]}" -c "$script" </dev/null
	as_ann "${line[@]}" --fresh -c "$script" </dev/null
	run -1 as_ann "${line[@]}" --resume -c "$script" ::: 1 2
	[ "$(wc -l <starts)" = 2 ]
	as_ann "${line[@]}" -c "$script" ::: 1
	[ "$(wc -l <starts)" = 3 ]
	are_bare 1
}
