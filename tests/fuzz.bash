#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/fuzz.bash SECONDS
# Runs each fuzzer in tests/fuzz/. Findings stay in build/fuzz/found; an
# input that once broke something is kept in tests/fuzz/NAME/. With 0 it only
# builds.
set -u
cd "$(dirname "$0")/.." || exit
shopt -s nullglob
seconds=${1:-60}
bad=0

# For a short run, optimization takes longer than the run itself.
built=build/fuzz level=-O1
((seconds > 10)) || built=build/fuzz/short level=-O0
make -s -j"$(nproc)" WERROR=-Werror O=$built CC=clang-22 SAN=address,undefined,fuzzer-no-link \
	CFLAGS="$level -g1" fuzzers || exit
((seconds > 0)) || exit 0
mkdir -p build/fuzz/found
make -s -f tests/fuzz/machine.mk seeds || exit
# Keep files in memory, if possible.
[ ! -w /dev/shm ] || TMPDIR=/dev/shm
TMPDIR=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-fuzz.XXXXXX") || exit
export TMPDIR
trap 'rm -rf "$TMPDIR"' EXIT

fuzz_one() { # NAME: its TAP line goes to build/fuzz/NAME.tap
	local name=$1 runs seeds=() corpus=build/fuzz/corpus/$1
	mkdir -p "$corpus"
	[ ! -d "tests/fuzz/$name" ] || seeds=("tests/fuzz/$name")
	if "$built/tests/fuzz/$name" -max_total_time="$seconds" -timeout=60 \
		-rss_limit_mb=2048 -artifact_prefix=build/fuzz/found/"$name"- \
		-print_final_stats=1 "$corpus" "${seeds[@]}" \
		>build/fuzz/"$name".log 2>&1; then
		runs=$(awk '/number_of_executed_units/ { print $2 }' \
			build/fuzz/"$name".log)
		echo "ok - $name: $runs inputs in $seconds s"
	else
		echo "not ok - $name"
		tail -n 60 build/fuzz/"$name".log | sed 's/^/# /'
	fi >build/fuzz/"$name".tap
}
export -f fuzz_one
export seconds built

names=()
for source in tests/fuzz/*_fuzz.c; do names+=("$(basename "$source" .c)"); done
printf '%s\n' "${names[@]}" | xargs -P "$(nproc)" -I {} bash -c 'fuzz_one {}'
for name in "${names[@]}"; do
	cat build/fuzz/"$name".tap
	! grep -q '^not ok' build/fuzz/"$name".tap || bad=1
done
exit $bad
