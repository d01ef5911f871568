#!/bin/bash
# SPDX-License-Identifier: MIT
# Record the public names that a release adds to those in tests/golden/*.inventory.
#
#   tests/compat/write_inventory.bash RELEASE
set -euo pipefail
shopt -s nullglob
export LC_ALL=C
cd "$(dirname "$0")/../.."

golden=tests/golden/${1:?name a release}.inventory
[ ! -e "$golden" ] || { echo "write_inventory.bash: $golden exists" >&2 && exit 1; }
program=$(tests/compat/release.bash "$1")
dir=$(mktemp -d)
trap '"$program" umount "$dir/mnt" || :; rm -rf --one-file-system "$dir"' EXIT
mkdir "$dir/mnt"
"$program" mount --state "$dir/state" --name n1 --bind 127.0.0.1:0 "$dir/mnt"
tests/compat/inventory.bash "$program" "$dir/mnt" >"$dir/all"
sort /dev/null tests/golden/*.inventory | comm -13 - "$dir/all" >"$dir/new"
install -m 644 "$dir/new" "$golden"
