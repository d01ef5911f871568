# SPDX-License-Identifier: MIT
# The advice of `map -S`, `up` and `down` that the tests of its subject do not follow.
# shellcheck disable=SC2016 # the commands' own variables
load ../../helper
load ../../hosts
load ../../lib/logins
load jobs

# Run the command that follows START in $output, on the caller's host.
follow() { # START [HOST]
	local line
	line=$(grep -F -e "$1" <<<"$output")
	line=${line#*"$1"}
	as_ann sh -c "${line/HOST*/${2-}}"
}

@test "with -S, the advice to drop a queue's other items spares those of the input" {
	logins 1
	as_ann ringfs up n1
	ann_on 1 ringfs submit -Q q -- 1 '{}' -x
	local line=(ringfs map -S n1 -Q q --resume echo ::: 1)
	run -78 as_ann "${line[@]}"
	follow 'to drop them: '
	run -0 --separate-stderr as_ann "${line[@]}"
	output_is <<<1
	[ "$(ann_on 1 ringfs list -Q q --state parked | wc -l)" = 2 ]
}

@test "the advice to drop a named batch in the ring of up says that its queue stays" {
	logins 1
	as_ann ringfs up n1
	run -1 as_ann ringfs map -S n1 -Q q -j1 --halt 1 false ::: 1 2
	follow 'to drop it, but not its queue: '
	[ "$(as_ann ringfs queues -S n1 | wc -l)" = 1 ]
	[ "$(ann_on 1 ringfs list -Q q | wc -l)" = 2 ]
}

@test "without a mount, -S : runs the batch, and --workdir replaces a directory that a host lacks" {
	logins 1
	run -69 ann_on 1 ringfs map echo ::: a
	[[ $output == *"add '-S :'"* ]]
	[ "$(ann_on 1 ringfs map -S : echo ::: a)" = a ]
	as_ann mkdir /tmp/here
	run -69 as_ann env -C /tmp/here ringfs map -S n1 echo ::: a
	[[ $output == *'name one with --workdir'* ]]
	[ "$(as_ann env -C /tmp/here ringfs map -S n1 --workdir / echo ::: a)" = a ]
	are_bare 1
}

@test "--resume collects a detached named batch after another command was refused" {
	logins 1
	make_job 1
	start_as_ann /dev/null out ringfs map -S n1 -Q q ./job ::: 1
	wait_for 60 has_lines 1 starts
	signal_job KILL $!
	wait $! || true
	run -78 as_ann ringfs map -S n1 -Q q echo ::: 1
	[[ $output == *'repeat its command with --resume'* ]]
	rm hold
	[ "$(as_ann ringfs map -S n1 -Q q --resume ./job ::: 1)" = "$(results 1)" ]
	[ "$(wc -l <starts)" = 1 ]
}

@test "a host of another ring joins after the advised removal, and takes part in a batch of up" {
	logins 3
	as_ann ringfs up n1 n2
	as_ann ringfs up n3
	run -1 as_ann ringfs map -S n1 --attempts 1 test -e ::: fixed
	local line=(ringfs map -S 'n1,n3' "$(grep -oE -- '--resume=[^ ]+' <<<"$output")" test -e ::: fixed)
	run -1 as_ann ringfs up n1 n2 n3
	follow 'that state directory: ' n3
	are_bare 3
	run -1 as_ann "${line[@]}"
	[[ $output == *"add it with 'ringfs up'"* ]]
	as_ann ringfs up n1 n2 n3
	run -1 as_ann "${line[@]}"
	[[ $output != *"'n3'"* ]]
}

@test "a ring without a majority is deleted by the advised command" {
	logins 2
	as_ann ringfs up n1 n2
	as_ann ringfs down n1
	wait_for 60 ann_on 2 grep -vx ready /home/ann/.local/state/ringfs-up/n2/mnt/status/state
	run -1 as_ann ringfs up n2
	follow 'or delete the ring: ' 'n1 n2'
	are_bare 1 2
}
