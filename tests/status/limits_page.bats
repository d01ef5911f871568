#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The limits in ringfs-limits(7), and the defaults in ringfs-mount(8) and ringfs-queue(5),
# agree with the program.
# shellcheck disable=SC2016 # the backquotes are Markdown
load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

# Print the value in the only row of SECTION whose first cell contains TEXT, without backquotes.
row() { # PAGE SECTION TEXT
	awk -F ' *[|] *' -v section="## $2" -v text="$3" '
		/^## / { is_inside = $0 == section }
		is_inside && /^[|]/ && index($2, text) { gsub(/`/, "", $3); print $3; n++ }
		END { if (n != 1) print n + 0 " rows for " text }' "$ROOT/man/$1.md"
}

limit() { row ringfs-limits.7 Limits "$1"; }

# Print the value after "The default is" in the description of an option of mount.
default_of() { # OPTION
	awk -v option="$1" '/^[^ ]/ { is_inside = $0 ~ "^- `" option "[ `]" } is_inside' \
		"$ROOT/man/ringfs-mount.8.md" | tr -s '\n ' ' ' | sed -nE 's/.*The default is `([^`]*)`.*/\1/p'
}

# Print a size in bytes, a time in milliseconds, and any other value as it is.
normalized() { # VALUE
	local -A units=([bytes]=1 [KiB]=1024 [MiB]=$((1 << 20)) [GiB]=$((1 << 30))
		[ms]=1 [s]=1000 [seconds]=1000 [d]=86400000)
	if [[ ${1//,/} =~ ^([0-9]+)\ ?(bytes|[KMG]iB|ms|s|seconds|d)?$ ]]; then
		echo $((BASH_REMATCH[1] * ${units[${BASH_REMATCH[2]:-bytes}]}))
	else
		echo "${1/#on/1}"
	fi
}

agrees() { # NAME DOCUMENTED VALUE
	[ "$(normalized "$2")" = "$(normalized "$3")" ] ||
		fail "$1: the manual has '$2', and the program '$3'"
}

bytes() { # TEXT EXTRA: prints EXTRA more bytes than that row allows
	head -c $(($(normalized "$(limit "$1")") + $2)) /dev/zero | tr '\0' x
}

@test "the manual has the value of each line of status/limits" {
	DEFAULT_LEASE=1 one_node
	grep -v '^memory_used_mib ' "$M/status/limits" >limits
	while read -r name value; do
		case $name in
		*_mib) value+=MiB ;;
		*_s) value+=s ;;
		esac
		grep -qF "\`$name\`" "$ROOT/man/ringfs-limits.7.md" || fail "$name is not named"
		# A line that shows an option, such as lease_ms, has its value with that option.
		documented=$(default_of "--$(sed -E 's/_m?s$//; s/_/-/g' <<<"$name")")
		agrees "$name" "${documented:-$(limit "(\`$name\`)")}" "$value"
	done <limits
}

@test "ringfs-mount(8) has each default that the help of mount prints" {
	# Join the lines of each option. The defaults of these four are sentences.
	ringfs help mount | awk '/^ +(-., )?--/ && !/^ {7}/ || /^$/ { print "" } { printf "%s ", $0 }' |
		tr -s ' ' | sed -nE 's/^ (--[a-z-]+).*\(default: ([^,)]*).*/\1 \2/p' |
		grep -vE '^--(name|state|advertise|key-file) ' >defaults
	grep -x -- '--op-timeout .*' defaults
	while read -r option value; do
		agrees "$option" "$(default_of "$option")" "$value"
	done <defaults
}

@test "ringfs-queue(5) has the policy of a new queue" {
	one_node
	mkdir "$M/queues/q"
	getfattr --absolute-names --only-values -n user.ring "$M/queues/q" >policy
	grep '^attempts ' policy
	while read -r name value; do
		agrees "$name" "$(row ringfs-queue.5 Policy "\`$name\`")" "$value"
	done <policy
}

@test "a file can have the size that the manual says, and no more" {
	one_node
	touch "$M/keys/k"
	for pair in note_bytes:owned/k value_bytes:model/v event_bytes:events/t; do
		bytes "(\`${pair%:*}\`)" 0 >most
		bytes "(\`${pair%:*}\`)" 1 >too-much
		cp most "$M/${pair#*:}"
		run -1 cp too-much "$M/${pair#*:}"
		[[ $output == *"File too large"* ]]
	done
}

@test "a name and an item can have the length that the manual says, and no more" {
	one_node
	touch "$M/keys/$(bytes '(`name_bytes`)' 0)"
	run -1 touch "$M/keys/$(bytes '(`name_bytes`)' 1)"
	[[ $output == *"File name too long"* ]]
	ringfs submit "$(bytes '[item]' 0)"
	run -64 ringfs submit "$(bytes '[item]' 1)"
}
