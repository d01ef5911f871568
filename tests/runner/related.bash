#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/related.bash FILE...
# Prints the test files that are most likely to cover these C files or headers, as lines of
# "FILE<tab>TEST": for each FILE, up to three unit tests and three bats files. It prints
# FILE alone if it finds none.
#
# A change is committed with its test, so the history records which tests belong to a
# module, which is a C file and its header. Each commit gives its tests one point, divided
# by the numbers of its modules and of its tests. A unit test that includes the module's
# header gets a point too, and the tests that are named after the module share one. If no
# test of a kind has points, the commits of the module's folder decide, or of its parent.
set -u -o pipefail
export LC_ALL=C

# These have targets of their own.
OWN_TARGET='^tests/(system|runner|compat|.*/slow)/'

tests=$(git ls-files --cached --others --exclude-standard -- \
	':(glob)tests/**/*.bats' ':(glob)tests/unit/*/*_test.c') || exit
{
	printf 'wanted\t%s\n' "$@"
	for test in $tests; do
		[[ ! -e $test || $test =~ $OWN_TARGET ]] || printf 'test\t%s\n' "$test"
	done
	git grep --untracked '^#include "' -- 'tests/unit/*_test.c' |
		sed 's/^\(.*\):#include "\(.*\)".*/include\t\1\t\2/' || true
	git log --no-merges --find-renames --name-status --format=format:commit -- '*.[ch]' '*.bats'
} | awk -F '\t' '
	function module(path) { sub(/\.[ch]$/, "", path); return path }
	function folder(path) { sub(/[^\/]*\/?$/, "", path); return path }
	function today(path) { return path in renamed ? renamed[path] : path }

	function award(owner, test, n) {
		if (owner in is_wanted && test in is_test)
			points[owner, test] += n
	}

	function award_namesakes(m,    pattern, t, n) {
		pattern = "[/_]" substr(m, length(folder(m)) + 1) "[_.][^/]*$"
		for (t in is_test)
			n += t ~ pattern
		for (t in is_test)
			if (t ~ pattern)
				award(m, t, 1 / n)
	}

	function end_commit(    m, owner, t) {
		for (m in modules)
			for (owner = m; owner != ""; owner = folder(owner))
				for (t in tests)
					award(owner, t, 1 / n_modules / n_tests)
		delete modules
		delete tests
		n_modules = n_tests = 0
	}

	function add_to_commit(path) {
		if (path ~ /(\.bats|_test\.c)$/)
			n_tests += !tests[path]++
		else if (path !~ /^tests\//)
			n_modules += !modules[module(path)]++
	}

	function best_test(owner, kind, except,    t, best, most) {
		for (t in is_test)
			if ((owner, t) in points && t ~ kind && !(t in except) &&
			    (points[owner, t] > most || points[owner, t] == most && t < best)) {
				best = t
				most = points[owner, t]
			}
		return best
	}

	function print_tests(file, kind,    owner, t, n, printed) {
		split("", printed)
		for (owner = module(file); owner != "" && !n; owner = folder(owner))
			for (; n < 3 && (t = best_test(owner, kind, printed)) != ""; n++) {
				printed[t] = 1
				print file "\t" t
			}
		return n
	}

	$1 == "wanted" {
		files[++n_files] = $2
		for (path = module($2); path != ""; path = folder(path))
			is_wanted[path] = 1
	}
	$1 == "test" { is_test[$2] = 1 }
	$1 == "include" { award(module($3), $2, 1) }
	$1 == "commit" { end_commit() }
	$1 ~ /^[AM]$/ { add_to_commit(today($2)) }
	# The log begins with the newest commit. A mere move says nothing.
	$1 ~ /^R[0-9]+$/ {
		path = today($3)
		renamed[$2] = path
		if ($1 != "R100")
			add_to_commit(path)
	}

	END {
		end_commit()
		for (path in is_wanted)
			if (path !~ /\/$/)
				award_namesakes(path)
		for (i = 1; i <= n_files; i++)
			if (print_tests(files[i], "_test[.]c$") + print_tests(files[i], "[.]bats$") == 0)
				print files[i]
	}'
