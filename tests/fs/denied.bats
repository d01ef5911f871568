#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A user who is refused learns what is missing: a group, access to a queue, or quota.
# shellcheck disable=SC2086 # the commands have several words

load ../helper

GROUP=23456
FOR_KEYS=('submit x' 'claim x' list 'show k' 'output k' 'history --since 1h' 'wait k' 'cancel k'
	'retry k' 'once x -- true' 'work -- true' 'map -- echo ::: x')

local_setup() {
	need fuse root setpriv
	cd "$BATS_TEST_TMPDIR" || return
	chmod a+x "$BATS_RUN_TMPDIR" # the other users need to get through
	install -D -m 755 "$RINGFS_BIN" bin/ringfs
	install -d -m 1777 tmp
}

local_teardown() {
	cd /
}

as_user() { # GROUP ARG...
	TMPDIR=$PWD/tmp setpriv --reuid 12345 --regid 12345 --groups "$1" \
		timeout 120 bin/ringfs "${@:2}" </dev/null
}

outsider() { as_user 12345 "$@"; }
member() { as_user $GROUP "$@"; }

@test "every subcommand tells an outsider which group to join" {
	local command
	one_node --group $GROUP
	ringfs submit k
	for command in "${FOR_KEYS[@]}" 'lead x -- true' 'tail t' 'call c k' 'serve c -- true' \
		'queue q paused=1' up; do
		run -77 outsider $command
		[[ $output == *"Permission denied ("*"usermod -aG $GROUP 12345"* ]] ||
			fail "$command: $output"
	done
	run -0 member up
	output_is <<<"$M"
}

@test "an outsider is not sent to the group for what only the owner may do" {
	local command
	one_node --group $GROUP
	for command in drain leave upgrade; do
		run -77 outsider $command
		[[ $output == *"only the mount's owner and root"* ]] || fail "$command: $output"
	done
}

@test "a member is told that only the owner may administer the node" {
	local command
	one_node --group $GROUP
	for command in drain resume leave upgrade 'forget a'; do
		run -77 member $command
		[[ $output == *"(only the mount's owner and root may do this)" ]] || fail "$command: $output"
	done
}

@test "a member is told who may change another user's key" {
	local command
	one_node --group $GROUP
	ringfs claim held
	ringfs submit waiting
	for command in 'finish held' 'finish --force waiting' 'cancel waiting' 'submit --again waiting'; do
		run -77 member $command
		[[ $output == *"(only the user who last submitted or took the key, the mount's owner"* ]] ||
			fail "$command: $output"
	done
	run -1 ringfs map -Q q test {} = good ::: good bad
	ringfs submit -Q jobs k
	for command in 'map -Q q --fresh true ::: good' 'map -Q q --retry-failed true ::: bad' \
		'retry -Q q bad' 'cancel -Q jobs k' 'finish -Q jobs --force k'; do
		run -77 member $command
		[[ $output == *"took the key, root as the user who made the queue, the mount's owner"* ]] ||
			fail "$command: $output"
	done
}

@test "every subcommand tells a member that the queue is private" {
	local verb rest command
	one_node --group $GROUP
	ringfs queue q private=1
	ringfs submit -Q q k
	for command in "${FOR_KEYS[@]}"; do
		read -r verb rest <<<"$command"
		run -77 member "$verb" -Q q $rest
		[[ $output == *'queue is private, with mode 700'*'its owner, root'* &&
			$output != *usermod* ]] || fail "$command: $output"
	done
}

@test "a reader is told that the mount has no group, and up does not offer it" {
	local command
	one_node --allow-other
	for command in 'submit x' 'work -- true' up; do
		run -77 --separate-stderr outsider $command
		[[ -z $output && $stderr == *'mounted without --group'* ]] || fail "$command: $stderr"
	done
}

@test "output that exceeds a member's quota fails with a message that names the quota" {
	one_node --group $GROUP --output-mib 16
	[ "$(member map -c 'head -c {}M /dev/zero' ::: 2 | wc -c)" = $((2 << 20)) ]
	member map -c 'head -c {}M /dev/zero' ::: 5 >/dev/null 2>said || status=$?
	[[ $status == 1 && $(<said) == *'does not fit on a'*'quota: a quarter of --output-mib'* ]]
}
