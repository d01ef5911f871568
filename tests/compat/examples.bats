#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Users have copied the example workers and the README's loops. Those of the previous release
# are taken from the git history, and run unchanged against this program.
# shellcheck disable=SC2016 # the commands' own variables

load ../helper
load releases

local_setup() {
	need fuse git getfattr inotifywait node python3
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	mkdir bin programs
	export PATH=$PWD/bin:$PATH TEXTS=$PWD RAN=$PWD/ran
	# This job fails at its first attempt if its key is "flaky".
	install /dev/stdin bin/ship <<-'EOT'
		#!/bin/sh
		echo "${1##*/}" >>"$RAN"
		[ "${1##*/}" != flaky ] || [ "$(grep -cx flaky "$RAN")" != 1 ]
	EOT
	ln -s ship bin/work
}

local_teardown() {
	[ -z "${WORKER-}" ] || stop
}

start() { # COMMAND...
	: >"$RAN"
	: >out
	spawn setsid "$@" >>out 2>>log/workers
	WORKER=$!
}

stop() {
	kill -KILL -- "-$WORKER" || true
	wait "$WORKER" || true
	wait_for 10 eval '! pgrep -g "$WORKER" -r D,R,S'
	WORKER=
}

fetch_examples() { # PATTERN
	local commit file
	commit=$(release_commit "$(latest_release)")
	git -C "$ROOT" ls-tree --name-only "$commit:man/examples" >names
	for file in $(grep -xE "$1" names); do
		git -C "$ROOT" show "$commit:man/examples/$file" | install /dev/stdin "programs/$file"
	done
}

fetch_loops() {
	git -C "$ROOT" show "$(release_commit "$(latest_release)"):README.md" >readme
	awk '/^    (inotifywait .*)?while .*do$/ { file = "programs/loop-" NR }
		file { print >file }
		/^    done/ { file = "" }' readme
}

# Call CHECK with the path and the name of each program. There are at least N.
check_each() { # N CHECK
	local program programs=(programs/*)
	[ -e "${programs[$1 - 1]}" ]
	for program in "${programs[@]}"; do
		echo "checking $program"
		"$2" "$PWD/$program" "${program##*/}"
		stop
	done
}

finishes() { # DIR KEY
	rm -f "$1/done/$2"
	echo "note of $2" >"$1/submit/$2"
	wait_for 20 test ! -e "$1/keys/$2"
}

ships() { # DIR KEY ATTEMPTS
	finishes "$1" "$2"
	[ "$(grep -cx "$2" "$RAN")" = "$3" ]
}

is_watching() {
	has_watch "$(pgrep -g "$WORKER" -x inotifywait)"
}

check_loop() {
	if grep -q n1 "$1"; then start sh "$1"; else start env -C "$M" sh "$1"; fi
	! grep -q 'inotifywait -m' "$1" || wait_for 10 is_watching # It never lists the keys.
	ships "$M" 'order 1' 1
	ships "$M" flaky 2
}

@test "the loops of the previous release's README finish keys, and retry one whose command fails" {
	ln -s "$M" n1
	fetch_loops
	check_each 1 check_loop
}

check_recover() {
	start "$1" "$M" sh -c 'cat && ship "$0"'
	ships "$M" flaky 2
	[ "$(<out)" = $'note of flaky\nnote of flaky' ]
}

@test "recover.sh of the previous release passes the note, and retries a key whose command fails" {
	fetch_examples recover.sh
	check_each 1 check_recover
}

check_worker() {
	local queue=$M/queues/$2
	ringfs queue "$2" backoff=1ms
	start "$1" "$queue"
	if [[ $1 == *.sh ]]; then
		ships "$queue" flaky 2
	else
		finishes "$queue" job
		grep -x 'shipping note of job' out
	fi
	ringfs wait -Q "$2"
}

@test "the workers of the previous release finish jobs" {
	fetch_examples 'worker\.(sh|py|mjs)'
	check_each 3 check_worker
}

has_checkpoint() { # QUEUE
	(($(<"$M/queues/$1/keys/session") > 41))
}

check_sessions() {
	ringfs queue "$2" spread=even attempts=0
	ringfs submit -Q "$2" --note 41 session
	start "$1" "$M/queues/$2"
	wait_for 20 test -s out
	[ "$(head -n 1 out)" = 'session 42' ]
	wait_for 20 has_checkpoint "$2"
}

@test "the session services of the previous release resume from a checkpoint, and save the next" {
	fetch_examples 'sessions\.(sh|py|mjs)'
	check_each 3 check_sessions
}

check_words() {
	start "$1" work
	run -0 "$1" ask "$2" <<<'three short words'
	output_is <<<3
	run -1 "$1" ask "$2-empty" </dev/null
	[[ $output == *'the text is empty' ]]
	kill "$WORKER"
	wait_for 10 grep -x 0 "$M/queues/words/status/workers"
}

@test "the word counters of the previous release return results and exceptions" {
	ringfs queue words attempts=1
	fetch_examples 'words\.(py|mjs)'
	check_each 2 check_words
}

check_answer() {
	start "$1" "$M" greet echo hello
	wait_for 10 grep -x 'hello ann' "$M/call/greet/ann"
}

@test "answer.sh of the previous release answers a request" {
	touch "$M/keys/ann"
	fetch_examples answer.sh
	check_each 1 check_answer
}
