#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The table of releases, their packages, and the choice of a release's tests.

load ../../helper
load guards

@test "each version in the table gets its tag, once, and a wrong tag is reported" {
	need git
	small_tree tests/compat/releases.bash
	git init -q
	git config user.name test
	git config user.email test@example.org
	commit
	commit
	printf '%s\t%s\t1\n' 1.0.0 "$(git rev-parse @~)" other @ 1.10.0 "$(git rev-parse @)" \
		>tests/compat/releases.tsv
	. tests/compat/releases.bash
	[ "$(latest_release)" = 1.10.0 ]
	run -0 tag_releases
	run -0 tag_releases
	[ "$output" = '' ]
	[ "$(git tag | xargs), $(git describe @~)" = 'v1.0.0 v1.10.0, v1.0.0' ]
	git tag -f v1.0.0 @
	run -1 tag_releases
	says 'v1.0.0 is'
}

@test "the table has the version and the feature level of each commit" {
	need git
	. "$ROOT/tests/compat/releases.bash"
	for version in $(release_versions | tail -n +2); do
		git -C "$ROOT" show "$(release_commit "$version")":{Makefile,ring/settings/settings.h} \
			>"$BATS_TEST_TMPDIR/files"
		grep -qx "VERSION = $version" "$BATS_TEST_TMPDIR/files"
		grep -qE "^#define RING_LEVEL\s+$(release_level "$version")\b" "$BATS_TEST_TMPDIR/files"
	done
}

@test "CHANGES.md has the feature level of each release, and the manual that of this program" {
	local version level
	. "$ROOT/tests/compat/releases.bash"
	level=$(sed -n 's/^#define RING_LEVEL\s\+//p' "$ROOT/ring/settings/settings.h")
	diff <(awk -F ' *[|] *' '/^## / { release = substr($0, 4) }
		/^\| 1\./ { print $2, $4 }
		sub(/^[0-9-]+, feature level /, "") { print release, $0 + 0 }' "$ROOT/CHANGES.md" | tac) <(
		for version in $(release_versions); do echo "$version $(release_level "$version")"; done
		# The table gets a release only after its checks.
		version=$(sed -n 's/^VERSION = //p' "$ROOT/Makefile")
		[ "$version" = "$(latest_release)" ] || ! grep -qx "## $version" "$ROOT/CHANGES.md" ||
			echo "$version $level"
	)
	grep -F "This release has feature level $level," "$ROOT/man/ringfs-operating.7.md"
}

@test "after make deb, build/ has only the packages of this version" {
	small_tree fs/packaging/deb
	mkdir bin build
	ln -s /bin/true bin/dpkg-buildpackage
	ln -s /bin/true bin/lintian
	printf '#!/bin/sh\nmkdir build/deb/ringfs\ntouch build/deb/ringfs_1.10.0-1_amd64.deb\n' |
		install /dev/stdin bin/dpkg-source
	touch build/ringfs_{1.9.0-1_amd64,1.10.0-1_arm64}.deb
	PATH=$PWD/bin:$PATH fs/packaging/deb 1.10.0 amd64
	[ "$(echo build/ringfs_*.deb)" = "$(echo build/ringfs_1.10.0-1_{amd64,arm64}.deb)" ]
	[ -e build/former/ringfs_1.9.0-1_amd64.deb ]
}

# The file a.bats of an old tree, and the same tests in another place today.
two_trees() {
	cd "$BATS_TEST_TMPDIR" || return
	mkdir -p old/{man/examples,tests/fs}
	echo script >old/man/examples/worker.sh
	printf 'outer() {\n\tinner\n}\ninner() {\n\tfirst\n}\n' >old/tests/lib.bash
	printf '@%s "%s" {\n\t%s\n}\n' test plain true test one outer test two 'outer x' \
		test script 'sh worker.sh' | sed '1i load ../lib' >old/tests/fs/a.bats
	cp -r old new
	mv new/tests/{fs,moved}
	: >listed
}

chosen() {
	echo fs/a.bats | "$ROOT/tests/compat/distinct.py" old listed new | cut -f 2 | xargs
}

@test "an old test runs if it has changed or is gone, but not if it has only moved or been renamed" {
	two_trees
	sed -i 's/"one"/"renamed"/' new/tests/moved/a.bats
	[ "$(chosen)" = '' ]
	sed -i 's/true/false/' new/tests/moved/a.bats
	[ "$(chosen)" = plain ]
	rm new/tests/moved/a.bats
	[ "$(chosen)" = 'plain one two script' ]
}

@test "a changed helper selects one old test that can pass, and a changed script selects all tests that name it" {
	two_trees
	sed -i 's/first/second/' new/tests/lib.bash
	[ "$(chosen)" = one ]
	printf 'fs/a.bats\tone\tcorrected: a reason\n' >listed
	[ "$(chosen)" = two ]
	echo other >new/man/examples/worker.sh
	[ "$(chosen)" = 'script two' ]
}
