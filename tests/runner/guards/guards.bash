# SPDX-License-Identifier: MIT
# Helpers for tests of the checks themselves. Each of them shows that a check
# passes in a small copy of the tree, plants a fault there, and shows that the
# check then fails and names it. Load this file after helper.bash.
# shellcheck shell=bash disable=SC2154 # set by bats

# Copy these paths of the repository to a new tree, which becomes the working
# directory.
small_tree() { # PATH...
	mkdir "$BATS_TEST_TMPDIR/tree"
	(cd "$ROOT" && cp -r --parents "$@" "$BATS_TEST_TMPDIR/tree")
	cd "$BATS_TEST_TMPDIR/tree" || return
}

says() { # TEXT: $output contains it
	[[ $output == *"$1"* ]] || fail "'$1' is not in: $output"
}

# Run a bats of its own, which must not see what ours has exported.
without_bats() { # COMMAND...
	env -i PATH="${PATH/"$BATS_LIBEXEC":/}" TMPDIR="$BATS_TEST_TMPDIR" \
		RINGFS_BIN="$RINGFS_BIN" RINGFS_CHECK="${RINGFS_CHECK-}" \
		PATIENCE="$PATIENCE" BATS_TEST_TIMEOUT="${BATS_TEST_TIMEOUT:-60}" \
		"$@" 3>&-
}

# Commit all files of the small tree.
commit() { # [SUBJECT]
	git add -A
	git -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m "${1-test}"
}

# A small tree with the real runners, in which make and the other programs that they call
# are stand-ins. Each adds its command line to $T/ran, and then runs the script $T/hook.
runner_tree() {
	local file
	need root fuse git
	T=$BATS_TEST_TMPDIR
	small_tree .gitignore .ci/run tests/{run,lib/can_mount,runner/release}.bash
	for file in ../bin/make build/ringfs fs/packaging/deps \
		tests/{lint,layers,chaos,fuzz,system/jobs,compat/run,runner/{parallel,select}}.bash; do
		install -D /dev/stdin "$file" <<-EOF
			#!/bin/bash
			line="\${0##*/} \$*"
			echo "\$line" >>$T/ran
			. $T/hook
			echo 'ok 1'
		EOF
	done
	mkdir tests/fs
	touch tests/fs/a.bats "$T"/{hook,ran}
	PATH=$T/bin:$PATH
	git init -q
	commit stand-ins
}

when_called() { # PATTERN COMMANDS: a stand-in runs them if its command line matches
	echo "if [[ \$line == ${1// /\\ } ]]; then $2; fi" >>"$T/hook"
}
