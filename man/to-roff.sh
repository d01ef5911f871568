#!/bin/sh
# SPDX-License-Identifier: MIT
# Usage: man/to-roff.sh man/NAME.SECTION.md VERSION
# Print a page of the manual in the format of man(1). lowdown does the work, after the
# parts that only suit a browser are rewritten: the title becomes the section NAME, a link
# becomes its text, a picture is dropped, and a table becomes a tagged list, which fits any
# terminal. A list item whose first line is only "- `TERM`:" also becomes a tagged paragraph.
set -eu
page=$(basename "$1" .md)

markdown=$(awk '
	/^```/ || /^ +```/ { in_code = !in_code; print; next }
	in_code { print; next }
	/^!\[/ { next }
	NR == 1 {
		sub(/\([1-8]\)/, "")
		print "# NAME\n\n" substr($0, 3)
		next
	}
	{
		while (match($0, /\[[^][]*\]\([^)]*\)/)) {
			text = substr($0, RSTART + 1, RLENGTH)
			sub(/\].*/, "", text)
			$0 = substr($0, 1, RSTART - 1) text substr($0, RSTART + RLENGTH)
		}
	}
	/^## / { print toupper(substr($0, 2)); next }
	/^###/ { print substr($0, 2); next }
	/^- `[^`]*`(, `[^`]*`)*:$/ {
		printf "\n%s\n:", substr($0, 3, length($0) - 3)
		after_tag = 1
		next
	}
	after_tag { sub(/^ */, " "); after_tag = 0 }
	!/^\|/ { row = 0; print; next }
	{
		gsub(/\\\|/, "\001")
		n = split($0, cell, / *\| */) - 1
		for (i = 2; i <= n; i++)
			gsub(/\001/, "|", cell[i])
		if (++row == 1)
			for (i = 2; i <= n; i++)
				head[i] = cell[i]
		if (row <= 2)
			next
		printf "%s\n: ", cell[2]
		for (i = 3; i <= n; i++)
			printf "%s%s%s", (n > 3 ? head[i] ": " : ""), cell[i],
				(i < n ? "; " : "\n\n")
	}
' "$1")
roff=$(printf '%s\n' "$markdown" | lowdown -s -Tman --out-no-smarty --parse-no-autolink \
	--parse-no-metadata --parse-no-super \
	-M "title=$(echo "${page%.*}" | tr '[:lower:]' '[:upper:]')" \
	-M "section=${page##*.}" -M "source=ringfs $2")
# A terminal has no font for code, so code is bold. Options and paths must not be
# hyphenated, and their dashes must be ASCII, so that they can be searched and copied.
printf '%s\n' "$roff" | sed -e 's/\\f(C[RB]/\\fB/g; s/\\f(CI/\\fI/g; s/\\fC/\\fB/g' \
	-e '/^\./!s/-/\\-/g' -e '/^\.TH /a .nr HY 0\n.nh\n.ad l\n.ds AD l' \
	-e '/^\.EX$/i .RS 4' -e '/^\.EE$/a .RE'
