#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Requests on one node: call/CMD/K asks, and an open of serve/CMD answers. The
# servers are shell loops, as in the manual.

load ../helper

local_setup() {
	need fuse getfattr
	one_node
	export M
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

# The loop from the manual: CMD gets the request on stdin and the key as its
# last argument, and its stdout is the answer. The loop ends with the mount.
serve() { # NAME CMD [ARG]...
	spawn bash -c 'name=$1; shift
		while { key=$(getfattr --only-values -n user.ring.key \
				/dev/fd/3 2>/dev/null) && "$@" "$key" <&3 >&3; :
		} 3<>"$M/serve/$name"; do :; done 2>/dev/null' serve "$@"
	SERVER=$!
	wait_for 5 is_served "$1"
}

is_served() { # a handler that reads its whole request is not disturbed
	cat "$M/call/$1/probe"
}

sleeps() { # PID
	[[ $(ps -o stat= "$1") == S* ]]
}

# bats test_tags=sanitized
@test "TR3: a request is answered by a handler in shell" {
	serve who sh -c 'echo "$0 asked: $(cat)"'
	{ echo hi >&3; cat <&3 >answer; } 3<>"$M/call/who/k"
	[ "$(<answer)" = "k asked: hi" ]
}

# bats test_tags=sanitized
@test "TR2: only reading sends an empty request, with any tool" {
	serve who sh -c 'echo "$0 asked: $(cat)"'
	[ "$(cat "$M/call/who/k")" = "k asked: " ]
	cp "$M/call/who/k" answer
	[ "$(<answer)" = "k asked: " ]
	need curl
	[ "$(curl -s "file://$M/call/who/user%2017")" = "user 17 asked: " ]
}

# bats test_tags=sanitized
@test "TR4: a shell reads an answer line by line" {
	serve many sh -c 'cat >/dev/null; seq 1000'
	local n=0
	while read -r _; do n=$((n + 1)); done <"$M/call/many/k"
	((n == 1000))
}

@test "several requests can be sent through one open file" {
	serve echo sh -c 'cat | cat'
	exec 8<>"$M/call/echo/k"
	for i in 1 2 3; do
		echo "$i" >&8
		[ "$(cat <&8)" = "$i" ]
	done
	exec 8>&-
}

# bats test_tags=sanitized
@test "TR5: a command that nobody serves is not supported" {
	run -1 cat "$M/call/nosuch/k"
	[[ $output == *": Operation not supported" ]]
	run -1 bash -c 'echo x >"$M/call/nosuch/k"'
	[[ $output == *": Operation not supported" ]]
}

@test "each open file is a conversation of its own, also after one was closed" {
	serve echo sh -c 'cat | cat'
	for i in 1 2 3; do
		exec 7<>"$M/call/echo/k" 8<>"$M/call/echo/k"
		echo "$i for 7" >&7
		echo "$i for 8" >&8
		[ "$(cat <&8)" = "$i for 8" ]
		[ "$(cat /dev/fd/7)" = "$i for 7" ] # the same one, opened again
		exec 7>&- 8>&-
		[ -f "$M/call/echo/k" ] # a lookup without an open
	done
}

@test "UP-14, TR14: a caller that only writes does not wait" {
	serve note sh -c 'cat >>notes'
	: >notes
	echo x >"$M/call/note/k"
	wait_for 5 grep -qx x notes
}

@test "megabytes travel in both directions unchanged" {
	serve back sh -c 'cat | cat'
	head -c 20000000 /dev/urandom >sent
	python3 - <<-'EOF'
		import os, threading
		# With O_APPEND both directions run at the same time.
		fd = os.open(os.environ["M"] + "/call/back/k", os.O_RDWR | os.O_APPEND)
		def ask():
		    sent = memoryview(open("sent", "rb").read())
		    while sent:
		        sent = sent[os.write(fd, sent[:300000]):]
		    os.fsync(fd)
		threading.Thread(target=ask).start()
		with open("got", "wb") as got:
		    while piece := os.read(fd, 1 << 20):
		        got.write(piece)
	EOF
	cmp sent got
}

@test "R5: an incomplete request is never taken for a complete one" {
	serve sum sh -c 'cat >part && echo whole >>sums'
	: >sums
	spawn bash -c '{ head -c 200000 /dev/zero >&3; exec sleep 100; } \
		3<>"$M/call/sum/k"'
	local caller=$!
	wait_for 5 test -s part
	kill "$caller"
	[ "$(cat "$M/call/sum/after")" = "" ] # the worker is free again
	[ "$(wc -l <sums)" = 1 ]
}

@test "R14: if a handler is killed before it has looked, the next one gets the request" {
	spawn bash -c 'exec 3<>"$M/serve/late"; echo got >got; sleep 100'
	local first=$!
	wait_for 5 bash -c '! cat "$M/call/none/k" && sleep 0.2'
	spawn bash -c 'cat "$M/call/late/k" >answer'
	wait_for 5 test -s got
	for pid in $(pgrep -P "$first") "$first"; do kill -KILL "$pid"; done
	serve late sh -c 'cat; echo "$0"'
	wait_for 5 grep -qx k answer
}

# Let SCRIPT answer one request on descriptor 3. The caller must exit with STATUS.
answered_by() { # STATUS SCRIPT
	local name=h$((++SERIAL))
	spawn sh -c 'exec 3<>"$M/serve/$0"; cat <&3; '"$2" "$name" 2>/dev/null
	asked() {
		if cat "$M/call/$name/k" &>said; then echo 0; else echo $?; fi >status
		! grep -q 'not supported' said
	}
	wait_for 10 asked
	output=$(<said)
	[ "$(<status)" = "$1" ] || fail "$2: status $(<status): $output"
}

@test "a response fails if the process that opened the file is killed" {
	for end in 'kill -KILL $$' 'kill $$' 'sleep 0.2 & kill -KILL $$'; do
		answered_by 1 "printf half >&3; $end"
		[[ $output == *'Connection reset by peer' ]]
	done
}

@test "a response is whole without a status, if only a child is killed, or after the close" {
	for script in 'echo whole >&3; exit 1' 'yes whole | head -n 1 >&3' \
		'sh -c "kill -KILL \$\$"; echo whole >&3' 'echo whole >&3; exec 3>&-; kill -KILL $$'; do
		answered_by 0 "$script"
		[ "$output" = whole ]
	done
}

@test "a response fails if its handler is killed after an upgrade" {
	answered_by 1 'printf half >&3; "$RINGFS_BIN" upgrade 3>&- >/dev/null && kill -KILL $$'
}

@test "R4: if a handler reports a failure, the caller gets an error after its output" {
	spawn bash -c 'exec 3<>"$M/serve/half"; cat <&3; echo half >&3
		setfattr -n user.ring.status -v 3 /dev/fd/3'
	wait_for 5 bash -c 'cat "$M/call/half/k" >out 2>err; grep -q half out'
	grep -q 'Input/output error' err
}

# bats test_tags=sanitized
@test "TR12: a signal ends every waiting call" {
	# The first request stays open, and proves that the command is served.
	spawn bash -c 'exec 4<>"$M/serve/slow"; cat <&4 >first; setfattr -n user.ring.status -v 0 /dev/fd/4
		exec 3<>"$M/serve/slow"; cat <&3 >/dev/null; sleep 100'
	local server=$!
	wait_for 10 is_served slow
	for signal in TERM KILL; do
		spawn cat "$M/call/slow/k" # waits for an answer
		local reader=$!
		spawn dd if=/dev/zero of="$M/call/slow/w" bs=100000 status=none
		local writer=$!
		spawn python3 -c 'import os
os.open(os.environ["M"] + "/serve/other", os.O_RDWR)'
		local worker=$!
		for pid in $reader $writer $worker; do wait_for 10 in_request "$pid"; done
		for pid in $reader $writer $worker; do
			wait_for 5 sleeps "$pid" # not in state D
			kill "-$signal" "$pid"
			wait_for 5 gone "$pid"
		done
	done
	for pid in $(pgrep -P "$server") "$server"; do kill "$pid"; done
}

@test "programs that walk through the tree send no request and take none" {
	serve spy sh -c 'echo asked >>asked; cat'
	rm -f asked
	mkdir copy
	timeout 60 find "$M" >names
	run timeout 60 grep -rs nothing "$M/call" "$M/serve" "$M/keys"
	[[ $status == [12] ]] # it has ended, and found nothing
	timeout 60 tar -cf all.tar -C "$M" call serve
	timeout 60 cp -a "$M/call" "$M/serve" copy
	run timeout 60 grep -s nothing "$M/serve/spy"
	[[ $status == [12] ]]
	[ -z "$(timeout 60 cat "$M/serve/spy")" ]
	stat "$M/call/spy/k" "$M/serve/spy" >/dev/null
	[ ! -e asked ]
	[ "$(stat -c %i "$M/call/spy/k")" = "$(stat -c %i "$M/call/spy/k")" ]
	[ "$(stat -c %i "$M/call/spy/k")" != "$(stat -c %i "$M/call/spy/l")" ]
}

@test "names may contain every byte" {
	serve $'a \n\xff*' sh -c 'cat; printf "%s" "$0"'
	local key=$'k \n\x01\xfe?"'
	[ "$(cat "$M/call/"$'a \n\xff*'"/$key")" = "$key" ]
	run -1 bash -c 'mkdir "$M/call/x"'
	run -1 bash -c 'mkdir "$M/call/x/y"'
	run -1 bash -c 'rm "$M/call/x/y"'
	[[ $output == *"Operation not permitted" ]]
}

# ---- The verbs ----

serve_by_verb() { # [OPTION]... CMD -- PROG [ARG]...
	spawn "$RINGFS_BIN" serve -m "$M" "$@"
	SERVER=$!
	wait_for 5 waits "$SERVER"
}

waits() { # PID: the grandchildren of this `ringfs serve` wait for requests
	local worker server
	worker=$(pgrep -P "$1") && server=$(pgrep -P "$worker") || return
	for server in $server; do
		[[ $(ps -o stat= "$server") == S* ]] || return
	done
}

call_finds_handler() { # CMD KEY
	run ringfs call -m "$M" "$@" </dev/null
	echo "$status" >call_status
	[[ $output != *"Operation not supported"* ]]
}

@test "a call fails if its handlers close it without accepting it" {
	spawn bash -c 'while true <>"$M/serve/store"; do :; done 2>/dev/null'
	wait_for 10 call_finds_handler store k
	[ "$(<call_status)" = 75 ]
}

@test "after setting its status, a handler sees a clean end only if it has read everything" {
	serve early sh -c 'read -r _; setfattr -n user.ring.status -v 0 /dev/fd/3
		cat >/dev/null; echo "$0 $?" >>ends'
	{ seq 1 >&3; cat <&3; } 3<>"$M/call/early/all"
	{ seq 2 >&3; cat <&3; } 3<>"$M/call/early/part"
	wait_for 5 grep part ends
	[ "$(xargs <ends)" = "probe 0 all 0 part 1" ]
}

@test "a call fails if serve cannot write the output of a program that succeeds" {
	need strace
	ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0 \
		spawn strace -D -f -o /dev/null -P "$M/serve/get" -e inject=write:error=EBUSY \
		"$RINGFS_BIN" serve -m "$M" get -- echo hello
	wait_for 10 call_finds_handler get k
	[ "$(<call_status)" = 1 ]
}

@test "serve does not stop a program that has set the status itself" {
	serve_by_verb early -- sh -c 'setfattr -n user.ring.status -v 0 /dev/stdin; sleep 1.5; : >over'
	wait_for 5 is_served early
	wait_for 10 test -e over
}

@test "serve does not run its program if the key, queue or caller of a request cannot be read" {
	need strace
	local n
	for n in 1 2 3; do
		# LeakSanitizer does not work under ptrace.
		ASAN_OPTIONS=$ASAN_OPTIONS:detect_leaks=0 \
			spawn strace -D -f -o /dev/null -e inject=fgetxattr:error=ENOTCONN:when=$n \
			"$RINGFS_BIN" serve -m "$M" "c$n" -- \
			sh -c 'echo "$RINGFS_KEY from $RINGFS_FROM" >>ran' 2>said
		SERVER=$!
		wait_for 10 call_finds_handler "c$n" "k$n"
		# The daemon delivers the request again, unless its key was read.
		[ "$(<call_status)" = $((n < 3 ? 0 : 75)) ]
		kill "$SERVER"
		wait "$SERVER"
		grep "was not run" said
	done
	[ "$(xargs <ran)" = "k1 from a k2 from a" ]
}

@test "ringfs call and serve: data flows in both directions at once" {
	serve_by_verb cat -- cat
	wait_for 5 is_served cat
	head -c 20000000 /dev/urandom >sent
	ringfs call -m "$M" cat k <sent >got
	cmp sent got
	kill "$SERVER"
	wait_for 5 gone "$SERVER"
	wait "$SERVER"
}

@test "UP-3, UP-38, TR8: if a handler fails, the caller gets an error after its output" {
	serve_by_verb half -- sh -c 'echo half; exit 3'
	wait_for 5 bash -c 'cat "$M/call/half/k" | grep half'
	run -1 cat "$M/call/half/k"
	[ "${lines[0]}" = half ]
	[[ ${lines[1]} == *"Input/output error" ]]
	run -1 ringfs call -m "$M" half k </dev/null
	[[ ${lines[1]} == *"(the handler has failed)" ]]
	run -69 ringfs call -m "$M" nosuch k </dev/null
	[[ $output == *"(nobody serves this command there)" ]]
}

@test "an answer that cannot be written is no error of the request" {
	serve_by_verb get -- echo hello
	# shellcheck disable=SC2016 # bash -c expands it
	run -71 bash -c '"$RINGFS_BIN" call get k </dev/null >/dev/full'
	[ "$output" = "ringfs: call: cannot write the answer: No space left on device" ]
}

# bats test_tags=sanitized
@test "TR9: a caller that is killed half-way has sent no request" {
	serve_by_verb sum -- sh -c 'cat >part && echo "$RINGFS_KEY" >>sums'
	wait_for 5 is_served sum
	mkfifo pipe
	exec 8<>pipe
	RINGFS_TEST=$BATS_TEST_TMPDIR "$RINGFS_BIN" call -m "$M" sum k \
		<pipe 3>&- &
	local caller=$!
	head -c 100000 /dev/zero >&8
	wait_for 5 test -s part
	kill -KILL "$caller"
	exec 8>&-
	ringfs call -m "$M" sum after </dev/null
	[ "$(<sums)" = $'probe\nafter' ]
}

@test "a parent that ignores SIGCHLD does no harm" {
	local ignored=(env --ignore-signal=CHLD "$RINGFS_BIN")
	run -69 "${ignored[@]}" call --all nobody </dev/null
	run -0 "${ignored[@]}" umount "$M"
}

@test "serve -j handles that many requests at a time, and completes what has begun" {
	serve_by_verb -j 3 slow -- sh -c 'echo >>begun; read -r _ <go; echo "$RINGFS_KEY $RINGFS_CMD $RINGFS_FROM"'
	mkfifo go
	: >begun
	for i in 1 2 3 4; do
		spawn bash -c "cat \"\$M/call/slow/$i\" >got.$i 2>&1"
	done
	wait_for 5 bash -c '(($(wc -l <begun) == 3))'
	deliver TERM "$SERVER"
	exec 8<>go
	printf '\n\n\n' >&8
	wait_for 5 bash -c '(($(cat got.? | grep -c " slow a") == 3))'
	wait_for 5 gone "$SERVER"
	exec 8>&-
	wait_for 5 grep -q "not supported" got.?
}

@test "at the second signal, serve stops its programs, and ends with status 0" {
	serve_by_verb slow -- sh -c 'trap "" TERM; echo $$ >pid; exec sleep 1000'
	spawn bash -c 'exec cat "$M/call/slow/k"'
	wait_for 10 test -s pid
	kill "$SERVER"
	kill -INT "$SERVER" # a second TERM might be merged with the first
	wait_for 10 gone "$SERVER"
	wait "$SERVER"
	gone "$(<pid)"
}

@test "if a caller gives up, its handler is stopped, and the next one is served" {
	serve_by_verb slow -- sh -c 'echo "$RINGFS_KEY" >>runs; case $RINGFS_KEY in
		hangs) echo part; exec sleep 1000 ;; esac; echo done'
	spawn bash -c 'exec cat "$M/call/slow/hangs" >/dev/null'
	local caller=$!
	wait_for 5 test -s runs
	spawn bash -c 'cat "$M/call/slow/next" >got'
	kill -KILL "$caller"
	wait_for 10 grep -q "done" got
	[ "$(<runs)" = $'hangs\nnext' ]
}

@test "serve --timeout stops a program that hangs, and the caller gets an error" {
	serve_by_verb --timeout 1 slow -- sh -c 'echo part; exec sleep 1000'
	run -1 ringfs call -m "$M" slow k </dev/null
	[ "${lines[0]}" = part ]
	[[ ${lines[1]} == *"(the handler has failed)" ]]
}

@test "serve --timeout also stops a program whose caller does not read on" {
	serve_by_verb --timeout 1 big -- sh -c 'echo $$ >>pids; exec cat /dev/zero'
	mkfifo out
	spawn bash -c 'exec "$RINGFS_BIN" call big k </dev/null 1<>out'
	local caller=$!
	wait_for 10 test -s pids
	wait_for 10 gone "$(tail -n 1 pids)"
	run ! gone "$caller"
	kill "$caller"
}

@test "a caller that does not wait for the answer does not stop its handler" {
	serve_by_verb slow -- sh -c 'cat >asked; sleep 1.5; cp asked over'
	echo hi >"$M/call/slow/k"
	wait_for 10 test -s over
}

@test "if PROG is killed, the caller gets an error, or another handler the request" {
	serve_by_verb dies -- sh -c 'echo >>runs; kill -9 $$'
	run -75 --separate-stderr ringfs call -m "$M" dies k </dev/null
	[[ $stderr == *"(the handler is gone; the request may have been carried out)" ]]
	[ "$(wc -l <runs)" = 1 ]
	kill "$SERVER"
	serve_by_verb --repeatable again -- sh -c \
		'[ -e first ] || { echo >first; kill -9 $$; }; cat'
	[ "$(echo hi | ringfs call -m "$M" again k)" = hi ]
	[ -e first ]
}

@test "if serve is killed, callers of running requests get an error, and nothing is left" {
	serve_by_verb dies -- sh -c 'echo >>runs; sleep 100'
	spawn bash -c 'cat "$M/call/dies/k" 2>err'
	wait_for 5 test -s runs
	kill -KILL "$SERVER"
	wait_for 5 grep -q 'Connection reset by peer' err
	[ "$(wc -l <runs)" = 1 ]
}

@test "serve ends with status 69 when the ring is unmounted, or its daemon is killed" {
	for end in stop_node crash_node; do
		serve_by_verb waits -- cat 2>err
		$end a
		status=0
		wait "$SERVER" || status=$?
		((status == 69))
		[[ $(<err) == *"the ring was unmounted, or its daemon is dead" ]]
		start_node a
	done
}
