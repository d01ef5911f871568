# SPDX-License-Identifier: MIT
# Plays the examples of a page in $MAN; fs/man.bats says how they are written.
# RUN_EXAMPLE may name a function that runs a command somewhere else, and
# EXAMPLE_FILES the folder for the files of the examples (default: $HOME).
# shellcheck shell=bash

# Prints one line for each line of the examples: "file NAME", "text LINE",
# "begin COMMAND", "more COMMAND", "says LINE", or "bad LINE" if it is none of
# these.
examples() { # PAGE
	awk '
		!block && /^## / { strict = $2 == "Examples" }
		!block && /^<!-- file: / { name = $3; next }
		!block && /^ *```/ {
			block = 1
			played = strict || name != "" || /```console/
			kind = name != "" ? "text" : ""
			if (kind != "") print "file", name
			name = ""
			next
		}
		/^ *```/ { block = 0; next }
		!block && strict && /^(    |\t)/ { print "bad", $0 }
		!block || !played { next }
		kind == "text" { print "text", $0; next }
		/^\$ / { print "begin", substr($0, 3); kind = "says"; next }
		/^>[ \t]/ && kind != "" { print "more", substr($0, 2); next }
		{ print kind == "" ? "bad" : "says", $0 }
	' "$1"
}

# Runs $COMMAND, if there is one, and compares its output with $SAYS.
play_one() {
	[ -n "${COMMAND-}" ] || return 0
	${RUN_EXAMPLE:-eval} "$COMMAND" >"$BATS_TEST_TMPDIR/out" 2>&1 9<&- || true
	GOT=$(sed "s|$HOME|/home/ann|g" "$BATS_TEST_TMPDIR/out")
	local pattern
	pattern=$(sed 's/[][*?\\]/\\&/g; s/[.][.][.]/*/g' <<<"$SAYS")
	# shellcheck disable=SC2053
	[[ $GOT == $pattern ]] || {
		printf '$ %s\n' "$COMMAND" >&2
		diff -u --label manual --label here <(echo "$SAYS") \
			<(echo "$GOT") >&2
		return 1
	}
	COMMAND='' SAYS=''
}

play() { # PAGE
	local kind line file n=0
	examples "$MAN/$1.md" >"$BATS_TEST_TMPDIR/examples"
	while IFS= read -r -u 9 line; do
		kind=${line%% *} line=${line#"${line%% *}"}
		line=${line# }
		case $kind in
		begin)
			play_one || return
			COMMAND=$line
			((++n))
			;;
		more) COMMAND+=$'\n'$line ;;
		says) SAYS+=${SAYS:+$'\n'}$line ;;
		file)
			play_one || return
			file=${EXAMPLE_FILES:-$HOME}/$line
			: >"$file"
			;;
		text) printf '%s\n' "$line" >>"$file" ;;
		*) fail "$1: neither transcript nor file: $line" ;;
		esac
	done 9<"$BATS_TEST_TMPDIR/examples"
	play_one || return
	((n > 0)) || fail "$1 has no transcript"
}
