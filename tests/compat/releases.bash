# SPDX-License-Identifier: MIT
# Reads the table of releases, releases.tsv.
# shellcheck shell=bash

RELEASE_TABLE=$(realpath "$(dirname "${BASH_SOURCE[0]}")/releases.tsv")

release_versions() { # prints them, oldest first
	awk '$1 ~ /^[0-9]+\.[0-9]+\.[0-9]+$/ { print $1 }' "$RELEASE_TABLE"
}

latest_release() { release_versions | tail -n 1; }

release_column() { # NAME NUMBER: fails if the table lacks NAME
	awk -v name="$1" -v column="$2" '$1 == name { print $column; found = 1 }
		END { exit !found }' "$RELEASE_TABLE"
}

release_commit() { release_column "$1" 2; } # NAME
release_level() { release_column "$1" 3; }  # NAME

# Give each version the tag vVERSION. A tag that names another commit is an error.
tag_releases() {
	local version commit tagged status=0
	for version in $(release_versions); do
		commit=$(git rev-parse --verify "$(release_commit "$version")^{commit}") || return
		if ! tagged=$(git rev-parse -q --verify "refs/tags/v$version^{commit}"); then
			git tag -a -m "ringfs $version" "v$version" "$commit" || return
			echo "v$version is $commit"
		elif [ "$tagged" != "$commit" ]; then
			echo "v$version is $tagged, but the table has $commit" >&2
			status=1
		fi
	done
	return $status
}
