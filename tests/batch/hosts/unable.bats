# SPDX-License-Identifier: MIT
# `map -S` with hosts that cannot start the program.
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

@test "map -S exits with 127 if no host has the interpreter, and finishes if one has" {
	logins 2
	local job line=(ringfs map -S 'n1,n2' -j1 -k --attempts 1 -- ./job)
	make_job 1
	sed -i '1s|/bin/sh|/tmp/sh|' job
	seq 6 >items
	run -127 as_ann timeout 100 "${line[@]}" <items
	(($(grep -c "'n1': cannot run './job'" <<<"$output") == 1))
	line=(ringfs map "$(resume_on 1)" "${line[@]:2}")
	ann_on 2 ln -s /bin/sh /tmp/sh
	start_as_ann items out "${line[@]}"
	job=$!
	wait_for 60 grep "'n1': cannot run" out.err
	rm hold
	wait "$job"
	results 6 | cmp - out
}
