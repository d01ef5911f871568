#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Input as spreadsheets and editors save it: headers, unequal rows and encodings.
# shellcheck disable=SC2016 # the scripts' own variables

load ../helper
load ../lib/batch

dry() { # ARG...
	RINGFS=/nowhere ringfs map --dry-run "$@"
}

@test "a tab beside an empty outer cell is not a stray blank" {
	local table=$'a\tb\r\n2\t\r\n\t3\r'
	run -0 dry -C '\t' --header p '{a}' '{b}' <<<"$table"
	output_is <<<$'p 2 \'\'\np \'\' 3'
	run -0 dry -C '\t' p <<<"$table"
	[[ $output != *warning* ]]
	run -0 dry -C '\t' p <<<$'2\t '
	[[ $output == *'begins or ends with a blank'* ]]
	run -0 dry p <<<$'2\t'
	[[ $output == *'begins or ends with a blank'* ]]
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

@test "a second header in another order or case is refused, and rows of its length are not" {
	local row
	for row in name,id ID,Name; do
		run -64 dry --csv --header p '{id}' <<<$'id,name\n1,a\n'"$row"$'\nb,2'
		[[ $output == *'line 3 has the names of the header in another order or case'* ]]
	done
	run -0 dry --csv --header p '{id}' <<<$'id,name\n12,name\nname,12'
	output_is <<<$'p 12\np name'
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
	for word in '{Dsoe (mg)}' '{Dose(mg)}' "'{mg/Kgs}'"; do
		run -64 dry --csv --header p "$word" <<<"$table"
		[[ $output == *'is not a column'* ]]
	done
	dry --csv --header p '{id: .id}' '{ id }' '{id++}' '{mg,kg}' '{print mg/kg}' <<<"$table"
	run -64 dry --header p <<<a
	run -64 dry --csv --header : p <<<a
	run -64 dry --csv --header p ::: a b
}

@test "an unknown name is refused, whatever characters it has" {
	local name table=$'Sample.ID,dose (mg),mg/kg,18S\ns1,1,2,3'
	run -0 dry --csv --header p '{Sample.ID}' '{dose (mg)}' '{mg/kg}' '{18S}' <<<"$table"
	output_is <<<'p s1 1 2 3'
	for name in Sample.Name Sample.Name/. 'weight (g)' 'weight [g]' weight..g. mmol/l 16S 2024-01 \
		CD8+ '% GC' '#reads' chr:pos 'cost in $' 'log2(FC)' 'p<0.05' 'done?' 'größe.cm'; do
		run -64 dry --csv --header cp '{1}' "o/{$name}.txt" <<<"$table"
		[[ $output == *"{$name} is not a column"* ]]
		run -64 dry --csv --header -c "echo {1} >\"o/{$name}.txt\"" <<<"$table"
		[[ $output == *"{$name} is not a column"* ]]
	done
	run -0 dry --csv --header -c "ssh me@{Host.Name} cat '{Sample.Name}'" <<<"$table"
	[[ $output == *'warning: {Host.Name} is not'*'warning: {Sample.Name} is not'* ]]
}

@test "the braces of the shell, awk, sed and jq are not taken for names" {
	local code
	while read -r code; do
		run -0 --separate-stderr dry --csv --header p "$code" '{id}' <<<$'id,dose\n1,2'
		[[ $output == "p '$code' 1" && -z $stderr ]] || fail "$code: $output $stderr"
	done <<-'EOT'
		${x} ${x%.*} ${#x} ${a[0]}
		{a,b} x{,.bak} {a.txt,b/c} {1..3} {01..10..2} {-1..1} {a..z} {1..$n}
		f() { echo; }; { cat; } | wc
		{print $1} {print} {print(NF)} {printf "%d", NR} {print>f}
		{s+=$1} {n++} {seen[$0]} END {print s/NR}
		BEGIN{srand()} {if (NR > 1) print} {delete a[NR]} END{exit !n}
		/a/{s/b/c/} /d/{p;q}
		{key: .key} {a, b} {"a":1} {a:1} {.items[0].name} {{.Name}} %{time.total}
		a{2,3} {0} {x:.2f} { Sample.Name }
	EOT
	run -0 --separate-stderr dry --csv --header --shell bash \
		-c 'x={id}; { echo ${x} {a,b} {1..3}; } | awk '\''{print $1 $NF}'\' <<<$'id\n7'
	[[ $(bash <<<"$output") == 73 && -z $stderr ]]
}

@test "a separator at the end of each row is ignored if the command has no names" {
	run -0 dry --csv --header p <<<$'id,name\n1,Ann,\n2,Bob,'
	output_is <<<$'p 1 Ann\np 2 Bob'
}

@test "a table with quoted cells under --colsep is refused with the advice to add --csv" {
	local table=$'"id"\t"dose"\n"a"\t5'
	run -64 dry -C '\t' --header p '{id}' <<<"$table"
	[[ $output == *'line 1 has a cell in quotes'*'add --csv' ]]
	run -0 dry -C '\t' --csv --header p '{id}' <<<"$table"
	output_is <<<'p a'
	table=$'id\tdose\n"a, b"\t5'
	run -64 dry -C '\t' --header p '{id}' <<<"$table"
	[[ $output == *'line 2 has a cell in quotes'*'add --csv' ]]
	run -0 dry -0 -C '\t' --header p '{id}' < <(tr '\n' '\0' <<<"$table")
	output_is <<<"p '\"a, b\"'"
	run -0 dry -C '\t' p '{1}' :::: <(echo "$table")
	[[ $output == *'warning: '*'line 2 has a cell in quotes'* ]]
	run -0 dry -C '\t' --header p '{id}' <<<$'id\tdose\n27"\t"'
	output_is <<<"p '27\"'"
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
	run -0 dry --csv --header p <<<$'a,b\n1, 2'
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

@test "a table gives the same commands however it was saved or typed" {
	local table
	while read -r table; do
		run -0 --separate-stderr dry --csv --header p '{id}' '{name}' '{}' < <(printf %b "$table")
		output_is <<<$'p 1 Ann \'1 Ann\'\np 2 Bob \'2 Bob\''
	done <<-'EOT'
		ID,NAME\n1,Ann\n2,Bob\n
		Patients\n\nid,name\n1,Ann\n2,Bob\n
		Patients;\r\n;\r\nid;name\r\n1;Ann\r\n2;Bob\r\n
		# exported\r# by hand\rId\tName\r1\tAnn\r2\tBob
		Name\nid,name\n1,Ann\n2,Bob\n
		id, name\n1, "Ann"\n2 ,Bob \n
		id | name\n1  | Ann\n2  | Bob\n
		id,name\n1,Ann,,\n2,Bob,,\n
		id,name,\n1,Ann,\n2,Bob,\n
		id,name,\n1,Ann\n2,Bob\n
		id,name,,\n1,Ann,,\n2,Bob,,\n
		id,name\n1,Ann\n\xef\xbb\xbf"id",name\n2,Bob\n
	EOT
	run -0 --separate-stderr dry -C , --header p '{name}' '{}' <<<$'Title\nID, NAME\n1, Ann,,\nID, NAME'
	output_is <<<"p Ann '1,Ann'"
	[[ $stderr == *'the header is line 2; the rows above it are skipped' ]]
	run -0 --separate-stderr dry -C , --header p '{b}' '{c}' \
		:::: <(printf 'Title\na, b\n1, x y') <(printf 'Title\nc,d\n3,4')
	output_is <<<"p 'x y' 3"
}

@test "a right table keeps its meaning" {
	local table expected
	while IFS=@ read -r table expected; do
		run -0 --separate-stderr dry --csv --header p '{x}' < <(printf %b "$table")
		[ "${lines[*]}" = "$expected" ] || fail "$table: $output"
	done <<-'EOT'
		a,x\r\n1,pw \r\n2, \r\n@p 'pw ' p ' '
		"a"," x"\n1, 2\n@p ' 2'
		a, x\n1, " 2 "\n@p ' 2 '
		x\nhello\nx\n@p hello p x
		x\na;b\nc;d\n@p 'a;b' p 'c;d'
		x\ncat|dog\n@p 'cat|dog'
		a,X\n1,b|x|c\n@p 'b|x|c'
		a,x\n1,x\n@p x
		a,x\n\n1,2\n\nX,3\n\na,x\n@p 2 p 3
		,a,x,b\n1,2,3,\n@p 3
		a,x\n1,\n2,\n@p '' p ''
		a,x\n--,--\n@p --
		a,x\r"1\n2",3\r@p 3
	EOT
	run -0 dry --csv p '{1}' <<<$'cat|dog\nred|blue'
	output_is <<<$'p \'cat|dog\'\np \'red|blue\''
	run -0 dry --csv --header p '{4}' :::: <(printf 'a,b,\n1,2,') ::: x
	output_is <<<'p x'
}

@test "an ambiguous table is refused with its cause" {
	local table message
	while IFS=@ read -r table message; do
		run -64 --separate-stderr dry --csv --header p '{x}' < <(printf %b "$table")
		[[ -z $output && $stderr == *"$message"* ]] || fail "$table: $stderr"
	done <<-'EOT'
		1,Ann\nid,x\n2,Bob\n@line 2 looks like the header
		ann\nx\nzoe\n@line 2 looks like the header
		x\nid;x\n1;2\n@both line 1 and line 2 could be the header
		id,x,comment\n1,2,\n2,2,5,\n@line 3 has 4 columns
		id,x\n1,2,3\n@line 2 has 3 columns
		id\tx\tremark\n1\ta\t5\t\n2\tb\t6\t\n@line 2 has 4 columns, but the header has 3; if each row begins with a label
		X, first run\n\nid,x\n1,5\n@both line 1 and line 3 could be the header
		x, first run\nid,x\n1,5\n@both line 1 and line 2 could be the header
		x, first run\n\nx,id\n5,1\n@both line 1 and line 3 could be the header
		Report\nX, first run\nAnn, May\nx,id\n5,1\n@both line 2 and line 4 could be the header
		One,\nid,x\n1,2\nTwo,\nid,x\n3,4\n@line 4 is above a repetition of the header
		| id | x |\n|---|:-:|\n| 1 | 2 |\n@line 2 has only dashes
		x\ntmp/a\rthesis\n@line 2 has a carriage return before its end
	EOT
	run -64 dry --csv p <<<$'type\ntext/html;q=1\ntext/plain;q=2'
	[[ $output == *"line 1 has no ';', but most rows do"*--colsep* ]]
}

@test "the case of names is ignored only if none matches exactly" {
	run -0 dry --csv --header -c "echo {año} '{file/}'" <<<$'AÑO,FILE\n1,in/a'
	[ "$(sh <<<"$output")" = '1 a' ]
	local script
	for script in "jq '{name}' {File}" 'echo {File} $(basename {name})' 'ssh me@{name} {File}' \
		"jq '{name}' {1}" 'echo {file} {FILE}'; do
		run -64 dry --csv --header -c "$script" <<<$'File,Name\nu.json,Ann'
		[[ $output == *'differs only in case from the column'* ]]
	done
	run -0 dry --csv --header -c "jq '{ name }' {File} \${name}" <<<$'File,Name\nu.json,Ann'
	run -0 dry --csv --header p '{a}' '{A}' <<<$'a,A\n1,2'
	output_is <<<'p 1 2'
	run -64 dry --csv --header p '{id}' <<<$'ID,Id\n1,2'
	[[ $output == *'several columns are named'* ]]
}

@test "a file of hosts may have empty cells, and its errors name the line" {
	printf '#!/bin/sh\necho "$1" >>asked; echo "Permission denied (publickey)." >&2; exit 255\n' >login
	chmod +x login
	local list
	for list in 'a,,\n,,\n,b, ,\n' 'a;;\r\n;;\r\nb; ; # spare\r\n' 'a\rb'; do
		: >asked
		run ! ringfs queues --sshloginfile <(printf %b "$list") --ssh ./login
		[ "$(sort -u asked | xargs)" = 'a b' ]
	done
	run ! ringfs queues --sshloginfile <(echo 'ssh://me@[::1]:22') --ssh ./login
	grep -F '[::1]' asked
	for list in 'node[01-02,05]' 'node[01:05]' '[gpu]' '[gpu:children]' ';b' 'b slots=2'; do
		run -64 ringfs queues --sshloginfile <(printf 'a\n%s\n' "$list") --ssh ./login
		[[ $output == *', line 2: '* ]]
	done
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
