#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The command where no ring is mounted: help, wrong usage, exit statuses, and
# what goes to stdout and stderr.
load ../helper

# In the order of `ringfs help`.
VERBS=$("$RINGFS_BIN" help | sed -n '/^Subcommands:$/,/^$/s/^  \([a-z-]*\) .*/\1/p')

try() {
	printf "Try 'ringfs %s --help'" "$1"
}

# Runs the program where no ring is mounted: rings of others on this machine are
# hidden, or it would find them.
without_rings() {
	grep -q ' - fuse\.ringfs ' /proc/self/mountinfo || {
		ringfs "$@"
		return
	}
	need root unshare
	# shellcheck disable=SC2016 # bash -c expands it
	unshare -m bash -c 'awk "/ - fuse\\.ringfs /{ print \$5 }" \
		/proc/self/mountinfo | xargs -r umount -l; exec "$0" "$@"' \
		"$RINGFS_BIN" "$@"
}

@test "every verb answers --help on stdout, with status 0 and three examples" {
	local verb n
	for verb in $VERBS; do
		run -0 --separate-stderr ringfs "$verb" --help
		[ -z "$stderr" ]
		[[ $output == "Usage: ringfs $verb"[\ $'\n']* ]]
		[[ $output == *$'\nExit status'* ]]
		n=$(sed '1,/^Examples:$/d' <<<"$output" | grep -c .)
		((n == 3)) || fail "$verb has $n examples"
		[[ $output != *'(null)'* ]] || fail "$verb lacks a text"
	done
}

@test "help groups the verbs by job" {
	run -0 ringfs --help
	run -0 awk '/^ [A-Z]/ { job = $1 } /^  (claim|work|top|mount) / { print job, $1 }' \
		<<<"$output"
	output_is <<-'EOT'
		Mounting: mount
		Keys claim
		Running work
		Inspection: top
	EOT
}

@test "help VERB says what VERB --help says" {
	local verb want
	for verb in $VERBS; do
		want=$(ringfs "$verb" -h)
		run -0 ringfs help "$verb"
		[ "$output" = "$want" ]
	done
}

# bats test_tags=manual
@test "the manual has a form and a paragraph for each verb, and no others" {
	local page=$ROOT/man/ringfs.1.md
	[ "$(sed -nE 's/^### ringfs //p; s/^# ringfs-(work|map)\(1\).*/\1/p' "$ROOT"/man/*.[1-8].md |
		sort)" = "$(sort <<<"$VERBS")" ]
	[ "$(sed -n '/^## Synopsis/,/^## Description/p' "$page" |
		grep -oP '\[\K[a-z-]+(?=\]\()' | sort)" = "$(sort <<<"$VERBS")" ]
	for verb in $VERBS; do
		section "$verb" | grep -qE "^ringfs $verb( |$)" || fail "$verb has no form"
		section "$verb" | sed '1,/^```$/d' | sed '1,/^```$/d' | grep -q '^[A-Z]' ||
			fail "$verb is not explained"
	done
}

# bats test_tags=manual
@test "the help of each subcommand names the page that describes it" {
	local verb page
	for verb in $VERBS; do
		page=$(ringfs help "$verb" | sed -n 's/^For details, see \(.*\)(\(.\))\.$/\1.\2/p')
		grep -qE "^### ringfs $verb$|^# ringfs-$verb\(1\)" "$ROOT/man/$page.md" || fail "$verb"
	done
}

section() { # VERB: its own page, or else its section of another page
	if [ -e "$ROOT/man/ringfs-$1.1.md" ]; then
		cat "$ROOT/man/ringfs-$1.1.md"
		return
	fi
	awk -v verb="$1" '/^###? / { inside = $0 == "### ringfs " verb } inside' \
		"$ROOT"/man/*.[1-8].md
}

# Prints the short form of each option, or --name if there is none; without -h.
options_in_help() { # VERB
	ringfs help "$1" | sed -nE 's/^  (-.)[ ,].*/\1/p; s/^      (--[a-z-]+).*/\1/p' |
		grep -vx -- -h | sort -u
}

options_in_manual() { # VERB: its usage lines; for mount: the lists below them
	if [ "$1" = mount ]; then
		section mount | sed -n 's/^- \(`.*`\):$/\1/p' | sed 's/, `--foreground`//'
	else
		section "$1" | awk '/^```/ { n++ } n == 1'
	fi | grep -oP '(?<=[][ `])(--[a-z][a-z-]*|-[a-zA-Z0]\b)' | sort -u
}

# bats test_tags=manual
@test "the manual and the help of each verb name the same options" {
	local verb
	for verb in $VERBS; do
		diff <(options_in_help "$verb") <(options_in_manual "$verb") ||
			fail "$verb"
	done
}

@test "every line of every help fits in 72 columns" {
	local verb
	for verb in $VERBS; do
		run -0 ringfs help "$verb"
		run ! grep -E '.{73}' <<<"$output"
	done
}

@test "help lists the verbs, but not the hidden one" {
	local verb
	run -0 --separate-stderr ringfs help
	[ -z "$stderr" ]
	for verb in mount status claim work help version; do
		grep -q "^  $verb  *[a-z]" <<<"$output" || fail "$verb"
	done
	[[ $output != *herald* && $output != *takeover* ]]
	local want=$output
	run -0 ringfs --help
	[ "$output" = "$want" ]
	run -0 ringfs -h
	[ "$output" = "$want" ]
}

@test "version is one line" {
	run -0 --separate-stderr ringfs version
	[[ $output =~ ^ringfs\ [0-9]+\.[0-9]+\.[0-9]+$ ]]
	[ -z "$stderr" ]
	local want=$output
	run -0 ringfs --version
	[ "$output" = "$want" ]
}

@test "a missing or unknown verb is status 64, with nothing on stdout" {
	run -64 --separate-stderr ringfs
	[ -z "$output" ]
	[[ $stderr == "Usage: ringfs SUBCOMMAND "* ]]
	run -64 --separate-stderr ringfs brew
	[ -z "$output" ]
	[ "$stderr" = "ringfs: 'brew': no such subcommand
Try 'ringfs --help'" ]
	run -64 --separate-stderr ringfs -m /mnt status
	[ "${stderr%%$'\n'*}" = "ringfs: '-m': no such subcommand; options come after the subcommand" ]
	run -64 ringfs help brew
	run -64 ringfs help herald
	run -64 ringfs version now
}

@test "a wrong option gives one sentence and a hint at the help" {
	local verb
	for verb in $VERBS; do
		run -64 --separate-stderr ringfs "$verb" --no-such-option
		[ -z "$output" ]
		# map adds what to write instead.
		[ "$verb" != map ] || stderr=$(sed '2{/^ringfs: map: if it belongs/d}' <<<"$stderr")
		[ "$stderr" = "ringfs: $verb: unrecognized option '--no-such-option'
$(try "$verb")" ]
	done
}

@test "missing and superfluous arguments are status 64" {
	local verb
	for verb in umount claim finish submit show route mount; do
		run -64 --separate-stderr ringfs "$verb"
		[ -z "$output" ]
		[ "${stderr##*$'\n'}" = "$(try "$verb")" ]
	done
	for verb in umount show route mount; do
		run -64 ringfs "$verb" a b
	done
	run -64 ringfs status now
	run -64 ringfs finish --token 1 a b
	run -64 ringfs finish --token x a
	run -64 ringfs finish --token 0 a
	run -64 ringfs submit --note a --note-file b c
	run -64 ringfs umount --timeout 0 "$BATS_TEST_TMPDIR"
	run -64 ringfs umount --timeout 1x "$BATS_TEST_TMPDIR"
}

@test "if the command is missing, the message says what became of the only argument" {
	for pair in once:key lead:election serve:command; do
		run -64 ringfs "${pair%:*}" -- true
		[[ $output == *"the command is missing; 'true' is the name of the ${pair#*:}"* ]]
	done
}

@test "names that are invalid for a key are refused before looking for a ring" {
	local verb long
	long=$(printf 'k%.0s' {1..4097})
	for verb in claim finish submit show route; do
		for name in '' "$long"; do
			run -64 --separate-stderr ringfs "$verb" -m / -- "$name"
			[[ $stderr == *"name"*"Try 'ringfs $verb --help'" ]]
		done
		run -69 ringfs "$verb" -m / -- "${long%k}"
	done
	for name in '' .hidden a/b "${long::256}"; do
		run -64 ringfs lead -m / -- "$name" true
	done
}

@test "a note over 65536 bytes is refused, one of 65536 is not" {
	head -c 65537 /dev/zero >"$BATS_TEST_TMPDIR/long"
	head -c 65536 /dev/zero >"$BATS_TEST_TMPDIR/longest"
	run -64 --separate-stderr ringfs submit -m / \
		--note-file "$BATS_TEST_TMPDIR/long" K
	[[ $stderr == *"the note is longer than 65536 bytes"* ]]
	run -69 ringfs submit -m / --note-file "$BATS_TEST_TMPDIR/longest" K
	run -69 ringfs submit -m / --note-file - K <"$BATS_TEST_TMPDIR/longest"
	run -71 --separate-stderr ringfs submit -m / --note-file /nonexistent K
	[ "$stderr" = "ringfs: submit: --note-file /nonexistent: No such file or directory" ]
}

@test "where no ring is mounted, -m and RINGFS fail with status 69" {
	local dir=$BATS_TEST_TMPDIR
	run -69 --separate-stderr ringfs claim -m "$dir" K
	[ -z "$output" ]
	[ "$stderr" = "ringfs: claim: '$dir': no ringfs is mounted here" ]
	run -69 --separate-stderr ringfs route -m "$dir/none" K
	[ "$stderr" = "ringfs: route: '$dir/none': No such file or directory" ]
	RINGFS=$dir run -69 --separate-stderr ringfs show K
	[ "$stderr" = "ringfs: show: RINGFS='$dir': no ringfs is mounted here" ]
	run -69 --separate-stderr ringfs umount "$dir"
	[ "$stderr" = "ringfs: umount: '$dir': no ringfs is mounted here" ]
}

@test "status is down, with status 69, where there is no ring" {
	run -69 --separate-stderr ringfs status -m "$BATS_TEST_TMPDIR"
	[ "$output" = down ]
	[[ $stderr == "ringfs: status: "* ]]
	need jq
	run -69 --separate-stderr ringfs status -m "$BATS_TEST_TMPDIR" --json
	[ "$(jq -r .word <<<"$output")" = down ]
	run -2 --separate-stderr ringfs status -m "$BATS_TEST_TMPDIR" --check
	[[ $output == "RINGFS CRITICAL: "* ]]
}

@test "without any ring on the machine, the message says how to start one" {
	cd "$BATS_TEST_TMPDIR"
	unset RINGFS
	run -69 --separate-stderr without_rings claim K
	[ "$stderr" = "ringfs: claim: no ringfs is mounted; start one with: ringfs up" ]
}

@test "without any ring, map suggests -S, unless a mount was named" {
	cd "$BATS_TEST_TMPDIR"
	unset RINGFS
	run -69 without_rings map echo ::: a
	[[ $output == *'-S :'* ]]
	run -69 without_rings map -m . echo ::: a
	[[ $output != *'-S :'* ]]
}

@test "an answer that cannot be written is an error" {
	[ -c /dev/full ] || skip "/dev/full is missing"
	# shellcheck disable=SC2016 # bash -c expands it
	run -71 --separate-stderr bash -c '"$0" version >/dev/full' "$RINGFS_BIN"
	[ "$stderr" = "ringfs: cannot write the answer: No space left on device" ]
}

@test "closed standard descriptors do no harm" {
	# shellcheck disable=SC2016 # bash -c expands it
	run -0 bash -c '"$0" version 2>&- <&-' "$RINGFS_BIN"
	# shellcheck disable=SC2016
	run -64 bash -c '"$0" brew <&- >&- 2>&-' "$RINGFS_BIN"
}

@test "mount refuses bad options by name, with the range" {
	run -64 --separate-stderr ringfs mount --vnodes 100 mnt
	[ "$stderr" = "ringfs: mount: --vnodes 100: must be a power of two, 16 to 65536
$(try mount)" ]
	printf 'name = n1\nvnode = 64\n' >"$BATS_TEST_TMPDIR/conf"
	run -78 --separate-stderr ringfs mount --config "$BATS_TEST_TMPDIR/conf" mnt
	[ "$stderr" = "ringfs: mount: $BATS_TEST_TMPDIR/conf:2: vnode: unknown option; did you mean 'vnodes'?" ]
	printf 'name = n1\n[ring]\n' >"$BATS_TEST_TMPDIR/conf"
	run -78 --separate-stderr ringfs mount --config "$BATS_TEST_TMPDIR/conf" mnt
	[ "$stderr" = "ringfs: mount: $BATS_TEST_TMPDIR/conf:2: [ring]: this file has no sections" ]
}

@test "when called as mount.ringfs, it behaves as mount(8) expects" {
	local helper=$BATS_TEST_TMPDIR/mount.ringfs
	ln -s "$RINGFS_BIN" "$helper"
	run -1 --separate-stderr "$helper"
	[[ $stderr == "Usage: mount.ringfs SOURCE DIR "* ]]
	run -1 --separate-stderr "$helper" ring mnt -o rw,nosuch=1
	[ "${stderr%%$'\n'*}" = "ringfs: mount: -o nosuch: unknown option" ]
	run -1 --separate-stderr "$helper" ring mnt -s -o rw,nosuch=1,weight=x
	[ "${stderr%%$'\n'*}" = "ringfs: mount: -o weight=x: must be 0 to 10000" ]
	run -0 "$helper" ring mnt -f -n -v -o rw,noauto # -f: fake
	run -1 "$helper" ring mnt -f -o weight=1 -o noauto
	run -32 --separate-stderr "$helper" ring mnt -N /nonexistent
	[[ $stderr == "ringfs: mount: cannot enter namespace '/nonexistent': "* ]]
	run -32 "$helper" ring /nonexistent -o "state=$BATS_TEST_TMPDIR/state"
}

@test "the static program looks up names without the machine's modules" {
	need root unshare strace
	cd "$BATS_TEST_TMPDIR"
	gcc -static -o lookup "$ROOT/fs/cli/static.c" -x c - 2>/dev/null <<-'EOT'
		#include <grp.h>
		#include <netdb.h>
		int main(void)
		{
			struct addrinfo *list;
			return getaddrinfo("localhost", 0, 0, &list) || !getgrnam("adm");
		}
	EOT
	printf '%s: strange files\n' hosts group >nsswitch.conf
	unshare -m sh -ec 'mount --bind nsswitch.conf /etc/nsswitch.conf
		strace -qq -e trace=openat -o opened ./lookup'
	grep -q /etc/hosts opened
	run -1 grep libnss_ opened
}
