#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The tables of limits and defaults in ringfs-limits(7) agree with the program.
# shellcheck disable=SC2016 # the backquotes are Markdown
load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

# Print the value in the only row whose first cell contains TEXT, without backquotes.
documented() { # TEXT
	awk -F ' *[|] *' -v text="$1" '
		/^## / { is_inside = $0 == "## Limits and defaults" }
		is_inside && /^[|]/ && index($2, text) { gsub(/`/, "", $3); print $3; n++ }
		END { if (n != 1) print n + 0 " rows for " text }' "$ROOT/man/ringfs-limits.7.md"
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

agrees() { # TEXT VALUE
	[ "$(normalized "$(documented "$1")")" = "$(normalized "$2")" ] ||
		fail "$1: the page has '$(documented "$1")', and the program '$2'"
}

bytes() { # TEXT EXTRA: prints EXTRA more bytes than that row allows
	head -c $(($(normalized "$(documented "$1")") + $2)) /dev/zero | tr '\0' x
}

@test "the page has the value of each line of status/limits" {
	one_node
	grep -v '^memory_used_mib ' "$M/status/limits" >limits
	while read -r name value; do
		case $name in
		*_mib) value+=MiB ;;
		*_s) value+=s ;;
		esac
		agrees "(\`$name\`)" "$value"
	done <limits
}

@test "the page has each default that the help of mount prints" {
	# Join the lines of each option. The defaults of these four are sentences.
	ringfs help mount | awk '/^ +(-., )?--/ && !/^ {7}/ || /^$/ { print "" } { printf "%s ", $0 }' |
		tr -s ' ' | sed -nE 's/^ (--[a-z-]+).*\(default: ([^,)]*).*/\1 \2/p' |
		grep -vE '^--(name|state|advertise|key-file) ' >defaults
	grep -x -- '--op-timeout .*' defaults
	while read -r option value; do
		agrees "\`$option\`" "$value"
	done <defaults
}

@test "the page has the policy of a new queue" {
	one_node
	mkdir "$M/queues/q"
	getfattr --absolute-names --only-values -n user.ring "$M/queues/q" >policy
	grep '^attempts ' policy
	while read -r name value; do
		agrees "\`$name\`" "$value"
	done <policy
}

@test "a file can have the size that the page says, and no more" {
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

@test "a name and an item can have the length that the page says, and no more" {
	one_node
	touch "$M/keys/$(bytes '(`name_bytes`)' 0)"
	run -1 touch "$M/keys/$(bytes '(`name_bytes`)' 1)"
	[[ $output == *"File name too long"* ]]
	ringfs submit "$(bytes '[item]' 0)"
	run -64 ringfs submit "$(bytes '[item]' 1)"
}
