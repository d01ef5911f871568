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
	start_as_ann items out ringfs map -S n1,n2 -Q q -j1 -k -- ./job
	local job=$!
	wait_for 60 works_on 1
	wait_for 60 works_on 2
	signal_job KILL $job
	wait $job || true
	halt_host 1
	rm hold
	run -0 --separate-stderr as_ann ringfs map -S n1,n2 -Q q --fresh -j1 -k -- ./job <items
	results 4 | output_is
	[[ $stderr == *"starting over"* ]]
	boot 1
	drop_batch <<<"$stderr"
	are_bare 1 2
}

@test "a new batch does not use a ring of up that has lost its majority" {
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
	wait_for 60 ann_on 2 grep -vx ready /home/ann/.local/state/ringfs-up/n2/mnt/status/state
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
	has_lines 2 hints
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
	run -1 as_ann sh -c "${command/ map / map $(resume_on 2) }"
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

bar_ends_with() { # PATTERN
	tr '\r' '\n' <out | grep -o '2 of 6 done[a-z0-9., ]*' | tail -n 1 | grep -e "$1\$"
}

@test "queues -S and the progress bar give no time left while an item is delayed" {
	need script setfattr
	logins 1
	make_job 3
	start_as_ann /dev/null out script -qec 'ringfs map -S n1 -Q q -j1 ./job ::: 1 2 3 4 5 6' /dev/null
	local job=$! set_at='setfattr -n user.ring.at -v $0 /var/tmp/*/mnt/queues/q/keys/6'
	wait_for 60 has_lines 3 starts
	ann_on 1 sh -c "$set_at" +1h
	wait_for 20 is_listed n1 ' 2 of 6 done /mnt'
	wait_for 20 bar_ends_with 'a second'
	ann_on 1 sh -c "$set_at" @1
	wait_for 20 is_listed n1 ' 2 of 6 done, .* left /mnt'
	wait_for 20 bar_ends_with left
	rm hold
	wait $job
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
detach_batch() { # FIRST
	logins 3
	make_job "$1"
	seq 6 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j2 -k -- ./job
	local job=$! k
	wait_for 60 has_lines 6 starts
	for k in 1 2 3; do wait_for 60 has_recorded_voters $k; done
	signal_job KILL $job
	wait $job || true
}

has_recorded_voters() { # K
	ann_on "$1" sh -c '[ "$(grep -aoh "n[123]" /var/tmp/*/facts | sort -u | wc -l)" = 3 ]'
}

@test "map names the hosts that it could not clean up because -S leaves them out" {
	detach_batch 1
	rm hold
	as_ann ringfs map "$(resume_on 1)" -S n1 -j2 -k -- ./job <items >out 2>err
	results 6 | cmp - out
	run -1 grep 'add them to -S' err
	drop_batch <err
	are_bare 1 2 3
}

@test "map warns if -S omits hosts of a batch whose nodes are stopped" {
	detach_batch 1
	halt_host 1
	boot 1
	start_as_ann items again ringfs map "$(resume_on 1)" -S n1 -j2 -k -- ./job
	wait_for 60 grep -E 'these hosts: n[23] n[23];.*add them to -S' again.err
}

@test "a full disk on the caller's machine stops no command" {
	logins 1
	make_job 2
	echo 'until grep -q "^2 " starts; do sleep 0.2; done' >>job
	run -71 as_ann sh -c 'ringfs map -S n1 -j2 -k ./job ::: 1 2 >/dev/full'
	rm hold
	as_ann ringfs map "$(resume_on 1)" -S n1 -j2 -k ./job ::: 1 2 >out
	results 2 | cmp - out
	[ "$(wc -l <starts)" = 2 ]
}
