#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Lists, key files and names as people save and type them. The syntax of the
# configuration is tested in options_test.c, that of ctl in batch_test.c.

load ../../helper

BOM=$'\xef\xbb\xbf'

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

keys_are() { # NAME...
	diff <(printf '%q\n' "$@" | LC_ALL=C sort) <(
		for key in "$M"/keys/*; do printf '%q\n' "${key##*/}"; done |
			LC_ALL=C sort
	)
}

utf16() { # LE|BE: converts stdin, and adds a byte order mark
	{ printf %s "$BOM" && cat; } | iconv -f UTF-8 -t "UTF-16$1"
}

@test "a list gives the same keys in UTF-8 or UTF-16, and with any line ending" {
	one_node
	local b=$'b \xc3\xa4\xe2\x82\xac\xf0\x9f\x90\x98' list
	printf 'a\r\n%s\r\n' "$b" >crlf
	printf 'a\r%s\r' "$b" >cr
	printf 'a\r%s' "$b" >one-cr
	printf '%sa\n%s%s' "$BOM" "$BOM" "$b" >boms
	printf '\na\n \t\n%s\n\n\x1a' "$b" >blanks
	utf16 LE <crlf >le
	utf16 BE <crlf >be
	for list in crlf cr one-cr boms blanks le be; do
		run -0 ringfs claim - <"$list"
		[ -z "$output" ]
		keys_are a "$b"
		ringfs finish - <"$list"
		[ -z "$(ls "$M/keys")" ]
	done
}

@test "work that is done is not submitted again by a list with CRLF" {
	one_node
	ringfs claim a b
	ringfs finish --keep a b
	run -1 ringfs submit - <<<$'a\r'
	run ! bash -c 'printf "submit b\r\n" >"$1"' - "$M/ctl"
	[ -z "$(ls "$M/keys")" ]
}

@test "NUL-separated names are used verbatim" {
	one_node
	printf '%s\0' $'a\r' $'\xff\xfe' "${BOM}b" ' ' | ringfs claim -
	keys_are $'\xff\xfe' $'a\r' "${BOM}b" ' '
}

@test "a line keeps its CR or byte order mark if a key with exactly that name exists" {
	one_node
	ringfs claim "${BOM}a"$'\r' $'b\r' $'c\r' $'d\r' d
	ringfs finish --keep $'b\r'
	run -1 ringfs submit - <<<"${BOM}a"$'\r\nb\r'
	printf 'finish c\r\n' >"$M/ctl"
	keys_are "${BOM}a"$'\r' $'d\r' d
	ls "$M/owned" | ringfs finish -
	[ -z "$(ls "$M/keys")" ]
}

@test "an invalid list is refused with the line number, and nothing is changed" {
	one_node
	run -64 ringfs submit - < <(printf 'a\n\n%04097d\n' 0)
	[[ $output == *'line 3 is longer than 4096 bytes'* ]]
	run -64 ringfs submit - <<<$'a\nb\rc'
	[[ $output == *'line 2 has a carriage return before its end'* ]]
	local list
	for list in 'a\0\n\0' 'a\0\r\0' 'a\0\r\n\0b\0'; do
		run -64 ringfs submit - < <(printf %b "$list")
		[[ $output == *'name 2 is only a line end'*'UTF-16 without a byte order mark'* ]]
	done
	# Half a unit, half a surrogate pair, and UTF-32.
	for list in 'a\0b' 'a\0\x3d\xd8b\0' '\0\0a\0\0\0'; do
		run -64 ringfs submit - < <(printf %b "\xff\xfe$list")
		[[ $output == *'is not UTF-16 text'* ]]
	done
	run -64 ringfs submit --note-file - - <<<a
	[[ $output == *'cannot be both the note and the list'* ]]
	run -64 ringfs submit --note-file /dev/stdin - < <(echo a)
	[ -z "$(ls "$M/keys")" ]
}

@test "a name with surrounding blanks or invalid UTF-8 is kept, with a warning" {
	one_node
	run -0 ringfs claim - <<<$'a\nb '
	[[ $output == *'warning: standard input, line 2 begins or ends with a blank'* ]]
	run -0 ringfs claim - <<<$'caf\xe9'
	[[ $output == *'warning: standard input, line 1 is not UTF-8'* ]]
	keys_are a 'b ' $'caf\xe9'
}

@test "endless input is refused with a message that states the limit" {
	one_node
	run -64 ringfs submit - < <(tr '\0' x </dev/zero)
	[[ $output == *'line 1 is longer than 4096 bytes'* ]]
	run -64 ringfs finish - </dev/zero
	[[ $output == *'more than 10000000 lines'* ]]
	run -64 ringfs keys add /dev/zero
	[[ $output == *'is longer than 8192 bytes'* ]]
	run -64 ringfs call --all echo </dev/zero
	[[ $output == *'at most 64 MiB'* ]]
	mkdir other
	run -78 ringfs mount --state state --bind 127.0.0.1:0 \
		--config <(yes '# more') other
	[[ $output == *'is longer than 1048576 bytes'* ]]
	[ ! -e state ]
}

@test "a key file is read with a BOM, tabs, CRLF or in UTF-16" {
	mkdir -p a/state
	(umask 077 && ringfs keygen | tr ' ' '\t' | sed 's/$/\r/' | utf16 LE >a/state/key)
	one_node --new
	{ printf %s "$BOM" && ringfs keygen | tr ' ' '\t'; } | ringfs keys add -
	ringfs keygen | sed 's/$/\r/' | utf16 BE | ringfs keys add -
	[ "$(wc -l <"$M/status/keyring")" = 3 ]
	run -64 ringfs keys add - <<<$'# mine\nsecret'
	[[ $output == *'line 2 is not a line of a key file'* ]]
}

@test "a ninth secret key is refused with a message that states the limit" {
	one_node
	for _ in {2..8}; do ringfs keys add; done
	run -71 ringfs keys add
	[[ $output == *'at most 8 secret keys'* ]]
}

@test "a state directory that 1.0.0 named with literal quotes is detected, and can be moved" {
	mkdir mnt
	ringfs mount --name '"n1"' --state './"st" # big disk' --bind 127.0.0.1:0 mnt 3>&-
	ringfs claim -m mnt k
	ringfs umount mnt
	printf '%s\n' 'name = "n1"' 'state = "st" # big disk' 'bind = 127.0.0.1:0' >conf
	run -78 ringfs mount --config conf mnt 3>&-
	[[ $output == *"conf:2: "*"<$PWD/\"st\" # big disk>; move that there"* ]]
	[ ! -e st ]
	mv '"st" # big disk' st
	ringfs mount --config conf mnt 3>&-
	wait_for 10 test -e mnt/keys/k
	[ -e mnt/peers/n1 ]
	ringfs umount mnt
}

@test "a topic name may have 255 bytes, and its rotated log is shown if NAME.1 fits" {
	one_node
	local topic
	topic=$(printf 't%.0s' {1..253})
	touch "$M/events/${topic}tt"
	setfattr -n user.ring.retain -v 2 "$M/events/${topic}tt"
	seq 3 >>"$M/events/${topic}tt"
	[ "$(ls "$M/events")" = "${topic}tt" ]
	[ "$(cat "$M/events/${topic}tt")" = 3 ]
	rm "$M/events/${topic}tt"
	[ -z "$(ls "$M/events")" ]
	touch "$M/events/$topic"
	setfattr -n user.ring.retain -v 2 "$M/events/$topic"
	seq 3 >>"$M/events/$topic"
	[ "$(cat "$M/events/$topic.1" "$M/events/$topic")" = "$(seq 3)" ]
}

is_quoted() { # $output has the name quoted, and no control character
	[[ $output == *'\x1b[2J\xc2\x9b'* ]] || fail "$output"
	[[ $output != *$'\e'* && $output != *$'\xc2\x9b'* ]]
}

@test "control characters in a name never reach the terminal" {
	local name=$'\e[2J\xc2\x9b'
	one_node
	ringfs claim "$name"
	run -1 ringfs claim "$name"
	is_quoted
	run -1 ringfs claim "$name/" "$name/"
	is_quoted
	run -64 ringfs tail "$name/"
	is_quoted
	run -64 ringfs claim "--$name"
	is_quoted
	run -64 ringfs mount "--$name"
	is_quoted
	run -64 ringfs "$name"
	is_quoted
	run -69 ringfs show -m "$name" k
	is_quoted
	run -0 ringfs show "$name"
	is_quoted
	run -0 ringfs top
	is_quoted
	run -0 ringfs show --json "$name"
	[[ $output == *'"\u001B[2J\u009B"'* ]]
}

@test "a node's name is exact for a program, and quoted for a terminal" {
	need script
	one_node --name $'n\xc2\x9b'
	[ "$(ringfs route k)" = $'n\xc2\x9b' ]
	[ "$(script -qec "'$RINGFS_BIN' route k" /dev/null)" = $'n\\xc2\\x9b\r' ]
}

answers_all() { # TEXT
	[ "$(ringfs call --all echo <request)" = "$1" ]
}

@test "call --all asks a node whose name is not UTF-8" {
	one_node --name $'caf\xe9%41'
	echo hello >request
	spawn "$RINGFS_BIN" serve echo -- cat
	local server=$!
	wait_for 10 answers_all $'caf\xe9%41: hello'
	kill "$server"
	wait "$server"
}

@test "duration options of subcommands accept units" {
	one_node
	ringfs claim k
	run -124 ringfs drain --wait --timeout 50ms
	[[ $output == *'after 0.05 s'* ]]
	run -64 ringfs work --timeout 8d -- true
	[[ $output == *'must be 1ms to 7d (units: ms, s, m, h, d; a bare number is in s)'* ]]
}

@test "a stray NUL in a list of lines is reported" {
	one_node
	for list in 'a\nb\n\0' 'c\0d\0\n\n' '\xef\xbb\xbfe\0' 'f\r\ng\0'; do
		# shellcheck disable=SC2059 # escapes
		run -0 ringfs claim - < <(printf "$list")
		[[ $output == *"warning: standard input, name "[13]" has a line end"* ]]
	done
	# An editor has added this newline.
	run -0 ringfs claim - < <(printf 'h\0\n')
	[ -z "$output" ]
	[ ! -e "$M/keys/"$'\n' ]
}

@test "quotes around a value of -o are removed, and protect its commas" {
	mkdir m
	ringfs mount --bind 127.0.0.1:0 -o "state=\"$PWD/s,1\",name=\"n1\",tag=\"zones=a,b\"" m
	local name tags
	name=$(readlink m/peers/self) tags=$(grep zones m/peers/self) || true
	ringfs umount m
	[ -e s,1/identity ]
	[ "$name" = n1 ]
	[[ $tags == *zones?a,b ]]
}

@test "mount reports that a --key-file does not exist" {
	mkdir m
	run -78 ringfs mount --bind 127.0.0.1:0 --state s --key-file nosuch m
	[[ $output == *"nosuch' does not exist"* ]]
}

@test "a reason that names a node whose name is not UTF-8 stays readable" {
	one_node
	join_node b a --name $'b\xe9'
	wait_for 20 grep -qx 'voters 2' "$M/status/quorum"
	crash_node b
	wait_for 20 eval 'ringfs status | grep "^reason .* b%E9"'
}
