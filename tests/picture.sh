#!/bin/sh
# SPDX-License-Identifier: MIT
# Usage: COMMAND | tests/picture.sh FILE
#
# Pass on what a terminal shows, and draw it into FILE, an SVG: comments, commands
# and answers have a colour each.
exec awk -v file="$1" '
{ print; fflush(); line[++n] = $0 }
function put(y, class, s) {
	gsub(/&/, "\\&amp;", s)
	gsub(/</, "\\&lt;", s)
	printf "<text x=\"16\" y=\"%d\" class=\"%s\">%s</text>\n", y, class, s >file
}
END {
	for (first = 1; first < n && line[first] == ""; ) first++
	printf "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"900\" " \
		"height=\"%d\" font-size=\"14\" xml:space=\"preserve\" " \
		"font-family=\"ui-monospace,Menlo,Consolas,DejaVu Sans Mono,monospace\">\n" \
		"<title>What make demo shows</title>\n" \
		"<style>text{white-space:pre}.say{fill:#7ee787}.run{fill:#fff;font-weight:bold}" \
		".out{fill:#b1bac4}</style>\n" \
		"<rect width=\"100%%\" height=\"100%%\" rx=\"8\" fill=\"#0d1117\"/>\n",
		(n - first + 1) * 19 + 26 >file
	for (i = first; i <= n; i++)
		put((i - first) * 19 + 28, line[i] ~ /^# / ? "say" : \
			line[i] ~ /^\$ / ? "run" : "out", line[i])
	print "</svg>" >file
}'
