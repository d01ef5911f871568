#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Input as spreadsheets and editors save it: headers, unequal rows and encodings.
# shellcheck disable=SC2016 # the scripts' own variables

load ../helper
load ../lib/batch

dry() { # ARG...
	RINGFS=/nowhere ringfs map --dry-run "$@"
}

@test "--header names the columns of each kind of export" {
	local table
	for table in 'id,dose mg\r\na.x,"1,5"\r\n' '\xef\xbb\xbfdose mg; id\r1,5;a.x\r' \
		'sep=|\nid|dose mg\na.x|1,5'; do
		run -0 dry --csv --header p '{dose mg}' '{id.}' '${id}' < <(printf %b "$table")
		output_is <<<"p '1,5' a '\${id}'"
	done
	run -0 dry -C '\t' --header p '{No.}' '{2024}' '{1}' \
		< <(printf 'No\tNo.\t2024\na\tb\tc\n' | iconv -t UTF-16)
	output_is <<<'p b c a'
	run -0 dry --csv --header -c 'p {c} {b} {3}' :::: <(printf 'a,b\n1,2') ::: x :::: <(printf 'c\n3')
	output_is <<<'p 3 2 x'
	run -0 dry --csv --header p <<<$'dose\n0,1\n1\n0,01'
	output_is <<<$'p \'0,1\'\np 1\np \'0,01\''
	for table in '' 'a,b'; do
		run -0 dry --csv --header p '{a}' <<<"$table"
		[ -z "$output" ]
	done
}

@test "an unknown or ambiguous column name is refused" {
	run -64 dry --csv --header p '{dsoe}' <<<$'id,dose\n1,2'
	[[ $output == *'{dsoe} is not a column; the header has: id dose' ]]
	run -64 dry --csv --header -c "(cd .); printf '%s\n' {dsoe}" <<<$'id,dose\n1,2'
	[[ $output == *'{dsoe} is not a column'* ]]
	dry --csv --header p '{id}' '\textbf{x}' 'print(f"{x}")' <<<$'id\n1'
	run -64 dry --csv --header p '{a}' <<<$'a,a\n1,2'
	[[ $output == *'write {1} or {2}'* ]]
	run -0 --separate-stderr dry --csv --header -c "jq '{x}' {a}" <<<$'a\n1'
	output_is <<<"jq '{x}' 1"
	local word table=$'id,Dose (mg),mg/kg\n1,2,3'
	for word in '{dose (mg)}' '{Dsoe (mg)}' '{Dose(mg)}' "'{mg/Kg}'" '{Dose (mg)} {ID}'; do
		run -64 dry --csv --header p "$word" <<<"$table"
		[[ $output == *'is not a column'* ]]
	done
	dry --csv --header p '{id: .id}' '{ id }' '{id++}' '{mg,kg}' '{print mg/kg}' <<<"$table"
	run -64 dry --header p <<<a
	run -64 dry --csv --header : p <<<a
	run -64 dry --csv --header p ::: a b
}

@test "results are not reused after the header's column names are reordered" {
	batch_node
	run -0 ringfs map --csv --header echo '{a}' <<<$'a,b\n1,2'
	output_is <<<1
	run -0 ringfs map --csv --header echo '{a}' <<<$'b,a\n1,2'
	output_is <<<2
}

@test "a row of the wrong shape is an error with --header, and otherwise a warning" {
	local table message
	while IFS=@ read -r table message; do
		run -64 --separate-stderr dry --csv --header p < <(printf %b "$table")
		[[ -z $output && $stderr == *"$message"* ]]
		run -0 --separate-stderr dry --csv p < <(printf %b "$table")
		[[ ${#lines[@]} == 3 && $stderr == *warning*"$message"* ]]
	done <<-'EOT'
		Title\n\na,b\n1,2@line 1 has 1 column, but
		My title;\na;b\n1;2@line 1 has text only in its first column
		a,b\r1,2\r3,4,5@line 3 has 3 columns, but line 1 has 2
	EOT
	run -64 dry --csv --header p <<<$'a,b\n1,2\n\xef\xbb\xbf"a",b'
	[[ $output == *'line 3 repeats the header'* ]]
	run -0 dry --csv --header p <<<$'a, b\n1, 2'
	[[ $output == *'line 2 has a cell that begins or ends with a blank'* ]]
	run -0 dry -C , p <<<$'a,b\nc'
	[[ $output == *'line 2 has 1 column, but line 1 has 2'* ]]
	run -0 dry --csv p <<<$'dose\n0,1\n0,01'
	[[ $output == *'decimal commas'*'add --header'* ]]
	run -0 dry --csv p <<<$'a,1\nM\xfcller,2'
	[[ $output == *'line 2 is not UTF-8'* ]]
	run -0 dry --csv p <<<$'a,\nb,1'
	output_is <<<$'p a \'\'\np b 1'
}

@test "a quote inside an unquoted cell is text" {
	run -0 dry --csv p <<<$'27" monitor;"a,b"\n5" x 7";"c,d"'
	output_is <<<$'p \'27" monitor\' \'a,b\'\np \'5" x 7"\' \'c,d\''
	run -64 dry --csv p <<<'a, "b, c"'
	run -64 dry --csv p <<<'a,"27" monitor"'
}

@test "{N} selects a column by position, with a warning if another column is named N" {
	run -0 --separate-stderr dry --csv --header p '{0}' '{1}' <<<$',0,1,2\nrow,a,b,c'
	output_is <<<'p a row'
	[[ $stderr == *'warning: {1} '*'{3}' ]]
	run -0 dry --csv --header p '{1}' '{2}' <<<$'1,x\na,b'
	output_is <<<'p a b'
}

@test "standard input, -a and :::: accept the same encodings and line ends" {
	local list source
	for list in 'a\rb\r' 'a\rb' 'a\r\nb\r\n\x1a' '\xff\xfea\0\n\0b\0' '\xfe\xff\0a\0\r\0b\0\r'; do
		printf %b "$list" >list
		for source in p '-a list p' 'p :::: list'; do
			# shellcheck disable=SC2086 # a list of words
			run -0 dry $source <list
			output_is <<<$'p a\np b'
		done
	done
	dry -a <(seq 40000 | iconv -t UTF-16) p | cmp - <(seq -f 'p %g' 40000)
	run -64 dry -a <(printf '\xff\xfea\0b') p
}

@test "with -0, a list that begins like UTF-16 is not converted" {
	printf '\xff\xfeab\0cd\0' >list
	dry -0 p <list >from-stdin
	dry -0 p :::: list | cmp - from-stdin
	[ "$(tail -1 from-stdin)" = 'p cd' ]
}

# Decoding the name again at each colon would take hours.
@test "a malformed JSON line with a long name and many colons is refused" {
	batch_node
	printf '{"%0500000d\\u0041"%500000s}\n' 0 '' | tr ' ' : >line
	run -64 ringfs submit -Q q --jsonl line
}

@test "beside a table, an empty list entry is kept, and a split one causes a warning" {
	printf 'id\np\n' >table
	run -0 dry --csv --header run :::: table ::: '' ' ' '"a,b"' c
	output_is <<<$'run p \'\'\nrun p \' \'\nrun p \'a,b\'\nrun p c'
	local entry
	for entry in a,b 'a;b' $'a\nb'; do
		run -0 --separate-stderr dry --csv --header run ::: "$entry" :::: table
		[[ $stderr == *'warning: --csv also splits'* && $output == *'b p' ]]
	done
	run -0 dry --csv run ::: a,b '' c,d
	output_is <<<$'run a b\nrun c d'
}
