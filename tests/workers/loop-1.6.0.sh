#!/bin/sh
# SPDX-License-Identifier: MIT
# The loop from the README of 1.6.0. Users have copied it, so do not change it.
while sleep 0.1; do
	inotifywait -t 2 -e create,moved_to n1/recover 2>&1 <n1/recover | while read -r _; do
		for file in n1/recover/*; do
			[ -e "$file" ] || continue
			flock -n "$file" sh -c 'ship "$0" && rm "n1/owned/$0"' "${file##*/}" </dev/null
		done
	done
done
