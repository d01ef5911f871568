#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Properties of the compiled cores of gossip. See swim.bats.
load ../helper
OBJ=$(dirname "$RINGFS_BIN")/gossip

@test "K4: the cores have no global state, so one thread owns them without a lock" {
	need size nm
	local f
	[ -e "$OBJ/seal/seal.o" ]
	for f in "$OBJ"/{swim,records,seal}/*.o; do
		run -1 grep -E ' U (pthread|uv|mtx|thrd|sem)_' <(nm "$f")
		# Sanitizers and gcov bring their own data; .data.rel.ro is constant.
		! nm "$f" | grep -qE '__(asan|ubsan|tsan|gcov)' || continue
		run -0 awk '$1 ~ /^\.(t?data|t?bss)$/ && $2 > 0' <(size -A "$f")
		[ -z "$output" ] || fail "$f: $output"
	done
}
