#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs map beside the installed GNU parallel and xargs: the same line runs the
# same commands, prints the same, and fails or succeeds alike.

load ../helper
load ../lib/batch

# Run LINE in a new directory, and print all that can be compared.
outcome() { # DIR INPUT LINE
	local status=0
	mkdir "$1"
	cd "$1" || return
	: >ran
	printf 'a\nb c\n' >one
	printf '1\n2\n' >two
	printf 'x,y\n"u, v","w ""z"""\n' >table
	# shellcheck disable=SC2059 # the input is a format
	printf -- "$2" >input
	[ -n "$2" ] || ln -sf /dev/null input
	(eval "$3") <input 2>stderr || status=1
	printf 'status %s, after:\n' $status
	sort ran
}

# Each row on standard input has the input as a format of printf, the arguments of
# TOOL, and those of map if they differ.
compare() { # TOOL
	local input theirs ours attempts n=0
	need parallel
	batch_node
	mkdir bin
	cat >bin/show <<-'EOT'
		#!/bin/sh
		words=$(printf '[%s]' "$@")
		echo "$words" | tee -a ran
		[ "${1-}" != bad ]
	EOT
	chmod +x bin/show
	export PATH=$PWD/bin:$PATH HOME=$PWD PARALLEL_SHELL=/bin/sh
	while IFS=@ read -r input theirs ours; do
		n=$((n + 1))
		(outcome want$n "$input" "$1 $theirs") >want
		attempts='--attempts 1'
		[[ $theirs != --retries* ]] || attempts=
		(outcome got$n "$input" "ringfs map -k $attempts ${ours:-$theirs}") >got
		grep -qv '^status 1' want || fail "$theirs: $(<want$n/stderr)"
		diff -u want got || fail "$theirs: $(<got$n/stderr)"
	done
	((n > 0))
}

@test "placeholders expand as in GNU parallel" {
	compare 'parallel -k' <<-'EOT'
		a\nb\n@show
		a\nb@show first
		a b\n c\n@show {} last
		a\n@show {} {} x{}y{}
		a.d/b.tar.gz\nc\n/d.e\n.rc\na.d/b\n@show {.}
		a.d/b.tar.gz\nc\n/d.e\ndir/\n@show {/}
		a/b/c\nc\n/d\n./e\n@show {//}
		dir/\ndir/sub/\n/\n@show {//}
		a//b\n//a\na/b//\n@show {//}
		a.d/b.tar.gz\nc\nx/.rc\n@show {/.}
		a/b.c\n@show {//}/new-{/.}.out
		{}\n{.}\n@show {} {.}
		$(touch x)\n`id`\n*\n;\n@show {}
		it's\n"so"\n\\\\n\n@show
		-n\n--\n@show
		\303\244\n\377\n@show {}
		a\n@-I % show %-% {x}
		a\n@-I % show plain
		a\n@-I ITEM show pre-ITEM
		a\n@show {x} { }
	EOT
}

@test "items and columns are those of GNU parallel" {
	compare 'parallel -k' <<-'EOT'
		@show ::: a b
		@show ::: 'a b' '$x' '*'
		@show {1} ::: a b
		@show ::: a b ::: 1 2
		@show {2} {1} ::: a b ::: 1 2 3
		@show {1}-{2}-{3} ::: a b ::: 1 2 ::: x y
		@show {1} {2} ::: "it's" 'a  b' ::: '' '\'
		@show {1.} {2/} {2//} {2/.} ::: a.b ::: c/d.e
		@show {2} ::: a ::: 1 2
		@show :::: one
		@show :::: one two
		@show {2} {1} :::: one :::: two
		@show {1} {2} ::: x y :::: two
		@-a one show
		a\0b\nc\0@-0 show
		a,b\nc,d\n@--colsep , show {2} {1}
		a,b\nc,d,e\n@--colsep , show
		a\tb c\n@--colsep '\t' show {2}
		a|b\n@-C '\|' show {2}
		a::b::::c\n@--colsep :: show {4} {3} {1}
		@--colsep , show {3} {1} ::: a,b ::: c,d
		x,y\n"u, v","w ""z"""\n@--csv show {2} {1}
		@--csv show :::: table
		a;b\nc;d\n@--csv --colsep ';' show {2}
	EOT
}

@test "map's scripts and options behave as in GNU parallel" {
	compare 'parallel -k' <<-'EOT'
		a b\n@'show {} | tr a-z A-Z'@-c 'show {} | tr a-z A-Z'
		a\n@'show x; show'@-c 'show x; show'
		one\ntwo\n@'wc -l <{} && show {}'@-c 'wc -l <{} && show {}'
		a b\n@'show {} >{}.out; cat {}.out'@-c 'show {} >{}.out; cat {}.out'
		a b\n@'show "$(echo {})"'@-c 'show "$(echo {})"'
		2\n-3\n@'show $(( {} * 2 ))'@-c 'show $(( {} * 2 ))'
		@'for i in 1 2; do show {2} $i {1}; done' ::: a ::: b@-c 'for i in 1 2; do show {2} $i {1}; done' ::: a ::: b
		a\nb\n@--tag show
		a\nbad\nc\n@show
		a\nbad\nc\n@-j1 --halt soon,fail=1 show
		a\nbad\nc\n@-j1 --halt now,fail=1 show
		a\nbad\nc\n@--halt never show
		bad\n@--retries 2 'show >/dev/null'@--retries 2 -c 'show >/dev/null'
		a\n@--retries 0 'show {} >/dev/null; [ $(wc -l <ran) = 2 ]'@--retries 0 -c 'show {} >/dev/null; [ $(wc -l <ran) = 2 ]'
		a\nb\n@-n1 show
		a\n\nb\n@-r show
		a\nb\n@-j0 show
		a\nb\n@-j1 show {%} {}@--slots S=1 show {%} {}
		@--dry-run show {1} {2} ::: a 'b c' ::: 1
		@--dry-run 'gzip <{} | wc -c' ::: a/b.c@--dry-run -c 'gzip <{} | wc -c' ::: a/b.c
	EOT
}

@test "map's options behave as in xargs" {
	compare xargs <<-'EOT'
		a\nb\n@-n1 show
		a\nb\n@-r -n 1 -P1 show first
		a\n@-P0 -n1 show
		a b\0c\nd\0@-0 -n1 show
		a b\nc\n@-I {} show {} x{}
		a\n@-I % show % {}
		@-a two -n1 show
		\n@-r show
		a\nbad\nc\n@--max-args=1 --no-run-if-empty show
	EOT
}
