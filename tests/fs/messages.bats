#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Messages that tell a user what to do next.
# shellcheck disable=SC2016 # the inner shells' own variables
# shellcheck disable=SC2154 # run sets stderr

load ../helper

local_setup() {
	cd "$BATS_TEST_TMPDIR" || return
}

# Run COMMAND on a machine that sees no ring, has ./lib as /var/lib and ./fstab as
# /etc/fstab, and whose user keeps states in ./xdg.
machine() { # COMMAND...
	mkdir -p lib xdg bin
	touch fstab
	ln -sf "$RINGFS_BIN" bin/ringfs
	env -u RINGFS XDG_STATE_HOME="$PWD/xdg" PATH="$PWD/bin:$PATH" unshare --mount sh -ec '
		awk "\$3 == \"fuse.ringfs\" { print \$2 }" /proc/mounts | xargs -r umount -cil
		mount --bind lib /var/lib
		[ ! -e /etc/fstab ] || mount --bind fstab /etc/fstab
		exec "$@"' - "$@"
}

# Let the node with the default state directory join node a, and stop it.
stopped_member() { # [ARG...]
	need fuse root unshare
	one_node
	mkdir d
	XDG_STATE_HOME=$PWD/xdg ringfs mount --name d --bind 127.0.0.1:0 \
		--join "$(awk '/^address/ { print $2 }' "$M/peers/self")" --key-file a/state/key "${@:---client}" d
	ringfs umount d
}

as_stranger() { # ARG...
	chmod a+x "$BATS_RUN_TMPDIR"
	cp "$RINGFS_BIN" ringfs
	setpriv --reuid 12345 --regid 12345 --clear-groups ./ringfs "$@"
}

@test "on a member whose daemon is down, the error suggests starting that node, not a second ring" {
	local words
	stopped_member
	ringfs once --every 366d nightly -- true
	for words in status 'map echo ::: a' 'once k -- true'; do
		# shellcheck disable=SC2086 # several words
		run -69 machine ringfs $words
		[[ $output == *"a node in '$PWD/xdg/ringfs'"* ]]
		[[ $output != *'ringfs up'* && $output != *'-S :'* && $output != *--join* ]]
	done
	machine sh -c "${output##*start it with: }"'
		ringfs once --every 366d nightly -- touch twice && touch ran
		ringfs umount d'
	[ -e ran ]
	[ ! -e twice ]
}

@test "starting the node is suggested for its mountpoint, but not for another directory" {
	stopped_member
	run -2 machine ringfs status --check -m d
	[[ $output == *"'d': no ringfs is mounted here; "*"start it with: ringfs mount "*"$PWD/d"* ]]
	run -69 machine env RINGFS="$PWD/d/" ringfs once k -- true
	[[ $output == *'start it with: ringfs mount '* ]]
	run -69 machine ringfs list -m bin
	[ "$output" = "ringfs: list: 'bin': no ringfs is mounted here" ]

	[ -e /etc/fstab ] || return 0
	printf '%s\n' 'ring /srv/other ringfs defaults 0 0' "ring $PWD/bin ringfs defaults 0 0" >fstab
	run -69 machine ringfs list -m bin
	[[ $output == *"start it with: mount $PWD/bin" ]]
}

@test "the suggested command keeps --new with --join, which guard against a second cluster" {
	stopped_member --new --expect 2
	run -69 machine ringfs status
	[[ $output == *' --join='*' -o new=yes '* ]]
	machine sh -ec "$(sed -n 's/.*start it with: //p' <<<"$output"); ringfs umount d"
}

@test "on a member, the first up warns that it starts a separate ring, and later errors mention both rings" {
	stopped_member
	run -0 --separate-stderr machine sh -c 'ringfs up && ringfs down'
	[[ $stderr == *'warning: starting a separate ring'*'start it with: ringfs mount'* ]]
	run -69 machine ringfs status
	[[ $output == *'start it with: ringfs mount'*"which 'ringfs up' starts"* ]]
	run -0 --separate-stderr machine sh -c 'ringfs up && ringfs down --remove'
	[[ $stderr != *'separate ring'* ]]
}

@test "the no-ring error considers a lost state, root's node and fstab, but ignores an unused state" {
	need fuse root unshare setpriv
	mkdir d
	run -78 machine ringfs mount --join '[::1]:1' --bind 127.0.0.1:0 --insecure d
	[ -e xdg/ringfs/identity ]
	run -69 machine ringfs list
	[[ $output == *'start one with: ringfs up' ]]

	install -m 600 /dev/null lib/ringfs.member
	as_stranger version
	run -69 machine setpriv --reuid 12345 --regid 12345 --clear-groups ./ringfs list
	[[ $output == *"a node in '/var/lib/ringfs'"* && $output != *'ringfs up'* ]]

	[ -e /etc/fstab ] || return 0
	printf '%s\n' 'none /tmp tmpfs defaults 0 0' 'ring /srv/my\040ring ringfs state=/data 0 0' >fstab
	run -69 machine ringfs list
	[[ $output == *"start it with: mount '/srv/my ring'" ]]
}

@test "a member that has lost its state and its key is told to join, and a new machine is not" {
	mkdir mnt
	run -78 ringfs mount --state state --key-file key --bind 127.0.0.1:0 mnt
	[[ $output == *'start a new cluster with --new'* ]]
	echo 127.0.0.1:1 >state.member
	run -78 ringfs mount --state state --key-file key --bind 127.0.0.1:0 mnt
	[[ $output == *"was a member"*"to '$PWD/key', and start with --join 127.0.0.1:1"* ]]

	# A failed attempt to join leaves a state without a cluster.
	run -78 ringfs mount --state state --insecure --join '[::1]:1' --bind 127.0.0.1:0 mnt
	run -78 ringfs mount --state state --bind 127.0.0.1:0 mnt
	[[ $output == *'was a member'* ]]
}

@test "a mistyped subcommand or option gets a suggestion, and another word does not" {
	run -64 ringfs staus
	[ "${lines[0]}" = "ringfs: 'staus': no such subcommand; did you mean 'status'?" ]
	run -64 ringfs once --evrey=1d k -- true
	[ "${lines[1]}" = "ringfs: once: did you mean '--every'?" ]
	run -64 ringfs mount --alow-other mnt
	[ "${lines[1]}" = "ringfs: mount: did you mean '--allow-other'?" ]
	run -64 ringfs mount -o keyfile=k mnt
	[ "${lines[1]}" = "ringfs: mount: did you mean 'key-file'?" ]
	local words
	for words in brew herlad 'once --colour' 'once -z' 'once --overlap=1' 'mount --re=1 --l=1'; do
		# shellcheck disable=SC2086 # several words
		run -64 ringfs $words
		[[ $output != *'did you mean'* ]] || fail "$words: $output"
	done
}

@test "another user's error suggests --allow-other, unless the mount has that option" {
	need fuse root setpriv
	one_node
	run -77 as_stranger claim k
	[[ $output == *'was mounted without --allow-other'* ]]
	run -77 as_stranger status
	[[ $output == *'was mounted without --allow-other'* ]]
	run -0 ringfs status
	[[ $output != *allow-other* ]]
	stop_node a
	start_node a --allow-other
	run -77 as_stranger claim k
	[[ $output != *allow-other* ]]
}

@test "the first Ctrl-C in work says what it waits for, and the second gives the key back" {
	local keys worker
	need fuse script
	one_node
	offer k
	mkfifo typed never
	exec {keys}<>typed
	RINGFS_TEST=$BATS_TEST_TMPDIR env --default-signal=INT script -qefc \
		"exec '$RINGFS_BIN' work -- sh -c 'touch begun; read -r _ <>never'" /dev/null \
		<typed >screen 3>&- &
	worker=$!
	wait_for 10 test -e begun
	printf '\3' >&"$keys"
	wait_for 10 grep 'waiting for 1 running command; press Ctrl-C again' screen
	[ -e "$M/owned/k" ]
	printf '\3' >&"$keys"
	wait "$worker" || true
	wait_for 10 test -e "$M/recover/k"
	[ "$(grep -c Ctrl-C screen)" = 1 ]
}

@test "on a terminal, 'ringfs keys' without arguments explains that it lists secret keys" {
	need fuse script
	one_node
	run -0 script -qec "'$RINGFS_BIN' keys" /dev/null
	[[ $output == *'secret keys'*"'ringfs list'"* ]]
	run -0 script -qec "'$RINGFS_BIN' keys list" /dev/null
	[[ $output != *'ringfs list'* ]]
	run -0 ringfs keys
	[ "$output" = "$(ringfs keys list)" ]
}
