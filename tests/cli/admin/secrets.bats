#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# No message or example reveals a secret.

load ../../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

refuses_discreetly() { # ARG...: of ringfs
	run ! timeout 20 "$RINGFS_BIN" "$@"
	[[ -n $output && $output != *"${SECRET:12:20}"* ]] || fail "$*: $output"
}

@test "a secret key in the place of its file or ID is not repeated in the message" {
	local line mount=(mount --state state --bind 127.0.0.1:0)
	one_node
	mkdir mnt
	ringfs keygen key
	line=$(grep -v '^#' key)
	SECRET=$(cut -d ' ' -f 2 <<<"$line")
	refuses_discreetly "${mount[@]}" --config key mnt
	for line in "$line" "${line// /$'\t'}" "$SECRET"; do
		echo "key-file = $line" >conf
		refuses_discreetly "${mount[@]}" --config conf mnt
		refuses_discreetly "${mount[@]}" --key-file "$line" mnt
		refuses_discreetly "${mount[@]}" -o "key=$line" mnt
		refuses_discreetly "${mount[@]}" "--key=$line" --secret="$line" mnt
		# shellcheck disable=SC2086 # as after $(cat key)
		refuses_discreetly "${mount[@]}" --key-file $line mnt
		refuses_discreetly keys add "$line"
		refuses_discreetly keys use "$line"
	done
	# The name of a key may have the same form.
	run -1 ringfs show "$SECRET"
	[[ $output == *"$SECRET"* ]]
}

@test "a secret key on a line of the configuration appears in no message or status file" {
	local line
	ringfs keygen key
	line=$(grep -v '^#' key)
	SECRET=$(cut -d ' ' -f 2 <<<"$line")
	echo 'weight = 2' >conf
	one_node --config "$PWD/conf"
	mkdir mnt
	for line in "$line" "$SECRET" "key-file $SECRET"; do
		echo "$line" >conf
		refuses_discreetly mount --state state --config conf mnt
		ringfs upgrade >said 2>&1
		grep -q 'would also prevent a restart' said
		run -1 grep -iF -- "${SECRET:12:20}" said "$M"/status/{upgrade,log,json,index.html}
	done
}

@test "the examples of backup create only private files" {
	one_node
	mkdir bin out
	ln -s "$RINGFS_BIN" bin/ringfs
	{
		ringfs backup --help
		cat "$ROOT"/man/*.md
	} | grep -E '^ +[^`]*ringfs backup .*> ?[a-z]' >examples
	cd out
	umask 022
	PATH=$BATS_TEST_TMPDIR/bin:$PATH sh -e ../examples
	[ "$(stat -c %a ./* | sort -u)" = 600 ]
}
