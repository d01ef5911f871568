#!/bin/bash
# SPDX-License-Identifier: MIT
# Let the state machine of a release apply the random logs of tests/unit/trace, and print
# "LEVEL SEED SUM_OF_HASHES" for each. It fails at the first entry after which this
# program has another state.
#
#   tests/compat/trace.bash RELEASE [SEED...]
#
# Without seeds, the output is tests/golden/RELEASE.trace.
set -euo pipefail
cd "$(dirname "$0")/../.."

old=$(tests/compat/release.bash "${1:?name a release}" --sources)
shift
(($# > 0)) || set -- {1..128}
level=$(sed -n 's/^#define RING_LEVEL\s\+//p' "$old/ring/settings/settings.h")
standard=$(grep -om 1 -- '-std=[a-z0-9]*' "$old/Makefile")
generator=build/tests/unit/machine/trace_test

make -s $generator >&2
# shellcheck disable=SC2086 # CC may have several words
[ "$old/replay" -nt tests/compat/replay.c ] ||
	find "$old"/ring/{machine,settings} "$old/gossip/base" -name '*.c' ! -name dump.c -exec \
		${CC:-$(fs/packaging/deps --compiler)} "$standard" -w -D_GNU_SOURCE \
		-I"$old" -I/usr/include/uthash -o "$old/replay" \
		-Wl,--no-as-needed -lxxhash -lsodium -lsqlite3 -lunistring -luv \
		tests/compat/replay.c {} +
for seed; do
	sum=$($generator "${level:-1}" "$seed" | "$old/replay") ||
		{ echo "trace.bash: seed $seed has failed" >&2 && exit 1; }
	echo "${level:-1} $seed $sum"
done
