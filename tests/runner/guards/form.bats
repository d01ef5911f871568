#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The checks of form fail when their faults are planted: layers, lint, clang-tidy.

load ../../helper
load guards

# ---- Layers ----

layers_tree() {
	small_tree fs ring gossip tests/layers.bash
	mkdir build
	cp -rs "${RINGFS_BIN%/*}"/{fs,ring,gossip} build
	run -0 tests/layers.bash
}

@test "the layer check rejects a forbidden include, a library in the wrong folder, and an unknown folder" {
	layers_tree
	echo '#include "fs/vfs/tree.h"' >ring/lease/planted.h
	run -1 tests/layers.bash
	says 'ring/lease may not include'
	echo '#include <sqlite3.h>' >ring/lease/planted.h
	run -1 tests/layers.bash
	says 'sqlite3 is not for'
	rm ring/lease/planted.h
	mkdir ring/planted
	: >ring/planted/planted.h
	run -1 tests/layers.bash
	says 'these folders have no line here'
}

@test "the layer check rejects files that call each other, and files that were not built" {
	layers_tree
	echo 'void egg(void); void hen(void) { egg(); }' >ring/hen.c
	echo 'void hen(void); void egg(void) { hen(); }' >ring/egg.c
	run -1 tests/layers.bash
	says 'not built'
	for f in hen egg; do cc -c -o build/ring/$f.o ring/$f.c; done
	run -1 tests/layers.bash
	says 'in a circle'
	says ring/hen.o
}

@test "the layer check rejects a call into a higher layer, and a rule that would allow one" {
	layers_tree
	echo 'void send_run(void *); void hen(void) { send_run(0); }' >ring/leader/hen.c
	cc -c -o build/ring/leader/hen.o ring/leader/hen.c
	run -1 tests/layers.bash
	says 'ring/leader/hen.o calls send_run of ring/node/send.o'
	rm ring/leader/hen.c
	sed -i 's|^room ring/lease |&ring/node |' tests/layers.bash
	run -1 tests/layers.bash
	says 'ring/lease may not use what is not below it'
}

@test "the layer check rejects a private field of libraft outside the file that may use it" {
	layers_tree
	echo '#define STORED g->raft.last_stored' >ring/log/planted.h
	run -1 tests/layers.bash
	says 'may look into struct raft'
}

@test "the layer check rejects a comparison with an old feature level outside the state machine" {
	local line
	layers_tree
	for line in 'level < RING_LEVEL_1_3' 'machine_level(r->keys) >= 7' 'status.level < 12' \
		'#define PLANTED_LEVEL 9' 'level < RING_LEVEL_MIN'; do
		echo "$line" >ring/node/planted.h
		run -1 tests/layers.bash
		says ring/node/planted.h
		mv ring/node/planted.h ring/machine
	done
	echo 'machine_level(r->keys) >= 13' >ring/node/planted.h
	run -0 tests/layers.bash
}

# ---- Lint ----

# One file of each kind. The tests that quote rules are reduced to their names.
lint_tree() {
	local f
	small_tree .clang-format .ci fs/packaging tests/{lint.bash,lib/assertions.awk,runner/tests.mk} \
		man/{to-roff.sh,ringfs-migration.7.md} gossip/base/hash.c \
		{fs,ring}/README.md Makefile README.md CHANGES.md
	for f in $(grep -rl '^#!' .ci fs/packaging); do echo '#!/bin/sh' >"$f"; done
	mkdir tests/fs
	{
		echo '#!/usr/bin/env bats'
		grep -rhE '^@test|ok\("|holes [0-9]' "$ROOT/tests" --exclude-dir=guards \
			--include='*.bats' --include='*.[ch]' | sed 's/^/# : /; s/\s*$//'
	} >tests/fs/names.bats
	run -0 tests/lint.bash
}

refused() { # FILE TEXT COMPLAINT: lint fails if TEXT is added to FILE
	cp "$1" "$BATS_TEST_TMPDIR/before"
	printf '%b\n' "$2" >>"$1"
	run -1 tests/lint.bash
	says "$3"
	cp "$BATS_TEST_TMPDIR/before" "$1"
}

@test "lint finds faults in C, in shell scripts and in documents" {
	lint_tree
	refused gossip/base/hash.c 'int  x ;' clang-format
	refused .ci/run 'cd /nowhere' SC2164
	refused README.md 'a blank ' 'blanks at the end'
	refused ring/README.md '999. A rule.' 'no test quotes holes 999'
	refused man/ringfs-migration.7.md "\n$(printf 'x%.0s' {1..200})" ringfs-migration.7.md
	refused README.md "$(yes word | head -n 1400)" '1400 words'
	sed -i 1d gossip/base/hash.c
	run -1 tests/lint.bash
	says 'no licence line'
}

@test "lint refuses an unknown name at the top of the tree, once git tracks it" {
	need git
	lint_tree
	git init -q
	commit
	mkdir rings
	touch job rings/a fs/job
	run -0 tests/lint.bash
	git add -A
	run -1 tests/lint.bash
	output_is <<-EOF
		job
		rings/a
		lint: these files have unknown names at the top of the tree
	EOF
}

@test "lint finds faults in tests" {
	lint_tree
	refused tests/fs/names.bats '@test "a" {\n\t[ -e a ] && [ -e b ]\n\ttrue\n}' \
		'cannot fail'
	refused tests/fs/names.bats '@test "a" {\n\techo $a[1]\n}' SC1087
	refused tests/fs/names.bats '@test "it ends with''in 5 ms" {\n\ttrue\n}' \
		'claim a time'
	sed -i 's/\bUP-24\b//' tests/fs/names.bats fs/README.md
	run -1 tests/lint.bash
	says 'no test quotes UP-24'
}

can_fail() { # STATEMENT: in the middle of a test
	printf '@test "a" {\n\t%b\n\ttrue\n}\n' "$1" |
		awk -f "$ROOT/tests/lib/assertions.awk"
}

@test "lint tells statements that cannot fail a test from those that can" {
	for s in '! a' 'a && b' 'a &&\n\tb' 'a || b && c' 'a; ! b' '! a | b' \
		'for i in 1; do a && b; done' 'a "$(b "c")" && d # e'; do
		run -1 can_fail "$s"
	done
	for s in 'run ! a' '! a || fail' 'a && b ||\n\tfail' '[[ a && b ]]' \
		'((a && b))' '(cd a && b)' 'a # b && c' 'sh -c "a &&\n\tb"' \
		'if a && b; then c; fi' 'a && break' 'a <<-EOF\n\t! b\n\tEOF'; do
		run -0 can_fail "$s"
	done
}

# ---- clang-tidy ----

faulty() { # NAME: prints a file that clang-tidy objects to
	echo '#include <stdlib.h>'
	echo "int $1(const char *s) { return atoi(s); }"
	seq -f "int $1_%g;" 30
}

# A history that begins with a faulty file.
tidy_tree() {
	need git clang-tidy-22
	export GIT_CONFIG_GLOBAL=/dev/null TIDY_FLAGS=-std=c23
	small_tree .clang-tidy tests/runner/tidy.bash
	git init -q
	faulty old >old.c
	commit base
	TIDY_BASE=$(git rev-parse HEAD)
	export TIDY_BASE
}

@test "clang-tidy checks new files, committed or not, wherever they move" {
	tidy_tree
	run -0 tests/runner/tidy.bash
	faulty new >tests/new.c
	run ! tests/runner/tidy.bash
	says 'new.c:2:'
	commit add
	mv tests/new.c moved.h
	commit move
	run ! tests/runner/tidy.bash
	says 'moved.h:2:'
	rm moved.h
	run -0 tests/runner/tidy.bash
}

@test "clang-tidy leaves old files out, even if they are moved and rewritten" {
	tidy_tree
	mv old.c tests/moved.c
	run -0 tests/runner/tidy.bash
	commit move
	faulty other >tests/moved.c
	commit rewrite
	run -0 tests/runner/tidy.bash
	run ! tests/runner/tidy.bash tests/moved.c
}

@test "clang-tidy's analyzer runs only with TIDY_STEPS" {
	tidy_tree
	echo 'int f(void) { int *p = 0; return *p; }' >new.c
	run -0 tests/runner/tidy.bash
	TIDY_STEPS=1000 run ! tests/runner/tidy.bash
	says NullDereference
}

@test "without the history, clang-tidy says what it has not checked" {
	tidy_tree
	TIDY_BASE=0123456
	run -0 tests/runner/tidy.bash
	says 'only uncommitted files'
	faulty new >new.c
	run ! tests/runner/tidy.bash
	rm -rf .git
	run -0 tests/runner/tidy.bash
	says 'no file checked'
}
