#!/bin/sh
# SPDX-License-Identifier: MIT
# Usage: man/to-roff.sh man/NAME.SECTION.md VERSION
# Print a page of the manual in the format of man(1). lowdown does the work, after the
# parts that only suit a browser are rewritten: the title becomes the section NAME, a picture
# is dropped, and a table becomes a tagged list, which fits any terminal. A list item whose
# first line is only "- `TERM`:" also becomes a tagged paragraph. A link becomes its text.
# Unless that names the target, it gets a number, and the section NOTES says where it leads.
set -eu
page=$(basename "$1" .md)

markdown=$(awk -v dir="$(dirname "$1")" -v self="$page.md" '
	# Return the heading that a browser finds under this anchor.
	function heading(file, anchor,    line, slug, found) {
		while (found == "" && (getline line <(dir "/./" file)) > 0) {
			slug = sub(/^##+ /, "", line) ? tolower(line) : ""
			gsub(/[^a-z0-9_ -]/, "", slug)
			gsub(/ /, "-", slug)
			if (slug == anchor)
				found = line
		}
		close(dir "/./" file)
		return found
	}
	function describe(target,    part, name) {
		split(target, part, "#")
		name = part[1] == "" ? self : part[1]
		if (name !~ /\.[1-8]\.md$/) {
			sub(/^\.\.\//, "", name)
			return name ", in the documentation or the sources of ringfs"
		}
		return substr(name, 1, length(name) - 5) "(" substr(name, length(name) - 3, 1) ")" \
			(part[2] == "" ? "" : ", \"" heading(name, part[2]) "\"")
	}
	# Return the number of a link, between two bytes that stand for brackets.
	function mark(text, target,    place) {
		place = describe(target)
		if (place == text || (target ~ /^#/ && index(tolower(place), "\"" tolower(text) "\"")))
			return ""
		if (!(place in number))
			note[number[place] = ++n_notes] = place
		return "\002" number[place] "\003"
	}
	END {
		if (n_notes > 0)
			print "\n# NOTES\n"
		for (i = 1; i <= n_notes; i++)
			print i ". " note[i]
	}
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
			before = substr($0, 1, RSTART - 1)
			after = substr($0, RSTART + RLENGTH)
			split(substr($0, RSTART + 1, RLENGTH - 2), link, /\]\(/)
			$0 = before link[1] mark(link[1], link[2]) after
		}
		gsub(/\002/, "\\[")
		gsub(/\003/, "\\]")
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
		# A number needs the heading of its column. Two blanks end a line.
		printf "%s%s\n: ", (cell[2] ~ /^[0-9]/ && n > 3 ? head[2] ": " : ""), cell[2]
		for (i = 3; i <= n; i++)
			if (cell[i] != "" || i == n)
				printf "%s%s%s", (n > 3 ? head[i] ": " : ""), cell[i],
					(i < n ? "  \n  " : "\n\n")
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
