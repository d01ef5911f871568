# SPDX-License-Identifier: MIT
# Usage: awk -f tests/lib/assertions.awk FILE.bats...
# Finds statements in tests that look like checks but cannot fail. Under `set -e`
# the shell goes on after `! a`, and after `a && b` if a fails. Both are fine as
# the last statement of a test, as a condition, and in front of `||`. To do b only
# if a holds, write `if a; then b; fi` or `! a || b`.

# Return the line without comments, and with all that is quoted or in parentheses
# left out. `open` holds the quotes and parentheses that go on in the next line.
function bare(line,    out, i, c, top) {
	for (i = 1; i <= length(line); i++) {
		c = substr(line, i, 1)
		top = substr(open, length(open), 1)
		if (top == "'") {
			if (c == "'")
				open = substr(open, 1, length(open) - 1)
		} else if (c == "\\") {
			if (i++ == length(line) && open == "")
				out = out c
		} else if (c == top) {
			open = substr(open, 1, length(open) - 1)
		} else if (top == "\"") {
			if (substr(line, i, 2) == "$(") {
				open = open ")"
				i++
			}
		} else if (c == "#" && (i == 1 || substr(line, i - 1, 1) ~ /[ \t]/)) {
			break
		} else if (c == "'" || c == "\"" || c == "(") {
			if (open == "")
				out = out "_"
			open = open (c == "(" ? ")" : c)
		} else if (open == "") {
			out = out c
		}
	}
	return out
}

function cannot_fail(text,    parts, n, i, s) {
	while (match(text, /\[\[ /) && (n = index(substr(text, RSTART), " ]]")))
		text = substr(text, 1, RSTART - 1) "_" substr(text, RSTART + n + 2)
	gsub(/\{ [^{}]*; \}/, "_", text)
	n = split(text, parts, ";")
	for (i = 1; i <= n; i++) {
		s = parts[i]
		sub(/^[ \t]*((do|then|else)[ \t]+)?/, "", s)
		if (s ~ /^(if|elif|while|until) / || s ~ /&[ \t]*$/)
			continue
		if (s ~ /&& *(break|continue|return|exit|fail)( |$)/)
			continue
		if (!sub(/.*\|\|/, "", s) && s ~ /^! / || s ~ /&&/)
			return 1
	}
	return 0
}

FNR == 1 { in_test = 0 }

delimiter != "" {
	if ($0 ~ "^\t*" delimiter "$")
		delimiter = ""
	next
}

/^@test .*\{$/ {
	in_test = 1
	open = statement = suspect = ""
	next
}

/^}$/ { in_test = 0 }

in_test {
	if (statement == "")
		first = FILENAME ":" FNR ":" $0
	statement = statement " " bare($0)
	if ($0 !~ /<<</ && match($0, /<<-?['"]?[A-Z_]+/)) {
		delimiter = substr($0, RSTART, RLENGTH)
		gsub(/[^A-Z_]/, "", delimiter)
	}
	if (open != "" || sub(/\\$/, "", statement) || statement ~ /(&&|\|)[ \t]*$/)
		next
	if (statement ~ /[^ \t]/) {
		# The last statement of a function is its result, too.
		if (suspect != "" && statement !~ /^[ \t]*}$/) {
			print suspect
			found = 1
		}
		suspect = cannot_fail(statement) ? first : ""
	}
	statement = ""
}

END { exit found }
