#!/bin/bash
# SPDX-License-Identifier: MIT
# Checks of form: C code is formatted according to .clang-format, shellcheck
# accepts the shell code, groff formats the manual pages without warnings, texts
# have no trailing blanks, the README keeps to its word limit, and the top of the tree
# has only known names.
set -u
cd "$(dirname "$0")/.." || exit
shopt -s nullglob
bad=0

c=(fs/*.c fs/*/*.[ch] fs/*/*/*.[ch] fs/*/*/*/*.[ch] ring/*.[ch] ring/*/*.[ch]
	ring/*/*/*.[ch] gossip/*.[ch] gossip/*/*.[ch]
	tests/*/*.[ch] tests/*/*/*.[ch])
# Versions of clang-format contradict each other, so one decides: that of Debian 12.
format=$(command -v clang-format-14 || command -v clang-format)
if [[ $("$format" --version) == *" version 14."* ]]; then
	"$format" --dry-run -Werror "${c[@]}" || bad=1
else
	echo "lint: the format of the C code is not checked: that needs clang-format 14"
fi

shell=(.ci/run fs/packaging/{deps,dist,dsc,deb,rpm,raft,licenses,payload} fs/packaging/debian/ringfs.p*
	tests/*.bash tests/*.sh tests/*/*.bash tests/*/*/*.bash tests/*/*.sh tests/*/*/*.sh
	man/*.sh man/*/*.sh fs/cli/*.bash-completion fs/cli/batch/*/*.sh)
bats=(tests/*/*.bats tests/*/*/*.bats tests/*/*/*/*.bats)
shellcheck -x -S warning "${shell[@]}" || bad=1
# SC2030, SC2031: each bats test is a subshell. SC2034, SC2154: names that the
# helper and bats use or set.
shellcheck -S warning -e SC2030,SC2031,SC2034,SC2154 "${bats[@]}" || bad=1
awk -f tests/lib/assertions.awk "${bats[@]}" ||
	{ echo "lint: these lines cannot fail a test"; bad=1; }
# Only the simulator can keep a test to a bound of time.
if grep -LE '^load \.\./swim|^SIM=' "${bats[@]}" | xargs grep -HnE \
	'^@test.* within ([0-9.]+|an?|one|two|three|five|ten) (ms|s|(milli)?seconds?)\b'; then
	echo "lint: these names claim a time that is not virtual"
	bad=1
fi

for page in man/*.[1-8].md; do
	said=$({ man/to-roff.sh "$page" 0 | groff -man -ww -Tutf8 -z; } 2>&1)
	[ -z "$said" ] || { printf '%s\n' "$page: $said"; bad=1; }
done

(($(wc -w <README.md) <= 1400)) ||
	{ echo "lint: README.md has more than 1400 words"; bad=1; }

# A manual test easily leaves files at the top. Those that git does not track are harmless.
top=(.ci .clang-format .clang-tidy .editorconfig .gitignore CHANGES.md LICENSE Makefile README.md
	fs gossip man ring tests)
if [ -e .git ]; then
	unknown=$(git ls-files -- "${top[@]/#/:!}") || bad=1
	[ -z "$unknown" ] ||
		{ printf '%s\n' "$unknown" "lint: these files have unknown names at the top of the tree"; bad=1; }
fi

for f in "${c[@]}"; do
	head -n 1 "$f" | grep -q '^/\* SPDX-License-Identifier: MIT \*/$' ||
		{ echo "lint: $f: no licence line"; bad=1; }
done
if grep -nE '[[:blank:]]$' "${c[@]}" "${shell[@]}" "${bats[@]}" man/*.md \
	Makefile fs/packaging/install.mk tests/runner/tests.mk README.md CHANGES.md; then
	echo "lint: blanks at the end of these lines"
	bad=1
fi
# Each of these rules is a lesson from the failures of other systems. A test
# must quote it. SV-R2, R3 and R9 are left out: they are about rings and
# forwarding. So are the promises of upring that fs/README.md names under "Where
# requests come from": UP-6 to 10, 18 to 22, 25 and 39.
ids=(F{1..9} T1 D{1..11} I{1..13} S{1..9} K{1..5} UP-{1..5} UP-{11..17} UP-{23,24}
	UP-{26..38} SV-R{1,4,5,6,7,8} SB-{1..21})
quoted=$(grep -hE '@test|ok\("' "${bats[@]}" tests/unit/*/*_test.c |
	grep -oE '\b(SV-R|SB-|UP-|[FTDISK])[0-9]+\b' | sort -u)
for id in "${ids[@]}"; do
	grep -qx -- "$id" <<<"$quoted" ||
		{ echo "lint: no test quotes $id"; bad=1; }
done
# A test must also quote each numbered rule of ring/README.md.
for id in $(sed -n 's/^\([0-9]*\)\. .*/\1/p' ring/README.md); do
	grep -rqE "holes ([0-9]+, )*$id\b" tests ||
		{ echo "lint: no test quotes holes $id"; bad=1; }
done
exit $bad
