#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The command line of ringfs map: scripts, lists in its arguments, columns and
# tables. tests/batch/parity.bats has what it shares with GNU parallel.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load ../lib/batch

dry() { # ARG...
	RINGFS=/nowhere ringfs map --dry-run "$@"
}

@test "an item expands to one word, and is never executed, wherever a script uses it" {
	local script items=('$(touch run)'\''"' '`touch run`' '; touch run #' $'a\n* \\ b' '${x=1}' -n)
	batch_node
	while read -r script; do
		run -0 --separate-stderr ringfs map -k -c "$script" ::: "${items[@]}"
		[ "$output" = "$(printf '[%s]' "${items[@]}")" ] || fail "$script: $output"
		dry -c "$script" ::: "${items[@]}" >commands
		[ "$(sh commands)" = "$output" ] || fail "$script: $(<commands)"
		[ "$(bash commands)" = "$output" ] || fail "$script: $(<commands)"
	done <<-'EOT'
		printf [%s] {}
		printf [%s]
		printf %s "[{}]"
		printf %s '[{}]'
		printf %s "["{}']'
		printf [%s] "$(printf %s {})"
		printf [%s] "$(printf %s "{}")"
		printf [%s] "$(printf %s '{}')"
		x=`printf %s {}`; printf [%s] "$x"
		x={}; printf [%s] "$x"
		printf [%s] "${unset-{}}"
		printf [%s] "$1"
		f() { printf [%s] {}; }; set -- other; f other
		: "it's" \' \"; printf [%s] {} # don't {}
		printf [%s] "$(case a in a) printf %s {} ;; esac)"
	EOT
	[ ! -e run ]
}

@test "a script is refused if it would execute an item, or cannot take one" {
	local script
	for script in '{}' 'true; "{}" x' 'echo $({})' 'true |' '' 'echo "{}' 'echo # {}' \
		$'cat <<E\n{}\nE'; do
		run -64 dry -c "$script" ::: a
		[[ $output == "ringfs: map: -c: "* ]]
	done
	run -64 dry -c echo word ::: a
	run -64 --separate-stderr dry -c 'echo $(( {} + 1 ))' ::: 1 'a[$(reboot)]' 3
	[ "$output" = $'echo $(( 1 + 1 ))\necho $(( 3 + 1 ))' ]
	[[ $stderr == *'item 2: {} is used in shell arithmetic'* ]]
}

@test "::: begins a list, whatever stdin is" {
	batch_node
	run -0 ringfs map -k echo ::: a b </dev/null
	output_is <<<$'a\nb'
	run -0 ringfs map -k echo ::: a b < <(:)
	output_is <<<$'a\nb'
	local word
	while read -r word; do ringfs map -k echo "$word" ::: a b; done <<<$'1\n2' >out
	[ "$(xargs <out)" = '1 a 1 b 2 a 2 b' ]
	run -64 dry -a <(echo c) echo ::: a
	[[ $output == *'-a and ::: cannot be combined'* ]]
}

@test "a placeholder of GNU parallel that means nothing here is refused, unless -I is given" {
	local word
	for word in '{#}' '{%}' '{1}' '{-1}' '{-2/.}' '{= s/a/b/ =}'; do
		run -64 dry echo "out.$word" <<<a
		[[ $output == *"$word is not a placeholder"*-I* ]]
		run -64 dry -c "echo {} >out.$word" <<<a
		run -0 dry -I @ echo "$word" <<<a
	done
	run -0 dry grep -E 'a{2}' <<<a
	[[ $output == *'warning: {2} is plain text'* ]]
	run -0 dry sh -c 'echo ${1} ${#}' sh <<<a
	output_is <<<"sh -c 'echo \${1} \${#}' sh a"
}

@test "a line that lacks a column is reported, and the other lines still run" {
	batch_node
	run -64 --separate-stderr ringfs map -k -Q q --colsep , echo '{2}' <<<$'a,b\nc\nd,e'
	output_is <<<$'b\ne'
	[[ $stderr == *'line 2: it has no column for {2}' ]]
	run -64 dry --csv echo '{3}' <<<$'a,"b\nb",c\n\nd,e'
	[[ $output == *'line 4: it has no column for {3}'* ]]
}

@test "lists that are empty, missing or have too many combinations are refused up front" {
	local digits=(::: {0..9})
	batch_node
	run -64 ringfs map echo ::: </dev/null
	run -64 ringfs map echo ::: a ::: </dev/null
	run -64 ringfs map echo ::: a :::: /dev/null </dev/null
	run -64 ringfs map echo ::: a :::+ b </dev/null
	run -71 ringfs map echo :::: missing </dev/null
	run -64 ringfs map echo "${digits[@]}" ::: {1..1001} ::: {1..1000} </dev/null
	[[ $output == *'more than 10000000 items'* ]]
	run -64 ringfs map --slots GPU= echo ::: a
	run -64 ringfs map --colsep '\s+' echo ::: a
	[ -z "$(ls "$M/queues")" ]
	run -0 dry echo :::: <(printf 'a\r\nb \r\n')
	[[ $output == *'line 2 begins or ends with a blank'*$'echo a\necho \'b \'' ]]
}

@test "--csv reads tables as spreadsheets save them" {
	local table
	for table in 'a,1\n"b ""c""\n",2' '\xef\xbb\xbf"a";1\r\n;\r\n\r\n"b ""c""\n";2\r\n' \
		'a\t1\n"b ""c""\n"\t2\n\t\n' 'sep=|\r\na|1\r\n"b ""c""\n"|2\r\n'; do
		# shellcheck disable=SC2059 # the table is a format
		run -0 dry --csv echo '{2}' '{1}' < <(printf "$table")
		output_is <<<$'echo 1 a\necho 2 \'b "c"\n\''
	done
	run -0 dry --csv echo < <(printf 'a\t1,5\nb\t2\n' | iconv -t UTF-16)
	output_is <<<$'echo a \'1,5\'\necho b 2'
	run -64 dry --csv echo <<<$'1,5;2\n3,5;4'
	[[ $output == *'say which with --colsep'* ]]
	run -0 dry --csv --colsep ';' echo '{2}' <<<$'1,5;2\n3,5;4'
	output_is <<<$'echo 2\necho 4'
	for table in $'a,1\nb,"2\nc,3' $'a;1\nb;"2\nc;3'; do
		run -64 dry --csv echo <<<"$table"
		[[ $output == 'ringfs: map: input: line 2: a quote is not closed'* ]]
	done
}

@test "an option of xargs or GNU parallel that map lacks gets advice" {
	run -64 ringfs map --resume-failed echo
	[[ $output == *'write --retry-failed'* ]]
	run -64 ringfs map -kd, echo
	[[ $output == *'ringfs map -0'* ]]
	run -64 ringfs map --group host echo
	[[ $output == *'ringfs submit --group'* ]]
	run -64 ringfs map -n 2 echo
	[[ $output == *'each command gets one item'* ]]
	run -64 ringfs map --unheard-of echo
	[[ $output == *'-c SCRIPT'* ]]
	run -0 dry -0 echo < <(printf 'a\0\0b\0')
	[[ $output == *'item 2 is empty'*$'echo a\necho b' ]]
}

@test "a sweep gives each command a GPU of its own, on each of three nodes" {
	local id
	three_nodes
	cat >train <<-'EOT'
		#!/bin/sh
		gpu=$HOST-$CUDA_VISIBLE_DEVICES
		mkdir "$gpu" || exit
		echo "$gpu" >>ran
		until [ "$(wc -l <ran)" -ge 6 ]; do sleep 0.05; done
		rmdir "$gpu"
		printf 'epoch 1\n%s\n' "$*"
	EOT
	chmod +x train
	for id in a b c; do
		HOST=$id start $id map -m $id/mnt -Q sweep --resume -k --slots CUDA_VISIBLE_DEVICES=0,1 \
			-c './train --lr {1} --seed {2} | tail -1' ::: 0.1 0.01 ::: 1 2 3
	done
	for id in a b c; do
		ends $id 0
		diff $id.out <(printf -- '--lr %s --seed %s\n' 0.1 1 0.1 2 0.1 3 0.01 1 0.01 2 0.01 3)
	done
	[ "$(sort ran | xargs)" = 'a-0 a-1 b-0 b-1 c-0 c-1' ]
}

@test "--retry-failed needs a batch, and reports the number of failed items outside that input" {
	local line=(map --attempts 1 -c 'exit $(({} * ${BAD-0}))')
	batch_node
	BAD=1 run -1 ringfs "${line[@]}" --joblog jobs.tsv ::: 0 1 2
	local resume
	resume=$(resume_option <<<"$output")
	run -64 ringfs "${line[@]}" --retry-failed --joblog jobs.tsv ::: 1
	[ "$(wc -l <jobs.tsv)" = 4 ]
	run -78 ringfs "${line[@]}" "$resume" --retry-failed < <(:)
	run -0 ringfs "${line[@]}" "$resume" --retry-failed ::: 1
	[[ $output == *'were not retried; their number is 1'* ]]
	line+=(-Q q)
	BAD=1 run -1 ringfs "${line[@]}" ::: 0 1 2
	run -64 ringfs "${line[@]}" --retry-failed < <(:)
	[[ $output == *'were not retried; their number is 2'* ]]
	run -0 ringfs "${line[@]}" --retry-failed ::: 1 2
	run -0 ringfs "${line[@]}" --retry-failed < <(:)
	[[ $output != *retried* ]]
}

@test "--joblog overwrites neither items nor results, and shows a script as --dry-run does" {
	local file
	batch_node
	echo a >items
	ln -s items link
	run -64 ringfs map --joblog items -a link echo
	run -64 ringfs map --joblog +link echo <items
	run -64 ringfs map --joblog items echo ::: b :::: items
	run -64 ringfs map --joblog items --csv echo <items
	[ "$(<items)" = a ]
	for file in - /dev/stdout out; do
		ringfs map --joblog $file -c 'echo {} | cat' <items >out
		[ "$(cut -f9 out)" = $'Command\na\necho a | cat' ]
	done
}

@test "a repeated -c or -a is refused" {
	run -64 dry -c 'echo 1' -c 'echo 2' ::: a
	[[ $output == *'--command is given twice'* ]]
	run -64 ringfs map -a <(echo a) -a <(echo b) echo
	[[ $output == *':::: A B'* ]]
}

@test "braces that are not placeholders stay text, and a regular expression is refused as a separator" {
	local word
	run -0 --separate-stderr dry echo '{-1..1}' '{=}' '{-}' ::: a
	[ -z "$stderr" ]
	for word in ' +' ', *' '[,;]' '\t+'; do
		run -64 dry --colsep "$word" echo ::: a
	done
	for word in + '**' '[' ' \+'; do
		run -0 dry --colsep "$word" echo ::: "a${word/\\/}b"
		output_is <<<'echo a b'
	done
}
