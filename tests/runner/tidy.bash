#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: make tidy [FILES='FILE...'] [TIDY_STEPS=N]
# Runs clang-tidy on the named files, by default on each C file and header that
# did not exist in release 1.0.0. TIDY_FLAGS are the compiler's options.
# Each version adds checks to the groups in .clang-tidy, so only version 22 is used.
# The static analyzer takes most of the time, so it runs only with TIDY_STEPS, and gives
# up on a function after that many steps. Its own default is 225000.
set -u -o pipefail
cd "$(dirname "$0")/../.." || exit
base=${TIDY_BASE:-06d1d9d}

# Print what was added and renamed since the base, oldest first. Renames are
# followed commit by commit, because a file that was moved and then rewritten no
# longer resembles its origin. The last step is the working tree, in an index of
# its own, so that a file that was moved without git is recognized, too.
changes() {
	local index rc
	git log --reverse --format= --name-status -M -l0 "$base..HEAD" || return
	index=$(mktemp -u) || return
	GIT_INDEX_FILE=$index git read-tree HEAD &&
		GIT_INDEX_FILE=$index git add -A -N . &&
		GIT_INDEX_FILE=$index git diff --name-status -M -l0 HEAD
	rc=$?
	rm -f "$index"
	return $rc
}

new_files() {
	changes | awk -F '\t' '
		$1 == "A" { new[$2] }
		$1 ~ /^R/ && $2 in new { new[$3] }
		$1 ~ /^[RD]/ { delete new[$2] }
		END { for (f in new) if (f ~ /\.[ch]$/) print f }' | sort
}

# The analyzer follows calls into headers, and reports what it finds there. Older
# headers are not ours to change and new ones have their own turn, so a file passes
# if all findings are the analyzer's and lie in other files.
check() { # FILE
	local said errors checks=()
	[ -n "${TIDY_STEPS-}" ] || checks=('--checks=-clang-analyzer-*')
	# shellcheck disable=SC2086 # a list of words
	said=$(clang-tidy-22 --quiet "${checks[@]}" "$1" -- -x c $TIDY_FLAGS \
		-Xclang -analyzer-config -Xclang "max-nodes=${TIDY_STEPS:-0}" \
		-DVERSION='"0"' -w -fno-caret-diagnostics 2>&1) && return
	(($? == 1)) && errors=$(grep 'error: ' <<<"$said") &&
		! grep -qv '\[clang-analyzer-' <<<"$errors" &&
		! grep -qF "${1##*/}:" <<<"$errors" && return
	printf '%s\n' "$said"
	return 1
}
export -f check

if (($#)); then
	files=$(printf '%s\n' "$@")
elif [ ! -e .git ]; then
	echo "tidy: no file checked: only the history tells which ones are new; name them with FILES="
	exit 0
else
	git cat-file -e "$base^{commit}" 2>/dev/null || {
		echo "tidy: only uncommitted files are checked: this clone lacks commit $base (git fetch --unshallow)"
		base=HEAD
	}
	files=$(new_files) || exit
fi
xargs -r -P "$(nproc)" -I {} bash -c 'check "$1"' - {} <<<"$files"
