#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Items: any string as the name of a key, and what show tells of a key's past.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

@test "every subcommand accepts a path as an item, and prints it unchanged" {
	batch_node
	local item='./scans/a b.tif' name
	name=scans_a_b.tif~$(printf %s "$item" | b2sum -l 128 | cut -c-32)
	ringfs claim "$item"
	[ "$(getfattr --only-values -n user.ring.item "$M/keys/$name")" = "$item" ]
	run -1 ringfs submit "$item"
	output_is <<<"ringfs: submit: '$item': File exists (held by a)"
	run -0 ringfs show "$name"
	[ "${lines[0]}" = "key $item" ]
	[ "$(ringfs show --json "$item" | jq -r '.key + " " + .name')" = "$item $name" ]
	[[ $(ringfs top) == *"$item"* ]]
	[ "$(ringfs route "$item")" = a ]
	start handler serve hello -- echo hi
	wait_for 10 ringfs call hello "$item" </dev/null
	[ "$(ringfs call hello "$item" </dev/null)" = hi ]
	kill -TERM "${PID[handler]}"
	ends handler 0
	ringfs finish --keep "$item"
	ringfs wait "$item"
	ringfs retry - <<<"$item"
	ringfs cancel "$item"
	[ -e "$M/parked/$name" ]
	ringfs retry "$item"
	run -0 ringfs work --once -- echo
	output_is <<<"$item"
	run -3 ringfs once "$item" -- sh -c 'echo "$RINGFS_ITEM"; exit 3'
	output_is <<-EOT
		$item
		ringfs: once: '$item': the command ended with status 3; given back
	EOT
}

@test "submit keeps the item at the top level, and show names it as a dependency" {
	batch_node
	ringfs submit scans/a.tif plain
	ringfs submit -Q q scans/b.tif
	ringfs submit -Q q --after /scans/a.tif --after q/scans/b.tif merge
	run -0 ringfs show -Q q merge
	[[ $output == *"the success of "*"'/scans/a.tif'"* ]]
	[[ $output == *"the success of "*"'scans/b.tif'"* ]]
	run -1 ringfs submit -Q q --after scans/c.tif other
	[[ $output == *"'scans/c.tif': there is no such key"*"in the queue 'scans'" ]]
	run -0 ringfs work --once -- echo
	[ "$(sort <<<"$output")" = $'plain\nscans/a.tif' ]
}

@test "--after names any item, and refuses a name that can mean two keys" {
	local item n=0
	batch_node
	for item in a/b.tif ./c /d/e f/ / https://g/h; do
		n=$((n + 1))
		ringfs submit -Q p "$item"
		ringfs submit -Q p --after "$item" m$n
		ringfs submit -Q p --jsonl - <<-EOT
			{"key": "$item$n/"}
			{"key": "n$n", "after": ["$item", "$item$n/"]}
		EOT
		run -0 ringfs show -Q p m$n
		[[ $output == *"the success of '$item'"* ]]
	done
	counts p blocked 12
	ringfs submit -Q a b.tif
	run -64 ringfs submit -Q p --after a/b.tif x
	[[ $output == *"'queue:p/a/b.tif'"*"'queue:a/b.tif'"* ]]
	run -64 ringfs submit -Q new --jsonl - <<<$'{"key": "a/"}\n{"key": "x", "after": "a/"}'
	[[ $output == *"line 2: "*"'queue:new/a/'"*"'queue:a/'"* ]]
	ringfs submit -Q p --after queue:p/a/b.tif own
	ringfs submit -Q p --after queue:a/b.tif other
	ringfs work -Q a --once -- true
	wait_for 10 test -e "$M/queues/p/recover/other"
	counts p blocked 13
}

@test "an item with arbitrary bytes reaches the command as one argument, and is escaped in messages" {
	batch_node
	printf '%s\0' $'two\nlines/' -n '--/x' .profile .. $'caf\xe9/\e[2J' '$(touch x)/ *' \
		"$(printf 'x%.0s' {1..4096})" >items
	ringfs map -0 -k -Q q -- printf '%s\0' <items | cmp - items
	run -1 ringfs submit -Q q $'caf\xe9/\e[2J'
	[[ $output == *$'caf\xe9/\\x1b[2J'* ]]
	run -0 ringfs show -Q q --json $'caf\xe9/\e[2J'
	[ "$(jq -c '[.key, .key_encoded]' <<<"$output")" = '["caf%E9/%1B[2J",true]' ]
	printf '%04096d\n' 0 | ringfs submit -Q q -
	run -64 ringfs submit -Q q "$(printf 'x%.0s' {1..4097})"
	[[ $output == *'longer than 4096 bytes'* ]]
}

@test "show gives each attempt, also after a retry" {
	batch_node
	ringfs submit -Q q k
	run -1 ringfs work -Q q --once --attempts 1 -- sh -c 'echo no >&2; echo paper >&2; exit 3'
	run -0 ringfs show -Q q k
	[[ $output == *$'\nstderr no\nstderr paper' ]]
	ringfs retry -Q q --all
	run -1 ringfs work -Q q --once --attempts 1 -- sh -c 'kill -9 $$'
	ringfs retry -Q q --all
	ringfs work -Q q --once -- true
	run -0 ringfs show -Q q --json k
	run -0 jq -c '.history[] | [.event, .attempt, .node, .status // .signal]' <<<"$output"
	output_is <<-'EOT'
		["submitted",null,"a",null]
		["failed",1,"a",3]
		["retried",null,"a",null]
		["failed",2,"a",9]
		["retried",null,"a",null]
		["succeeded",3,"a",null]
	EOT
	run -0 ringfs show -Q q k
	grep -E '^history 2[-0-9T:]+Z attempt 1 on a, [0-9.]+s: failed: .*status 3: paper$' <<<"$output"
}
