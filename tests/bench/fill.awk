# SPDX-License-Identifier: MIT
# Fills a template with the results of a run, for page.bash. The input files are
# facts, *.rows, *.repeated, *.missing, and the template. It may contain:
#
#   {NAME}        a fact of the run, or the figure of ringfs in the row with this name
#   {other NAME}  the figure that the row compares it with
#   @ LABEL | NAME | REFERENCE
#                 a line of a table. REFERENCE, which is optional, describes the other figure.
#   @goals        the next table has a column for the goals, which must be of the form ">=N"
#   @problems     a list of repeated and incomplete parts

function complain(text) {
	print "bench: " text >"/dev/stderr"
	status = 1
}

function is_number(v) {
	return v ~ /^[0-9.]+$/
}

# Round to two significant digits, or to three if the first is a 1.
function rounded(v,    digits, parts, decimals, tail) {
	digits = sprintf("%.2e", v) ~ /^1/ ? 3 : 2
	v = sprintf("%." (digits - 1) "e", v)
	split(v, parts, "e")
	decimals = digits - 1 - parts[2]
	if (decimals > 0)
		return sprintf("%." decimals "f", v)
	for (v = sprintf("%.0f", v); length(v) > 3; v = substr(v, 1, length(v) - 3))
		tail = "," substr(v, length(v) - 2) tail
	return v tail
}

function with_unit(v, unit) {
	if (unit == "us")
		return with_unit(v / 1000, "ms")
	if (unit == "ms" && v >= 1000)
		return with_unit(v / 1000, "s")
	return unit == "" ? v : rounded(v) NBSP unit
}

function figure(figures, name) {
	if (is_number(figures[name]))
		return with_unit(figures[name] + 0, units[name])
	complain("no figure for: " name)
	return "not measured"
}

function bold(text) {
	return "**" text "**"
}

function comparison(name,    gain) {
	if (ours[name] * other[name] == 0)
		return ""
	gain = units[name] == "/s" ? ours[name] / other[name] : other[name] / ours[name]
	if (gain > 1 / 1.005 && gain < 1.005)
		return "equal"
	if (gain >= 1)
		return rounded(gain) "×" NBSP "better"
	return bold(rounded(1 / gain) "×" NBSP "worse")
}

function goal(name,    words, text) {
	if (split(phrases[name], words, " ") < 3 || verdicts[name] == "")
		return ""
	text = words[3] "×:" NBSP tolower(verdicts[name])
	return verdicts[name] == "met" ? text : bold(text)
}

function print_table_line(line,    f) {
	if (!in_table)
		printf "| | ringfs | reference | ringfs is |%s\n|---|--:|---|---|%s\n",
			(has_goals ? " goal |" : ""), (has_goals ? "---|" : "")
	split(line, f, / *\| */)
	printf "| %s | %s | %s | %s |%s\n", f[1], figure(ours, f[2]),
		(f[3] == "" ? "" : figure(other, f[2]) ": " f[3]),
		(f[3] == "" ? "" : comparison(f[2])), (has_goals ? " " goal(f[2]) " |" : "")
}

function expand(line,    name, text) {
	while (match(line, /[{][^}]*[}]/)) {
		name = substr(line, RSTART + 1, RLENGTH - 2)
		text = text substr(line, 1, RSTART - 1)
		line = substr(line, RSTART + RLENGTH)
		if (name in facts)
			text = text facts[name]
		else if (sub(/^other /, "", name))
			text = text figure(other, name)
		else
			text = text figure(ours, name)
	}
	return text line
}

function part(    name) {
	name = FILENAME
	gsub(/.*\/|\.[a-z]*$/, "", name)
	return name
}

BEGIN {
	NBSP = "\302\240"
}

FILENAME ~ /facts$/ && $1 == "seconds" { facts["minutes"] = int(((seconds += $2) + 30) / 60) }
FILENAME ~ /facts$/ { facts[$1] = $2; next }

FILENAME ~ /\.rows$/ {
	ours[$1] = $2; other[$1] = $3; units[$1] = $4; phrases[$1] = $6; verdicts[$1] = $7
	next
}

FILENAME ~ /\.repeated$/ {
	problems = problems "- The part `" part() "` was run again " $0 ".\n"
	next
}

FILENAME ~ /\.missing$/ {
	problems = problems "- The part `" part() "` is incomplete: " $0 ".\n"
	complain(part() ": " $0)
	next
}

/^@problems$/ { printf "%s", (problems == "" ? "" : "\n" problems); next }
/^@goals$/ { has_goals = 1; next }
/^@ / { print_table_line(substr($0, 3)); in_table = 1; next }
{ print expand($0); in_table = has_goals = 0 }

END { exit status }
