#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The condition cannot_restart: a node that could not start again says so while it runs.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

replace() { # FILE, with standard input
	install -m 700 /dev/stdin "$1.new"
	mv "$1.new" "$1"
}

start() { # [ARG...]: node a runs a copy of the program
	replace program <"$RINGFS_BIN"
	RINGFS_BIN=$PWD/program one_node "$@"
}

warns() { # PATTERN
	jq -r .restart_reason "$M/status/json" | grep -x -- "$1"
}

is_quiet() {
	ringfs status --check
}

# Install a program that counts its runs, and wait until the daemon has asked it.
let_check() {
	rm -f asked
	printf '#!/bin/sh\necho "$2" >>%s/asked\nexec %s "$@"\n' "$PWD" "$RINGFS_BIN" | replace program
	wait_for 30 test -e asked
}

# The daemon has the result of one check before it begins the next.
never_warned() {
	let_check
	let_check
	is_quiet
	run -1 grep 'could not start again\|cannot_restart' "$(log_of a)"
}

rotate() {
	local old new
	old=$(ringfs keys | awk '$2 == "used" { print $1 }')
	new=$(ringfs keys add)
	ringfs keys use "$new"
	ringfs keys remove "$old"
}

@test "a key file that lacks the key in use is reported until it is corrected" {
	start
	cp -p a/state/key outdated
	rotate
	cp -p a/state/key current
	cp outdated a/state/key
	wait_for 30 warns "a start could not read the secret key in use from $PWD/a/state/key"
	run -1 ringfs status --check
	[[ $output == *'[cannot_restart]'* ]]
	wait_for 10 grep 'could not start again: .*does not match the secret key in use' "$(log_of a)"
	run -1 ringfs upgrade

	cp current a/state/key
	wait_for 30 is_quiet
}

@test "a rotation and a changed option raise no warning" {
	printf '%s\n' 'op_timeout = "900ms"' 'weight = wrong' 'tag = a=b' >"it's conf"
	ringfs keygen "it's key"
	start --new --config "it's conf" --key-file "it's key" --weight 2 -o persistent=no
	rotate
	echo 'remind = 5m' >>"it's conf"
	never_warned
}

# The key file's fault shows that the daemon has looked.
@test "a program that is missing or half written raises no warning" {
	start
	rm program
	mv a/state/key key
	wait_for 30 warns '[^;]*secret key[^;]*'
	head -c 100000 "$RINGFS_BIN" | replace program
	mv key a/state/key
	wait_for 30 is_quiet
}

@test "a program that another user could replace is not run, and the options are still checked" {
	need root
	echo 'op-timeout = 900ms' >conf
	mkdir links theirs
	ln -s ../theirs/link links/program
	ln -s ../program theirs/link
	replace program <"$RINGFS_BIN"
	RINGFS_BIN=$PWD/links/program one_node --config conf
	let_check
	chown 12345 theirs
	rm asked
	echo 'op-timeout = 900' >conf
	wait_for 30 warns 'a start would refuse .*'
	[ ! -e asked ]
}

@test "a configuration that a start would refuse is reported, also after an upgrade" {
	local reason="a start would refuse the command line or $PWD/conf"
	echo 'op-timeout = 900ms' >conf
	start --config conf
	echo 'op-timeout = 900' >conf
	wait_for 30 warns "$reason"
	wait_for 10 grep 'could not start again: .*conf:1: op-timeout' "$(log_of a)"
	ringfs upgrade
	wait_for 30 warns "$reason"
	echo 'op-timeout = 2s' >conf
	wait_for 30 is_quiet
}

@test "the key file that the configuration names now is checked" {
	local reason="a start could not read the secret key in use from $PWD"
	ringfs keygen first
	ringfs keygen second
	echo "key-file = $PWD/first" >conf
	start --new --config conf
	echo "key-file = $PWD/typo/first" >conf
	wait_for 30 warns "$reason/typo/first"
	echo "key-file = $PWD/second" >conf
	wait_for 30 warns "$reason/second"
	cp first second
	rm first
	wait_for 30 is_quiet
	: >conf
	wait_for 30 warns "$reason/a/state/key"
	stop_node a
	run -78 ringfs mount --config conf --state "$PWD/a/state" "$M"
}

@test "a relative key file in the configuration raises no warning" {
	ringfs keygen key
	echo 'key-file = key' >conf
	start --new --config conf
	never_warned
}

@test "a setting that differs from the cluster's is reported" {
	echo 'calm = 600ms' >conf
	start --config conf
	echo 'calm = 700ms' >conf
	wait_for 30 grep 'could not start again: .*cannot be changed' "$(log_of a)"
	warns 'a start would refuse .*'
	: >conf
	wait_for 30 is_quiet
}

# tests/compat has the same with the program of 2.0.0.
@test "a command line that an earlier release has accepted is reported after the upgrade" {
	start --calm 500ms
	sed -i 's/--calm=500ms/--calm=500/g' a/state/launch
	ringfs upgrade
	wait_for 30 warns 'a start would refuse the command line'
	wait_for 10 grep 'could not start again: .*--calm 500' "$(log_of a)"
}

@test "a refused upgrade is reported until the installed program would accept it" {
	start
	printf '#!/bin/sh\necho no >&2\nexit 1\n' | replace program
	run -1 ringfs upgrade
	warns 'an upgrade was refused'
	replace program <"$RINGFS_BIN"
	wait_for 30 is_quiet
}

@test "an upgrade that is refused after its check is reported while that program is installed" {
	start
	join_node b a
	join_node c a
	wait_for 20 voters a 3
	replace program <"$RINGFS_BIN"
	crash_node b
	crash_node c
	wait_for 20 is a isolated
	run -1 ringfs upgrade
	[[ $output == *'cannot reach a majority'* ]]
	wait_for 30 warns 'an upgrade was refused'
	replace program <"$RINGFS_BIN"
	wait_for 30 warns null
}

@test "a key and a configuration that were passed without a lasting file raise no warning" {
	ringfs keygen key
	exec 7<key
	rm key
	mkfifo conf
	spawn sh -c 'echo "weight = 2" >conf'
	start --new --key-file /dev/fd/7 --config conf
	exec 7<&-
	rm conf
	never_warned
}

@test "the program is asked once after it has changed, and not when the keys change" {
	start
	let_check
	cp -p a/state/key outdated
	rotate
	cp outdated a/state/key
	wait_for 30 warns '.*secret key.*'
	[ "$(<asked)" = --options ]
}

@test "a program that hangs holds up neither the daemon nor its stop" {
	start
	printf '#!/bin/sh\necho $$ >%s/asked\nexec sleep 1000\n' "$PWD" | replace program
	wait_for 30 test -s asked
	touch "$M/keys/k"
	rm "$M/owned/k"
	is_quiet
	stop_node a
	wait_for 10 gone "$(<asked)"
}
