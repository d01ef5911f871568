# SPDX-License-Identifier: MIT
# Finding and rescuing a batch from a machine that has no mount.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

@test "--fresh starts over on the second of two hosts when the first is gone" {
	logins 2
	make_job 1
	seq 4 >items
	start_as_ann items out ringfs map -S n1,n2 -j1 -k -- ./job
	local job=$!
	wait_for 60 works_on 1
	wait_for 60 works_on 2
	signal_job KILL $job
	wait $job || true
	halt_host 1
	rm hold
	run -0 --separate-stderr as_ann ringfs map -S n1,n2 --fresh -j1 -k -- ./job <items
	results 4 | output_is
	[[ $stderr == *"starting over"* ]]
	boot 1
	drop_batch <<<"$stderr"
	are_bare 1 2
}

@test "--fresh leaves a ring of up that has lost its majority" {
	logins 2
	as_ann ringfs up n1 n2
	make_job 1
	seq 4 >items
	start_as_ann items out ringfs map -S n1,n2 -j1 -k -- ./job
	local job=$!
	wait_for 60 works_on 2
	signal_job KILL $job
	wait $job || true
	halt_host 1
	rm hold
	run -0 --separate-stderr as_ann ringfs map -S n2 --fresh -j1 -k -- ./job <items
	results 4 | output_is
	ann_on 2 test -e /home/ann/.local/state/ringfs-up/n2/state/identity
}

@test "the commands that map -S suggests work on the caller's machine" {
	logins 1
	as_ann ringfs up n1
	local map=(ringfs map -S alias --ssh 'ssh -o "HostName n1"' -Q "it's")
	ann_on 1 ringfs submit -Q "it's" foreign
	run -78 as_ann "${map[@]}" --retries 0 echo ::: 1
	grep -oE 'ringfs (map|down) .*' <<<"$output" >hints
	has_lines 3 hints
	as_ann sh -e hints
	run -0 --separate-stderr as_ann "${map[@]}" --retries 0 echo ::: 1
	output_is <<<1
	[[ $stderr != *"no effect"* ]]
}

is_listed() { # HOSTS PATTERN
	as_ann ringfs queues -S "$1" | tr -s ' ' | grep -E "$2"
}

@test "queues -S and top -S follow a batch through its states, and leave nothing behind" {
	need jq
	logins 2
	run -0 as_ann ringfs queues -S n1 --json
	[ "$(jq -c . <<<"$output")" = '{"batches":[]}' ]
	are_bare 1
	make_job 3
	start_as_ann /dev/null out ringfs map -S n1,n2 -j1 --attempts 1 \
		-c './job {} && [ {} != 2 ]' ::: 1 2 3 4 5
	local job=$! role command
	wait_for 60 has_lines 4 starts
	wait_for 60 is_listed n1,n2 ' attached 2 2 1 1 of 5 done.* /mnt/work ringfs map -S'
	for role in keeper supervisor watchdog worker reader relay; do
		{ ann_on 1 ps -C ringfs -o args && ann_on 2 ps -C ringfs -o args; } | grep -F " [$role] "
	done
	signal_job KILL $job
	wait $job || true
	wait_for 60 is_listed n1,n2 ' detached '
	run -0 as_ann ringfs top -S n1,n2 -n 2 -d 100ms
	[[ $output == *detached*PARKED*" 2: "*"OLDEST RUNNING"*detached* ]]
	run -0 user_on 3 bob ringfs queues -S n1
	[ ${#lines[@]} = 1 ]

	command=$(as_ann ringfs queues -S n2 --json | jq -r '.batches[0].command')
	rm hold
	run -1 as_ann sh -c "$command"
	[ "$(wc -l <starts)" = 5 ]
	is_listed n1,n2 ' failed 2 0 1 4 of 5 done'
	halt_host 2
	run -69 as_ann ringfs top -S n2
	run -1 --separate-stderr as_ann ringfs queues -S n1,n2
	[[ $stderr == *"'n2': cannot log in"* ]]
	as_ann ringfs down --batch "${lines[1]%% *}" n1
	are_bare 1
	run -64 as_ann ringfs queues -S n1 -m /
	run -64 as_ann ringfs top --ssh ssh
}

@test "queues -S sees a batch in a user namespace, and after a reboot" {
	BEFORE_SSHD=([1]='mount --bind /dev/null "$(realpath "$(command -v fusermount3)")"')
	logins 1
	ann_on 1 unshare --user true || skip "users have no namespaces here"
	make_job 2
	start_as_ann /dev/null out ringfs map -S n1 -j1 ./job ::: 1 2
	local job=$!
	wait_for 60 ann_on 1 sh -c 'readlink /var/tmp/*/progress | grep -x "2 1 0"'
	wait_for 60 is_listed n1 ' attached 1 1 0 1 of 2 done'
	signal_job KILL $job
	halt_host 1
	boot 1
	is_listed n1 ' stopped 1 0 0 1 of 2 done'
}

# Start ./job on three hosts for six items, and kill the caller.
detach_batch() { # FIRST [OPTION...]
	logins 3
	make_job "$1"
	seq 6 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j2 -k "${@:2}" -- ./job
	local job=$! k
	wait_for 60 has_lines 6 starts
	for k in 1 2 3; do wait_for 60 has_recorded_voters $k; done
	signal_job KILL $job
	wait $job || true
}

has_recorded_voters() { # K
	ann_on "$1" sh -c '[ "$(grep -aoh "n[123]" /var/tmp/*/facts | sort -u | wc -l)" = 3 ]'
}

batch_has() { # FILTER
	as_ann ringfs queues -S n1,n2,n3 --json | jq -e ".batches[0] | $1"
}

@test "a run that --fresh discarded is not resumed when a majority of its hosts returns" {
	need strace
	detach_batch 6
	local line=(-S 'n1,n2,n3' -j2 -k --attempts 1 -- ./job)
	halt_host 1
	halt_host 2
	rm hold
	echo 'echo new; [ $1 != 6 ] || [ -e fixed ]' >>job
	run -1 as_ann strace -y -o syncs -e trace=fsync -E ASAN_OPTIONS=detect_leaks=0 \
		ringfs map --fresh "${line[@]}" <items
	grep '/ringfs-map>) *= 0' syncs # the record of this survives a power loss
	[[ $output == *'ringfs down --batch '*' n1 n2 n3' ]]
	boot 1
	boot 2
	touch fixed
	: >starts
	as_ann ringfs map --retry-failed "${line[@]}" <items >out
	results 6 | sed 'a new' | cmp - out
	[ "$(cut -d ' ' -f 1 starts)" = 6 ]
}

@test "a discarded run is not resumed after the new run has succeeded" {
	detach_batch 6
	local line=(-S 'n1,n2,n3' -j2 -k -- ./job)
	wait_for 60 batch_has '.done == 5'
	halt_host 1
	halt_host 2
	rm hold
	as_ann ringfs map --fresh "${line[@]}" <items 2>err
	run -1 drop_batch <err
	as_ann ringfs queues -S n3 --json | jq -e '.batches == []'
	boot 1
	boot 2
	: >starts
	# A caller on another machine has only the note on n3, which answers last.
	make_via
	echo n3 >slow
	as_ann env XDG_STATE_HOME=/nowhere ringfs map --ssh 'sh via' "${line[@]}" <items >out
	results 6 | cmp - out
	[ "$(wc -l <starts)" = 6 ]
	are_bare 1 2 3
}

# Run the batch on HOSTS, and check that no result is reused.
runs_all_items() { # HOSTS [OPTION...]
	: >starts
	as_ann ringfs map -S "$@" -j2 -k -- ./job <items >out 2>err
	results 6 | cmp - out
	[ "$(wc -l <starts)" = 6 ]
}

@test "a discarded run is not resumed when only its own hosts answer" {
	detach_batch 6
	wait_for 60 batch_has '.done == 5'
	halt_host 1
	halt_host 2
	rm hold
	as_ann ringfs map -S n1,n2,n3 --fresh -j2 -k -- ./job <items
	halt_host 3
	boot 1
	boot 2
	runs_all_items n1,n2,n3
	grep 'discarded in its absence' err
	are_bare 1 2
}

@test "a discarded run is not resumed when the ring of up returns" {
	logins 2
	as_ann ringfs up n1 n2
	make_job 6
	seq 6 >items
	start_as_ann items out ringfs map -S n1,n2 -j2 -k -- ./job
	local job=$!
	wait_for 60 has_lines 5 out
	signal_job KILL $job
	wait $job || true
	halt_host 1
	rm hold
	run -0 as_ann ringfs map -S n2 --fresh -j2 -k -- ./job <items
	[[ $output == *'ringfs down --batch '*' n1'* ]]
	boot 1
	as_ann ringfs up n1 n2
	runs_all_items n1,n2
	wait_for 60 ann_on 1 sh -c 'cd ~/.local/state/ringfs-up/n1/mnt/queues && [ -z "$(ls)" ]'
}

@test "--retry-failed does not resume a failed run that was discarded" {
	logins 2
	make_job 9
	seq 3 >items
	echo 'until [ "$(cut -d " " -f 2 starts | sort -u | wc -l)" = 2 ] || [ -e fixed ]; do sleep 0.2; done' >>job
	echo 'cat version; [ $1 != 3 ] || [ -e fixed ]' >>job
	local line=(-j1 -k --attempts 1 -- ./job)
	echo old >version
	run -1 as_ann ringfs map -S n1,n2 "${line[@]}" <items
	echo new >version
	run -1 as_ann ringfs map -S n2 "${line[@]}" <items
	touch fixed
	: >starts
	as_ann ringfs map -S n1,n2 --retry-failed "${line[@]}" <items >out
	results 3 | sed 'a new' | cmp - out
	[ "$(cut -d ' ' -f 1 starts)" = 3 ]
}

@test "a failed batch in the ring of up starts over, even if the only host that ran it logs in slowly" {
	logins 3
	as_ann ringfs up n1 n2 n3
	make_job 9
	make_via
	seq 6 >items
	echo '[ $1 != 6 ] || [ -e fixed ]' >>job
	run -1 as_ann ringfs map -S n1 --attempts 1 -- ./job <items
	touch fixed
	echo n1 >slow
	runs_all_items n1,n2,n3 --ssh 'sh via'
}

@test "--fresh on a spare host discards the run of the absent hosts in -S, and of no others" {
	logins 2
	make_job 6
	seq 6 >items
	start_as_ann items out ringfs map -S n1 -j2 -k -- ./job
	local job=$!
	wait_for 60 has_lines 5 out
	signal_job KILL $job
	wait $job || true
	as_ann ringfs map -S n2 --fresh -j2 -k -- ./job <<<1
	start_as_ann items again ringfs map -S n1 --fresh -j2 -k -- ./job
	job=$!
	wait_for 60 has_lines 5 again
	grep 'warning: the batch is still running' again.err
	signal_job KILL $job
	wait $job || true
	halt_host 1
	rm hold
	runs_all_items n1,n2 --fresh
	boot 1
	runs_all_items n1,n2
}

@test "a completed run is not reused from a majority of hosts that -S omitted during cleanup" {
	detach_batch 1
	rm hold
	as_ann ringfs map -S n1 -j2 -k -- ./job <items
	runs_all_items n2,n3
	are_bare 1 2 3
}

@test "map names the hosts that it could not clean up because -S leaves them out" {
	detach_batch 1
	rm hold
	as_ann env HOME=/ ringfs map -S n1 -j2 -k -- ./job <items >out 2>err
	results 6 | cmp - out
	grep 'warning: cannot record.*no writable HOME' err
	run -1 grep 'add them to -S' err
	drop_batch <err
	are_bare 1 2 3
}

@test "map warns if -S omits hosts of a batch whose nodes are stopped" {
	detach_batch 1
	halt_host 1
	boot 1
	start_as_ann items again ringfs map -S n1 -j2 -k -- ./job
	wait_for 60 grep -E 'these hosts: n[23] n[23];.*add them to -S' again.err
}

@test "--fresh says that it discards the results of a detached run" {
	detach_batch 1 --fresh
	run -1 grep discarded out.err
	rm hold
	wait_for 60 batch_has '.done == 6'
	run -0 as_ann ringfs map -S n1,n2,n3 -j2 -k --fresh -- ./job <items
	[[ $output == *'detached run are discarded'* ]]
	has_lines 12 starts
}

@test "a full disk on the caller's machine stops no command" {
	logins 1
	make_job 2
	echo 'until grep -q "^2 " starts; do sleep 0.2; done' >>job
	run -71 as_ann sh -c 'ringfs map -S n1 -j2 -k ./job ::: 1 2 >/dev/full'
	rm hold
	as_ann ringfs map -S n1 -j2 -k ./job ::: 1 2 >out
	results 2 | cmp - out
	[ "$(wc -l <starts)" = 2 ]
}
