# SPDX-License-Identifier: MIT
# `map -S` with fewer items than slots.
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

# A host that is three seconds late loses its share, which can happen on a loaded
# machine. No host may exceed its share before then.
runs_evenly() {
	local job began_us=${EPOCHREALTIME/./}
	make_job 1
	start_as_ann items out ringfs map -S n1,n2,n3 -j16 -k -- ./job
	job=$!
	wait_for 90 has_lines 12 starts
	[ "$(cut -d ' ' -f 2 starts | sort | uniq -c | xargs)" = '4 n1 4 n2 4 n3' ] ||
		(($(date -r starts +%s%6N) - began_us >= 3000000))
	rm hold
	wait $job
	results 12 | cmp - out
}

@test "12 items run 4/4/4 on three hosts with 16 slots each, in a new ring and in that of up" {
	logins 3
	install_on 1 2 3
	seq 12 >items
	runs_evenly
	as_ann ringfs up n1 n2 n3
	runs_evenly
	as_ann ringfs down --remove n1 n2 n3
}
