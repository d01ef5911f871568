#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The shell of `map -c`: bash syntax, syntax errors, and items in arithmetic.
# shellcheck disable=SC2016 # the scripts' own variables

load ../helper
load ../lib/batch

dry() { # ARG...
	RINGFS=/nowhere ringfs map --dry-run "$@"
}

@test "a script that dash would misread is refused, unless the text is quoted" {
	local script
	for script in 'echo {} &>log' 'echo &>>log' 'x=`echo {} &>log`' 'cat <(echo {})' \
		'if echo {}' $'cat <<E\n$1 it\'s\nE\necho &>log'; do
		run -64 dry --shell dash -c "$script" ::: a
		[[ $output == *'add --shell bash'* ]]
	done
	for script in 'echo "&>" {}' "bash -c '[[ {a,b} ]] &>log' {}" 'echo {} \&>log' \
		'echo {} &&>log' 'echo {} & >log' 'echo {} # &>' $'cat <<E\n$1 &>\nlet x\nE' \
		'echo ${x-a,b} {} $(((1)))' 'echo == ${1:-a/b} ${1%/*} ${#1} ${@} ${!}'; do
		run -0 --separate-stderr dry --shell dash -c "$script" ::: a
		[ -z "$stderr" ]
	done
	for script in 'if [[ -e {} ]]; then :; fi' 'source env; echo' 'echo {1..3}' "echo \$'a'" \
		'[ {} == a ]' 'echo ${1/a/b}' 'echo "${1:0:2}"' 'echo ${1^^}'; do
		run -0 dry --shell dash -c "$script" ::: a
		[[ $output == *'is bash syntax'* ]]
	done
	for script in 'if echo {}' '[[ {} a ]]' 'echo {1..{}}' '(echo)'; do
		run -64 dry --shell bash -c "$script" ::: 3
	done
	dry --shell bash -c $'shopt -s extglob\necho !({})' ::: a
	run -64 dry --shell python3 -c echo ::: a
	run -64 dry --shell bash echo ::: a
	run -127 dry --shell /nowhere/bash -c echo ::: a
}

@test "&> in an explicit sh -c, and a column name without --header, get a warning" {
	run -0 dry dash -c 'ls "$0" &>log' ::: a
	[[ $output == *'warning: dash does not support &>'* ]]
	run -0 dry --csv -c 'echo >{id}.out' <<<a,b
	[[ $output == *'warning: {id} stays plain text'*--header* ]]
	{
		dry bash -c 'ls "$0" &>log' ::: a
		dry dash -c 'echo "&>"' ::: a
		dry --csv -c "jq '{id}' {1}" <<<a,b
	} 2>warnings
	[ ! -s warnings ]
}

@test "--shell bash reports failures, and sets \$0" {
	batch_node
	run -1 ringfs map --shell bash --attempts 1 -c 'ls {} &>out' ::: missing
	grep -q missing out
	run -0 ringfs map -c 'echo $0' ::: a
	output_is <<<'sh a'
	run -0 ringfs map --shell bash -c 'echo $0' ::: a
	output_is <<<'bash a'
}

@test "items stay text in bash, and in the output of --dry-run" {
	local script item items=('a[$(touch run)]'\''"' '\n *' 1..3 -f 'esac' a-z)
	batch_node
	script=$(
		cat <<-'EOT'
			a=({} x); read -r b <<<{}; declare c={}
			printf '%s\n' $'\'{}\'' {{}} "${a[0]}" "$b" "${c:0}" "$(cat <(echo {}))"
			[[ {} == "$1" && {} != x ]] || echo differs
			[[ 1223 =~ {} ]] && echo regex
			case m in {}) echo same ;; esac
			case m in x | a[{}]) echo range ;; esac
		EOT
	)
	for item in "${items[@]}"; do
		printf '%s\n' "'$item'" "{$item}" "$item" "$item" "$item" "$item"
	done >want
	ringfs map -k --shell bash -c "$script" ::: "${items[@]}" | diff want -
	dry --shell bash -c "$script" ::: "${items[@]}" | bash | diff want -
	[ ! -e run ]
}

@test "an item that bash would evaluate is refused" {
	local script
	while read -r script; do
		run -64 --separate-stderr dry --shell bash -c "$script" ::: 1 'a[$(touch run)]'
		[[ $stderr == 'ringfs: map: input, item 2: '* ]] || fail "$script: $stderr"
	done <<-'EOT'
		echo $(( $(echo {}) + 1))
		echo $(( `basename {}` + 1))
		echo $[{}]
		(( {} ))
		for ((i = 0; i < {}; i++)); do :; done
		let x={}
		[[ {} -gt 1 ]]
		if [[ -e x || ( 1 -lt "{}" ) ]]; then :; fi
		[[ -v {} ]]
		echo "${a[{}]}"
		echo ${x:${y}:{}}
		echo ${a[@]:{}}
		a[{}]=1
		a=([{}]=1)
		n={}; echo $((n))
		echo $(($1))
		declare -i n; n={}
		RANDOM={}; echo $RANDOM
		n={}; export "OPTIND+=$n"
		read -r SECONDS <<<{}
		printf -v {} x
		read {}
		echo ${!1} {}
		echo >&{}.log
	EOT
	dry --shell bash -c 'declare -A m; echo ${m[{}]} $((n + 1)) >&$fd' ::: "it's [1]"
	dry --shell bash -c 'RANDOM_SEED={} sim $RANDOM' ::: 'a[$(touch run)]'
}

@test "numbers in arithmetic are decimal, and file names there need not be numbers" {
	local shell script='echo {1} $(({1}+1)) $(( $(echo {1}) + 1)) $((1{1})) $(($(wc -l <{2}) + $(echo {2} | wc -c)))'
	batch_node
	seq 3 >'a b'
	for shell in sh bash; do
		run -0 ringfs map -k --shell $shell -c "$script" ::: 010 08 ::: 'a b'
		output_is <<<$'010 11 11 1010 7\n08 9 9 108 7'
		dry --shell $shell -c "$script" ::: 010 08 ::: 'a b' | $shell | output_is
	done
	run -64 --separate-stderr dry -c 'echo $(( $(echo {}) ))' ::: x=1 -007 99999999999999999999
	output_is <<<'echo $(( $(echo -7) ))'
}

@test "a function in a child shell gets its placeholders, or fails without the environment" {
	batch_node
	local define='f() { echo out/{1} "{1}" $(({2} + 1)); }'
	local line=(-r --shell bash -c "$define; export -f f; bash -c f" ::: 'a  *' ::: 4)
	run -0 ringfs map "${line[@]}"
	output_is <<<'out/a  * a  * 5'
	run -0 bash -c "$(dry "${line[@]}")"
	output_is <<<'out/a  * a  * 5'
	run -1 --separate-stderr ringfs map -r --attempts 1 --shell bash \
		-c "$define"'; env -i bash -c "$(declare -f f); f"' ::: a ::: 4
	[[ -z $output && $stderr == *ringfs_placeholder* ]]
}

@test "a script that clears its environment keeps its placeholders" {
	batch_node
	local shell
	for shell in sh bash; do
		run -0 ringfs map -r --attempts 1 --shell $shell -c 'set -u
			unset $(env | sed -n "s/^\(ringfs_[a-z0-9_]*\)=.*/\1/p")
			env | grep ^ringfs_; printf "[%s]" {1} "{1}" $(({2} + 1)); echo' ::: 'a  *' ::: 4
		output_is <<<'[a  *][a  *][5]'
	done
}

@test "a function that a nested map calls has the item of its own script" {
	batch_node
	export RINGFS_BIN
	run -0 ringfs map -r --attempts 1 --shell bash -c 'f() { echo {}/$1/$ringfs_1; }; export -f f
		"$RINGFS_BIN" map -r --attempts 1 --shell bash -I @ -c "f @; bash -c \"f child\"" ::: inner' ::: outer
	output_is <<-'EOF'
		outer/inner/inner
		outer/child/inner
	EOF
}

@test "nested maps with the same command each run their items" {
	batch_node
	export RINGFS_BIN
	local inner='export -f f; "$RINGFS_BIN" map --shell bash -I @ -c "f @" ::: 1'
	run -0 ringfs map -k -j2 --shell bash -c 'f() { echo {}$1; }; '"$inner" ::: A B
	output_is <<<$'A1\nB1'
	run -0 ringfs map -j1 --shell bash -c ': {}; f() { echo $1 >>ran; }; '"$inner" ::: A B
	ran 2
}

@test "a script can have 1,300 placeholders" {
	batch_node
	run -0 ringfs map -r --attempts 1 -c "echo $(yes {} | head -n 1300 | xargs) | wc -w" ::: 'a b'
	[ "$output" = 2600 ]
}

@test "a script can pass ringfs_1 and ringfs_placeholder on to a function itself" {
	batch_node
	run -0 ringfs map -r --attempts 1 --shell bash -c 'f() { echo out/{}; }; bash -c "echo \"\$ringfs_1\""
		env -i ringfs_1="$ringfs_1" ringfs_placeholder= bash -c "$(declare -f f); f"' ::: 'a  *'
	output_is <<-'EOF'
		a  *
		out/a  *
	EOF
}
