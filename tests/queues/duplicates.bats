#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Creating a file in submit/ when the node knows a key of that name.
# shellcheck disable=SC2016 # inner shells have their own variables

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	T=$BATS_TEST_TMPDIR
	export LC_ALL=C
}

open_fails() { # PATH MESSAGE
	run -1 bash -c ': >"$0"' "$1"
	[[ $output == *"$2" ]]
}

# Leave parked/k with the note in $T/note, which may be incomplete.
park_incomplete() {
	bash -c '{ cat "$0"; sh -c "kill \$\$"; } >submit/k; :' "$T/note"
	wait_for 10 test -e parked/k
}

local_teardown() {
	cd /
}

@test "a node that has missed the end of a job does not refuse its name" {
	MEMBER_ARGS=(--lease 30s --op-timeout 30s)
	local head late name here there
	cluster 3
	retry_on EPROTONOSUPPORT,EROFS mkdir "$(mnt n1)/queues/q"
	# A name that was submitted through submit/ stays visible there for a second.
	for name in hidden visible; do
		wait_for 30 sync "$T"/n?/mnt/status
		head=$(leader n1) late=3
		[ "$head" != n3 ] || late=2
		here=$(mnt n$late)/queues/q there=$(mnt "$head")/queues/q
		if [ $name = hidden ]; then
			ringfs submit -m "$(mnt n$late)" -Q q $name
		else
			echo old >"$here/submit/$name"
		fi
		wait_for 10 test -e "$here/recover/$name"
		split $late "1 $((5 - late))"
		insist rm "$there/keys/$name"
		spawn bash -c 'until echo new 2>"$1" >"$0"; do
			if grep "File exists" "$1"; then exit 1; fi; sleep 0.1
		done' "$here/submit/$name" "$T/error"
		producer=$!
		wait_for 10 test -e "$T/error"
		wait_for 10 eval "test -s '$T/error' || in_request $producer"
		heal
		wait $producer
		wait_for 10 grep -qx new "$there/keys/$name"
		rm "$T/error"
	done
}

@test "nor does it refuse O_EXCL or a touch by path, just after a submission of that name" {
	need python3
	MEMBER_ARGS=(--lease 30s --op-timeout 30s)
	local head late job place method key there
	cluster 3
	retry_on EPROTONOSUPPORT,EROFS mkdir "$(mnt n1)/queues/q"
	mkfifo "$T/go"
	for job in {.,queues/q}/{exclusive,touch,copy}; do
		wait_for 30 sync "$T"/n?/mnt/status
		head=$(leader n1) late=3 place=${job%/*} method=${job##*/}
		[ "$head" != n3 ] || late=2
		# Only the node to which a top-level key is offered can remove it.
		for key in "$method"-{1..200}; do
			[[ $(readlink "$(mnt "$head")/route/$key") != */"$head" ]] || break
		done
		there=$(mnt "$head")/$place
		spawn python3 "$BATS_TEST_DIRNAME/resubmit.py" "$method" \
			"$(mnt n$late)/$place/submit/$key" "$T/go" >"$T/tries"
		producer=$!
		wait_for 10 test -e "$there/recover/$key"
		split $late "1 $((5 - late))"
		insist rm "$there/keys/$key"
		: >"$T/go"
		wait_for 10 test -s "$T/tries"
		wait_for 10 eval "(( \$(wc -l <'$T/tries') > 1 )) || in_request $producer"
		heal
		wait $producer
		wait_for 10 test -e "$there/keys/$key"
	done
}

@test "a producer sets the times of its closed file without a commit" {
	need python3
	one_node --op-timeout 30s
	read -r before _ <"$M/status/hash"
	python3 -c 'import os, sys
with open(sys.argv[1], "w") as f: f.write("note")
for _ in range(100):
    os.utime(sys.argv[1], (1, 1))' "$M/submit/k"
	read -r after _ <"$M/status/hash"
	((after > before && after < before + 50))
}

@test "open(2) refuses a duplicate with EEXIST, or with EROFS without a quorum" {
	cluster 3
	retry_on EPROTONOSUPPORT,EROFS mkdir "$(mnt n3)/queues/q"
	insist ringfs submit -m "$(mnt n3)" --ignore-existing -Q q k
	insist ringfs queue -m "$(mnt n3)" q closed=1
	wait_for 20 open_fails "$(mnt n3)/queues/q/submit/k" 'File exists'
	split 3 '1 2'
	wait_for 20 is n3 isolated
	open_fails "$(mnt n3)/queues/q/submit/k" 'Read-only file system'
	heal
}

@test "an incomplete key keeps its whole note when it is copied into submit/" {
	need perl
	# Node.js prepares the destination like this before it reads the source.
	export COPY='open F, ">submit/k" and truncate F, 0 and utime undef, undef, *F and
		print F <> and close F or die $!'
	one_node --op-timeout 30s
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	seq 4000 >"$T/note" # needs several reads and writes
	for place in . queues/q; do
		cd "$M/$place"
		for command in 'cp parked/k submit/k' 'cp -a parked/k submit/k' \
			'sed s/x/y/ parked/k >submit/k' 'exec 7>submit/k; cat parked/k >&7' \
			'{ /bin/true; cat parked/k | cat; } >submit/k' 'perl -e "$COPY" parked/k' \
			'{ "$0" upgrade >&2; cat parked/k; } >submit/k'; do
			park_incomplete
			bash -ec "$command" "$RINGFS_BIN"
			wait_for 10 test -e recover/k
			cmp keys/k "$T/note"
			rm recover/k
		done
	done
}

@test "an unwritten file replaces an incomplete key, unless its producer is killed" {
	one_node --op-timeout 30s
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q"
	echo half >"$T/note"
	mkfifo "$T/go"
	for place in . queues/q; do
		cd "$M/$place"
		# In the last command, a process that is not a producer closes the file last.
		for command in 'touch submit/k' ': >submit/k' 'truncate -s 0 submit/k' \
			'exec 7>submit/k; cat "$0" & exec 7>&-; : >"$0"; wait'; do
			park_incomplete
			run -137 bash -c 'exec 7>submit/k; kill -9 $$'
			sync status
			cmp parked/k "$T/note"
			bash -ec "$command" "$T/go"
			wait_for 10 test -e recover/k
			[ ! -s keys/k ]
			rm recover/k
		done
	done
}
