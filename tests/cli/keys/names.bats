#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A key's name stays text in the completion, in suggested commands and in dependencies.

load ../../helper

# Each name begins with a letter of its own.
# shellcheck disable=SC2016 # they must not be expanded
NAMES=('a`mark`' 'b$(mark)$HOME' "c'; mark; '" 'd"; mark; "!!\' $'e\n`mark`' $'f\tg h*')

local_setup() {
	need fuse
	one_node
	cd "$BATS_TEST_TMPDIR" || return
	mkdir bin
	printf '#!/bin/sh\n: >"%s/ran"\n' "$PWD" >bin/mark
	chmod +x bin/mark
	ln -s "$RINGFS_BIN" bin/ringfs
	PATH=$PWD/bin:$PATH
}

local_teardown() {
	cd /
}

@test "a completed name reaches the command unchanged, also after an opening quote" {
	need script
	local quote name
	ringfs submit "${NAMES[@]}"
	{
		# A busy machine is no dead daemon.
		echo "timeout() { \"\${@:4}\"; }; . $ROOT/fs/cli/ringfs.bash-completion"
		# shellcheck disable=SC2016 # the inner shell's
		echo 'ringfs() { printf "%s\0" "${@:2}" >>got; }'
		for quote in '' \' \"; do
			for name in "${NAMES[@]}"; do
				printf 'ringfs show %s\t\n' "$quote${name:0:1}"
				printf '%s\0' "$name" >>want
			done
		done
		echo exit
	} >typed
	TERM=dumb HISTFILE=/dev/null INPUTRC=/dev/null \
		timeout 60 script -qec 'bash --norc -i' /dev/null <typed 3>&-
	diff -a want got
	[ ! -e ran ]
}

@test "a suggested command acts on the key or queue that it names, and on nothing else" {
	local name
	for name in "${NAMES[@]}"; do
		touch "$M/keys/$name"
		mv "$M/owned/$name" "$M/done/"
		run -0 ringfs finish --force "$name"
		bash -ec "${output#*to free the name: }"
		[ ! -e "$M/done/$name" ]

		ringfs queue "$name" keep=0
		run -78 ringfs once -Q "$name" --every 1d k -- true
		bash -ec "${output#*try: }"
		ringfs queue "$name" | grep -qx 'keep 1d'
	done
	[ ! -e ran ]
}

@test "the remedy of a condition works in a POSIX shell for a name with a quote" {
	local name="o'q \$x" advice
	ringfs queue "$name" patience=1s
	ringfs submit -Q "$name" k
	wait_for 20 grep -q patience=none "$M/status/health"
	advice=$(grep -o 'ringfs queue .* patience=none' "$M/status/health")
	sh -ec "$advice"
	[ "$(ls "$M/queues")" = "$name" ]
	ringfs queue "$name" | grep -qx 'patience none'
}

@test "a dependency with a newline in its name is one key" {
	ringfs submit -Q q a b
	ringfs claim -Q q $'a\nb'
	ringfs submit -Q q --after $'a\nb' last
	ringfs work -Q q --once -- true
	[ "$(ringfs list -Q q --state blocked)" = last ]
	ringfs show -Q q last | grep -F 'success of' | grep -qF 'a\x0ab'
	ringfs finish -Q q --keep $'a\nb'
	ringfs work -Q q --once -- true
	[ -e "$M/queues/q/done/last" ]
}
