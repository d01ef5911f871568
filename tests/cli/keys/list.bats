#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Finding keys: ringfs list, show without a queue, and top on a screen.
# shellcheck disable=SC2016 # the commands' own variables

load ../../helper
load ../../lib/batch

LONG=/srv/customer-3/$(printf 'deep/%.0s' {1..20})

@test "one pipeline lists and retries the keys that have timed out" {
	batch_node
	ringfs submit -Q mail "${LONG}slow" 'two words' bounced sent
	run -1 ringfs work -Q mail --once --attempts 1 -- sh -c 'case $0 in
		sent) ;; bounced) exit 3 ;; *) echo timeout at the relay >&2; exit 4 ;; esac'
	ringfs list -Q mail --state parked --error '*timeout*' | ringfs retry -Q mail -
	run -0 ringfs work -Q mail --once -- echo
	output_is <<<"${LONG}slow"$'\ntwo words'
	run -0 ringfs list -Q mail
	output_is <<<bounced
	run -0 ringfs list -Q mail --state all --match '*customer-3*'
	output_is <<<"${LONG}slow"
}

@test "a long list is in the order in which the keys will start" {
	batch_node
	seq 5000 | ringfs submit -Q q -
	ringfs submit -Q q --at +2h later
	ringfs submit -Q q --at +1h soon
	ringfs submit -Q q --after 1 blocked
	ringfs submit -Q q --priority -1 low
	ringfs submit -Q q --priority 1 high
	ringfs cancel -Q q 2 3
	ringfs retry -Q q 2
	ringfs claim -Q q running
	run -0 ringfs list -Q q
	printf '%s\n' running high 1 {4..5000} 2 low soon later blocked 3 | output_is
}

@test "list filters by state, node and age, and prints details as text and JSON" {
	batch_node
	ringfs submit -Q q waits a/bad
	ringfs claim -Q q held good
	ringfs finish -Q q --keep good
	ringfs cancel -Q q a/bad
	ringfs submit top
	[ "$(ringfs list -Q q --state done,waiting --state parked | xargs)" = 'waits a/bad good' ]
	[ "$(ringfs list -Q q --state all --node a | xargs)" = 'held good' ]
	[ "$(ringfs list -Q q --error '*')" = a/bad ]
	[ "$(ringfs list -Q q --older 1ms | wc -l)" = 3 ]
	[ -z "$(ringfs list -Q q --older 1h)" ]
	run -0 ringfs list -Q q -l
	[[ ${lines[0]} =~ ^running\ +0\ a\ +[0-9]+s\ held$ ]]
	[[ ${lines[2]} =~ ^parked\ +0\ -\ +[0-9]+s\ a/bad[[:blank:]]cancelled$ ]]
	run -0 ringfs list --all-queues --state waiting
	output_is <<<$'\ttop\nq\twaits'
	run -0 jq -c '[.queue, .key, .state, .attempts, .node, .error, .since > 0]' \
		< <(ringfs list -Q q --json --state parked)
	output_is <<<'["q","a/bad","parked",0,"","cancelled",true]'
}

@test "list never turns one item into two, and refuses wrong usage" {
	batch_node
	ringfs submit -Q q $'one\ntwo' $'\xff$(x)'
	run -65 --separate-stderr ringfs list -Q q
	[ "$output" = $'\xff$(x)' ]
	[[ $stderr == *'-0 prints them; their number is 1' ]]
	run -0 jq -c '[.key, .key_encoded]' < <(ringfs list -Q q --json)
	output_is <<<'["one\ntwo",null]'$'\n''["%FF$(x)",true]'
	ringfs list -Q q -0 | ringfs cancel -Q q -
	counts q parked 2
	ringfs submit -Q blank ' '
	run -65 ringfs list -Q blank
	run -64 ringfs list -Q q --match 'a*' --match 'b*'
	run -64 ringfs list --state parked,
	run -64 ringfs list -l -0
	run -64 ringfs list key
	run -1 ringfs list -Q typo
}

@test "a stalled reader of list blocks nobody, and list reports that an upgrade interrupted it" {
	batch_node
	seq -f '%0250g' 4000 | ringfs submit -Q q -
	mkfifo slow.out
	exec 7<>slow.out
	start slow list -Q q
	read -r _ <&7
	ringfs claim -Q q meanwhile
	ringfs upgrade
	exec 8<slow.out 7>&-
	n_lines=$(wc -l <&8)
	ends slow 75
	((n_lines < 3999))
	grep 'the list is incomplete' slow.err
}

@test "show without a queue says which queues have the key" {
	batch_node
	ringfs submit -Q first a/k
	ringfs claim -Q first other
	ringfs submit -Q second a/k
	ringfs cancel -Q second a/k
	ringfs submit -Q third other
	run -1 --separate-stderr ringfs show a/k
	[ -z "$output" ]
	[ "$(grep -o 'where it is.*' <<<"$stderr" | sort)" = \
		"where it is offered: -Q 'first'"$'\n'"where it is parked: -Q 'second'" ]
}

on_terminal() { # WORD...: arguments of ringfs that need no quoting
	SHELL=/bin/sh script -qec "'$RINGFS_BIN' $*" /dev/null </dev/null 3>&-
}

@test "on a terminal, list names the queues with keys if the top level is empty" {
	need script
	batch_node
	ringfs queue idle attempts=1
	run -0 on_terminal list
	[ -z "$output" ]
	ringfs submit -Q mail a b
	ringfs submit -Q mail --at +1h c
	run -0 on_terminal list
	[[ $output == *"the top level has no unfinished keys, but these queues do: 'mail' (3); use -Q QUEUE"* ]]
	run -0 ringfs list
	[ -z "$output" ]
	run -0 on_terminal list -Q idle
	[ -z "$output" ]
	ringfs submit k
	run -0 on_terminal list --match other
	[ -z "$output" ]
}

@test "show prints dates on a terminal, and seconds elsewhere" {
	need script
	batch_node
	ringfs submit -Q q --at @4102444800 k
	run -0 on_terminal show -Q q k
	[[ $output == *$'\nat 2100-01-01T00:00:00Z'* ]]
	[[ $output == *$'\nready 2100-01-01T00:00:00Z'* ]]
	[[ $output =~ since\ [0-9-]{10}T[0-9:]{8}Z ]]
	[[ ! $output =~ [0-9]{10} ]]
	run -0 ringfs show -Q q k
	[[ $output == *$'\nready 4102444800'* ]]
	run -0 on_terminal show --json -Q q k
	jq -e '.ready == 4102444800 and (.at | startswith("@4102444800"))' <<<"$output"
}

@test "top fits 80 columns, ends on q, and restores the terminal" {
	need script
	batch_node
	ringfs submit -Q thumbnails "${LONG}bad"
	ringfs cancel -Q thumbnails "${LONG}bad"
	ringfs claim -Q thumbnails scans/2027/0001.tif
	ringfs claim top
	mkfifo keys
	exec 7<>keys
	TERM=xterm SHELL=/bin/sh spawn sh -c 'exec script -qec "$0" /dev/null <keys >screen' \
		"stty cols 80 rows 60; stty -g >before; '$RINGFS_BIN' top -d 1h && stty -g >after"
	wait_for 10 grep -q 0001.tif screen
	printf xq >&7
	wait_for 10 gone $!
	wait $!
	cmp before after
	sed -E 's/\x1b\[[?0-9]*[A-Za-z]//g; s/\r//' screen >text
	run ! grep -E '.{81}' text
	grep -E '^thumbnails +[a-z-]+ .* 0 of 2 done' text
	grep 'cancelled$' text
	grep ' scans/2027/0001.tif$' text
}

@test "top shows a long reason in full on a narrow terminal" {
	need script
	batch_node
	ringfs submit -Q thumbnails bad
	ringfs work -Q thumbnails --once -- sh -c 'mv "$RINGFS_NOTE" "$0"' "$M/queues/thumbnails/parked/"
	wait_for 10 grep -q parked "$M/status/health"
	local reason
	reason=$(ringfs top | grep '^ready: ' | tr -d ' ')
	((${#reason} > 3 * 16))
	TERM=xterm SHELL=/bin/sh script -qec "stty cols 16 rows 60; '$RINGFS_BIN' top -n 1" \
		/dev/null </dev/null >screen
	sed -E 's/\x1b\[[?0-9]*[A-Za-z]//g' screen | tr -d ' \r\n' | grep -F "$reason"
}
