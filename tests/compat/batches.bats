# SPDX-License-Identifier: MIT
# Batches that `map -S` of an earlier release has begun.
load ../helper
load ../hosts
load ../lib/logins
load ../batch/hosts/jobs

resumes_after() { # RELEASE SIGNAL
	local old line=(-S 'n1,n2' -j1 -k --env HOME --basefile job ./job ::: 1 2 3 4)
	old=$("$ROOT/tests/compat/release.bash" "$1")
	logins 2
	make_job 3
	install "$old" old
	start_as_ann /dev/null first ./old map "${line[@]}"
	wait_for 60 has_lines 2 first
	wait_for 60 has_lines 4 starts
	signal_job "$2" $!
	wait $! || true
	start_as_ann /dev/null out ringfs map "$(resume_on 1)" "${line[@]}"
	wait_for 60 has_lines 6 starts
	rm hold
	wait $!
	results 4 | cmp - out
	[ "$(grep -c '^[12] ' starts)" = 2 ]
	are_bare 1 2
}

@test "a detached batch of 1.2.0 with --env and --basefile resumes" {
	resumes_after 1.2.0 KILL
}

@test "an interrupted batch of 1.2.0 with --env and --basefile resumes" {
	resumes_after 1.2.0 TERM
}

@test "a detached batch of 1.11.0 resumes" {
	resumes_after 1.11.0 KILL
	grep -q 'the version of ringfs has changed' out.err
}

@test "an interrupted batch of 1.11.0 resumes" {
	resumes_after 1.11.0 TERM
}

@test "a failed batch that 1.11.0 has kept is retried by its ID or its -Q name" {
	local queue resume line=(-S n1 -k --attempts 1 -c './job {}; [ {} = 1 ] || [ -e fixed ]' ::: 1 2)
	logins 1
	install "$("$ROOT/tests/compat/release.bash" 1.11.0)" old
	for queue in '' q; do
		make_job 9
		rm -f fixed
		run -1 as_ann ./old map ${queue:+-Q "$queue"} "${line[@]}"
		touch fixed
		resume=-Q$queue
		[ -n "$queue" ] || resume=$(resume_on 1)
		as_ann ringfs map "$resume" --retry-failed "${line[@]}" >out
		results 2 | cmp - out
		[ "$(grep -c '^1 ' starts)" = 1 ]
		are_bare 1
	done
}

@test "a detached batch of 2.0.0 goes on after a refused run, and takes the command of an accepted one" {
	logins 1
	make_job 2
	# A host keeps its program if the version is the same, as it is until the next release.
	perl -0777 -pe 's/2\.0\.0(?=[\0\n])/1.9.9/g' "$("$ROOT/tests/compat/release.bash" 2.0.0)" |
		install /dev/stdin old
	start_as_ann /dev/null first ./old map -S n1 -j1 ./job ::: 1 2 3
	wait_for 60 has_lines 2 starts
	signal_job KILL $!
	wait $! || true
	run -78 as_ann ringfs map -S n1 "$(resume_on 1)" echo ::: 4
	root_on 1 pgrep -x job
	as_ann ringfs queues -S n1 | grep job
	run -0 --separate-stderr as_ann ringfs map -S n1 "$(resume_on 1)" -k echo ::: 1 2 3
	{ results 1 && seq 2 3; } | output_is
	[ "$(wc -l <starts)" = 2 ]
	are_bare 1
}
