#!/bin/bash
# SPDX-License-Identifier: MIT
# Run the shell tests of the previous release against this program. See README.md.
#
#   tests/compat/suite.bash [OPTION]... [FILE...]
#
# A FILE is written as fs/keys.bats; by default all are run. Each option leaves out tests:
#
#   --changed     only those that differ from today's tests (distinct.py)
#   --listed      only those in suite-RELEASE.tsv
#   --match ERE   only those whose "FILE<tab>TITLE" matches
#
# JOBS tests run at a time, and then those with the tag `timed` one by one. The output is
# kept in build/compat/RELEASE/logs.
set -u -o pipefail
export LC_ALL=C
top=$(cd "$(dirname "$0")/../.." && pwd)
here=$top/tests/compat
. "$here/releases.bash"

die() {
	echo "suite.bash: $*" >&2
	exit 1
}

# The tests look for their tools beside the program: those of the release, but for
# those that are made of the program's own parts, and history_check, which must know
# after which errors this program's outcome is unknown.
copy_release() {
	local old
	old=$("$here/release.bash" "$release" --tools) &&
		rm -rf "$out" && mkdir -p "$out"/{logs,tests,tree} &&
		tar -c -C "$old" --exclude ./build . | tar -x -C "$out/tree" &&
		cp "$top/build/ringfs" "$out/" &&
		cp -r "$old"/build/tests/{tools,shim} "$top"/build/tests/{chaos,sim} "$out/tests/" &&
		cp "$top/build/tests/tools/history_check" "$out/tests/tools/" &&
		ln -s "$top/build/gossip" "$out/" # a test inspects these objects
}

apply_patches() {
	local file
	for file in "$here"/patches/*.patch; do
		[ ! -e "$file" ] ||
			patch -sf -p1 -F0 --no-backup-if-mismatch -d "$out/tree" <"$file" ||
			die "$file does not apply to $release"
	done
}

# The others test the release's own checks, or need its history, a browser or whole systems.
default_files() {
	find . -mindepth 2 -maxdepth 3 -name '*.bats' -printf '%P\n' | sort |
		grep -vE '^(compat/|runner/|system/|status/page)'
}

# ---- Filters for lines of the form "FILE<tab>TITLE" ----

only_changed() { cut -f 1 | uniq | "$here/distinct.py" "$out/tree" "$listed" "$top"; }
only_listed() { grep -xF -f <(cut -f 1,2 "$listed") || (($? == 1)); }
only_match() { grep -E -- "$pattern" || (($? == 1)); }
only_timed() { grep -xF -f "$out/timed" || (($? == 1)); }
only_untimed() { grep -vxF -f "$out/timed" || (($? == 1)); }

# ---- Running ----

run_tests() { # timed|untimed JOBS
	local tests
	tests=$("only_$1" <"$out/chosen")
	[ -z "$tests" ] ||
		"$top/tests/runner/parallel.bash" "$2" "$out/logs/$1" <<<"$tests" >/dev/null
}

filters=()
while [[ ${1-} == -* ]]; do
	case $1 in
	--changed) filters=(changed "${filters[@]}") ;; # it must see whole files
	--listed) filters+=(listed) ;;
	--match) filters+=(match) && pattern=${2?--match needs a pattern} && shift ;;
	*) die "there is no option $1" ;;
	esac
	shift
done
release=$(latest_release)
listed=$here/suite-$release.tsv
[ -e "$listed" ] || listed=/dev/null
out=$top/build/compat/$release

copy_release && apply_patches && cd "$out/tree/tests" || exit
# shellcheck disable=SC2046 # names without blanks
(($# > 0)) || set -- $(default_files)
tests=$("$top/tests/runner/select.bash" "$@") || exit
(cd .. && "$top/tests/runner/select.bash" +timed "${@/#/tests/}") |
	sed 's|^tests/||' >"$out/timed" || exit
for filter in "${filters[@]}"; do tests=$("only_$filter" <<<"$tests") || exit; done
echo "$tests" >"$out/chosen"

# The release ran its own tests with this PATIENCE.
export RINGFS_BIN=$out/ringfs PATIENCE=${PATIENCE:-3} BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT-600}
# The release's own scripts look for libraft, which the system may not have.
[ ! -e "$top/build/raft/raft.pc" ] ||
	export PKG_CONFIG_PATH=$top/build/raft LIBRARY_PATH=$top/build/raft CPATH=$top/build/raft
run_tests untimed "${JOBS:-$((2 * $(nproc)))}"
run_tests timed 1
"$here/verdict.py" "$out" "$listed"
