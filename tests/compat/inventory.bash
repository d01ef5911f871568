#!/bin/bash
# SPDX-License-Identifier: MIT
# Print the names that users' programs can depend on, sorted, one in each line:
# verbs, options, paths, attributes, the fields of files and of JSON, and metrics.
#
#   tests/compat/inventory.bash PROGRAM DIR
#
# DIR is a new ring of PROGRAM's daemon, on a node named n1.
set -u
export LC_ALL=C
program=$1 dir=$2

# ---- The command ----

options() { # VERB
	local line pattern='^  (-[a-zA-Z0-9], |    )(--[a-z-]+)'
	"$program" "$1" --help | while IFS= read -r line; do
		[[ $line =~ $pattern ]] || continue
		set -- "$1" "${BASH_REMATCH[@]:1}"
		[[ $2 != -* ]] || echo "option $1 ${2:0:2} $3"
		echo "option $1 $3 $3"
	done
}

verbs() {
	local verb
	for verb in $("$program" --help | awk '/^Examples/ { exit }
		/^  [a-z][a-z-]*  / { print $1 }'); do
		echo "verb $verb"
		options "$verb"
	done
}

# ---- The tree ----

fill() {
	touch keys/held keys/parked keys/done leaders/election &&
		mv owned/parked parked/ && mv owned/done done/ &&
		echo note >submit/offered && echo 1 >model/value &&
		echo 1 >>events/topic || return
	mkdir queues/q && echo note >queues/q/submit/job && echo x >queues/q/submit/ran &&
		"$program" work -Q q --once -- true >/dev/null 2>&1 &&
		echo note >queues/q/submit/waiting
}

json() { # NAME: the document is on stdin
	jq -r --arg name "$1" 'paths as $p | "json \($name) " +
		($p | map(if type == "number" then "[]" else . end) | join(".")) +
		" " + (getpath($p) | type)'
}

first_words() { # NAME: the text is on stdin
	awk -v name="$1" '{ print "field", name, $1 }'
}

tree() {
	local f
	find . -path ./recover -prune -o -printf 'path %p %y %m\n'
	for f in keys/* owned/* parked/* done/* leaders/* queues/q{,/keys/*,/done/*}; do
		[ -e "$f" ] || continue
		getfattr -m - "$f" | awk -v f="$f" '/^user/ { print "attribute", f, $1 }'
	done
	for f in status/{quorum,events,limits,lease} peers/n1 leaders/election; do
		first_words "$f" <"$f"
	done
	json status/json <status/json
	awk '$2 == "TYPE" { print "metric", $3, $4 }
		/^ringfs/ { sub(/ .*/, ""); gsub(/="[^"]*"/, ""); print "metric", $0 }' \
		status/metrics.prom
}

answers() {
	local verb
	for verb in status members ring keys "show held"; do
		# shellcheck disable=SC2086 # words
		"$program" $verb --json | json "${verb% *}"
	done
	for verb in queues "queue q" "show -Q q job"; do
		# shellcheck disable=SC2086 # words
		"$program" $verb --json | json "${verb// /-}"
	done
	"$program" status | first_words status
	"$program" show held | first_words show
	"$program" members | awk 'NR == 1 { for (i = 1; i <= NF; i++)
		print "column members", i, $i }'
}

cd "$dir" && fill || exit
export RINGFS=$dir
{
	tree
	answers
	verbs
} | sort -u
