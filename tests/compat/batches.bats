# SPDX-License-Identifier: MIT
# Batches that `map -S` of release 1.2.0 has begun.
load ../helper
load ../hosts
load ../lib/logins
load ../batch/hosts/jobs

resumes_after() { # SIGNAL
	local old line=(map -S 'n1,n2' -j1 -k --env HOME --basefile job ./job ::: 1 2 3 4)
	old=$("$ROOT/tests/compat/release.bash" 1.2.0)
	logins 2
	make_job 3
	install "$old" old
	start_as_ann /dev/null first ./old "${line[@]}"
	wait_for 60 has_lines 2 first
	wait_for 60 has_lines 4 starts
	signal_job "$1" $!
	wait $! || true
	start_as_ann /dev/null out ringfs "${line[@]}"
	wait_for 60 has_lines 6 starts
	rm hold
	wait $!
	results 4 | cmp - out
	grep -q 'the version of ringfs has changed' out.err
	[ "$(grep -c '^[12] ' starts)" = 2 ]
	are_bare 1 2
}

@test "a detached batch of 1.2.0 with --env and --basefile resumes" {
	resumes_after KILL
}

@test "an interrupted batch of 1.2.0 with --env and --basefile resumes" {
	resumes_after TERM
}
