#!/bin/sh
# SPDX-License-Identifier: MIT
# The worker from the manual of 1.2.0. Users have copied it, so do not change it.
while [ -d recover ]; do
	for k in recover/*; do
		flock -n "$k" sh -c 'work "$0" && mv "$0" done/' "owned/${k#recover/}"
	done
	inotifywait -qq -t 1 -e create -e moved_to recover <recover
done
