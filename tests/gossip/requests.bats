#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Requests between nodes: a key is held on one, its callers are on others.

load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

nodes() { # N: n1, n2 ... in one cluster, which all know of key k, held by n2
	local i
	start_node n1
	for ((i = 2; i <= $1; i++)); do join_node "n$i" n1; done
	wait_for 10 touch n2/mnt/keys/k
	for ((i = 1; i <= $1; i++)); do
		wait_for 10 [ -e "n$i/mnt/keys/k" ]
	done
	# Before that, the death of one node could end the majority.
	(($1 < 3)) || wait_for 20 grep -qx "voters $1" n1/mnt/status/quorum
}

serve() { # NODE [OPTION]... CMD -- PROG [ARG]...: SERVER is its id
	local node=$1
	shift
	spawn "$RINGFS_BIN" serve -m "$PWD/$node/mnt" "$@"
	SERVER=$!
	wait_for 5 waits "$SERVER"
}

waits() { # PID: a grandchild of `ringfs serve` sleeps until a request arrives
	local worker server
	worker=$(pgrep -P "$1") && server=$(pgrep -P "$worker") &&
		[[ $(ps -o stat= "$server") == S* ]]
}

owns() { # NODE KEY
	[ -e "$1/mnt/owned/$2" ]
}

asks() { # NODE CMD [KEY]
	cat "$1/mnt/call/$2/${3-k}"
}

@test "UP-1, UP-23, TR1, TR2: a request is answered where its key is held" {
	nodes 3
	for n in n1 n2 n3; do
		serve $n who -- sh -c \
			'echo "$RINGFS_KEY at $0 from $RINGFS_FROM: $(cat)"' $n
	done
	wait_for 5 asks n1 who
	{ echo hi >&3; cat <&3 >answer; } 3<>n1/mnt/call/who/k
	[ "$(<answer)" = "k at n2 from n1: hi" ]
	[ "$(asks n3 who)" = "k at n2 from n3: " ]
	[ "$(asks n2 who)" = "k at n2 from n2: " ]
	# A key without a holder is answered by its ring owner.
	for k in a b c d e f; do
		owner=$(readlink "n1/mnt/route/$k")
		wait_for 5 asks n1 who "$k"
		[ "$(asks n1 who "$k")" = "$k at ${owner##*/} from n1: " ]
	done
}

@test "UP-14, TR5: a node without a handler for the command refuses the request" {
	nodes 2
	run -1 asks n1 nosuch
	[[ $output == *": Operation not supported" ]]
	run -1 bash -c 'echo x >n1/mnt/call/nosuch/k'
	[[ $output == *": Operation not supported" ]]
	serve n2 note -- sh -c 'cat >>notes'
	: >notes
	wait_for 5 bash -c 'echo x >n1/mnt/call/note/k'
	wait_for 5 grep -qx x notes
	run -69 ringfs call -m n1/mnt nosuch k </dev/null
	[[ $output == *"(nobody serves this command there)" ]]
}

@test "UP-14: a caller that only writes does not wait for a busy worker of another node" {
	nodes 2
	mkfifo go
	: >notes
	serve n2 note -- sh -c 'read -r _ <go; cat >>notes'
	wait_for 5 bash -c 'echo 1 >n1/mnt/call/note/k'
	exec 8<>go
	for i in {2..20}; do
		timeout 60 bash -c "echo $i >n1/mnt/call/note/k"
	done
	# One handle can send several parts, and each waits only for the queue.
	timeout 60 bash -c 'echo 21; echo 22' >n1/mnt/call/note/k
	[ ! -s notes ]
	printf '%21s' '' | tr ' ' '\n' >&8
	wait_for 10 bash -c '[ "$(sort -n notes)" = "$(seq 22)" ]'
	exec 8>&-
}

@test "UP-2, TR6: a long stream goes both ways in bounded memory" {
	nodes 2
	serve n2 cat -- cat
	wait_for 5 asks n1 cat
	local before after
	before=$(awk '/VmHWM/ { print $2 }' "/proc/$(pid_of n1)/status")
	head -c 100000000 /dev/urandom >sent
	ringfs call -m n1/mnt cat k <sent | cmp sent
	after=$(awk '/VmHWM/ { print $2 }' "/proc/$(pid_of n1)/status")
	sanitized || ((after - before < 8192)) || fail "it has grown by $((after - before)) KiB"
}

@test "a long one-way request arrives whole, however much its handler writes" {
	nodes 2
	seq 3000000 >sent
	for n in n1 n2; do
		serve $n log -- tee $n.got
		wait_for 5 asks n1 log .$n
		timeout 60 cat sent >n1/mnt/call/log/.$n
		wait_for 20 cmp sent $n.got
	done
}

@test "a long one-way write succeeds if its handler writes much, and reads no more" {
	nodes 2
	serve n2 print -- sh -c 'read -r n s && sleep "$s" && head -c "$n" /dev/zero'
	wait_for 5 bash -c "echo 0 0 >n1/mnt/call/print/k"
	# During the sleep, the daemon concludes that the writer is stalled.
	for job in '300000 0' '262144 3' '300000 3' '30000000 0'; do
		{ echo "$job"; head -c 50M /dev/zero; } >sent
		timeout 60 cat sent >n1/mnt/call/print/k
	done
	{ echo 10 0; head -c 50M /dev/zero; } >sent
	run -1 timeout 60 bash -c 'cat sent >n1/mnt/call/print/k'
	[[ $output == *"Broken pipe"* ]]
}

@test "a write-only caller can reopen its file, and read a long response" {
	nodes 2
	seq 1000000 >answer
	for n in n1 n2; do
		serve $n get -- sh -c 'read -r line && echo >"$line" && cat answer'
		wait_for 5 bash -c "echo ready >n1/mnt/call/get/.$n"
		exec 8>n1/mnt/call/get/.$n
		echo $n.begun >&8
		wait_for 10 test -e $n.begun
		cmp answer - </dev/fd/8
		exec 8>&-
	done
}

@test "a write-only caller can read the response to a long request afterwards" {
	nodes 2
	serve n2 copy -- sh -c 'head -c 400000 && wc -c'
	wait_for 5 asks n1 copy
	head -c 50000000 /dev/zero >sent
	exec 8>n1/mnt/call/copy/k
	timeout 60 cat sent >&8
	cat </dev/fd/8 >answer
	exec 8>&-
	[ "$(tail -c +400001 answer)" = 49600000 ]
}

@test "a write-only caller keeps the response of a handler that pauses" {
	nodes 2
	# During the sleep, the daemon concludes that the writer is stalled.
	serve n2 copy -- sh -c 'head -c 1000000 && sleep 4 && wc -c'
	wait_for 20 asks n1 copy
	head -c 50000000 /dev/urandom >sent
	exec 8>n1/mnt/call/copy/k
	timeout 60 cat sent >&8
	cat </dev/fd/8 >answer
	exec 8>&-
	{ head -c 1000000 sent && echo 49000000; } | cmp answer
}

@test "R15: a handler that pauses keeps its caller waiting, and nobody else" {
	nodes 2
	serve n2 late -- sh -c 'echo >>begun; sleep 7; wc -c'
	head -c 20000000 /dev/zero >sent
	spawn bash -c 'exec "$RINGFS_BIN" call -m n1/mnt late k <sent >out'
	wait_for 5 test -s begun
	for i in 1 2 3; do touch "n1/mnt/keys/beside-$i"; done
	wait_for 15 test -s out # other streams are cut after 5 s without an acknowledgement
	[ "$(<out)" = 20000000 ]
}

@test "UP-13: a caller that loses only the connection gets an error, and can ask again" {
	nodes 2
	serve n2 long -- sh -c 'echo begun; exec sleep 100'
	spawn bash -c 'cat n1/mnt/call/long/k >out 2>err'
	wait_for 5 grep -q begun out
	local server=$SERVER
	serve n2 echo -- sh -c 'cat; echo "$RINGFS_KEY"'
	[ "$(asks n1 echo)" = k ]
	ringfs keys add -m n1/mnt # cuts open connections some seconds later
	until grep -q 'Connection reset by peer' err; do
		[ "$(asks n1 echo)" = k ]
		sleep 0.02
	done
	[ "$(asks n1 echo)" = k ]
	kill -KILL "$server" # and its handler with it
}

@test "UP-11, UP-12, TR7: a request that had begun on a dead node is not repeated" {
	nodes 3
	for n in n1 n2 n3; do
		serve $n pay -- sh -c 'cat; echo >>runs; sleep 1; echo done'
	done
	spawn bash -c 'cat n1/mnt/call/pay/k >out 2>err'
	local caller=$!
	wait_for 5 test -s runs
	crash_node n2
	wait_for 5 gone "$caller"
	grep -q 'Connection reset by peer' err
	[ "$(wc -l <runs)" = 1 ]
	# n2's key is offered to an heir, which is asked from now on.
	wait_for 10 bash -c 'cat n1/mnt/call/pay/k | grep -q done'
}

@test "TR7: a repeatable request is repeated by the heir" {
	nodes 3
	for n in n1 n2 n3; do
		serve $n --repeatable pay -- \
			sh -c 'cat >"$RINGFS_KEY.$0"; echo >>runs; sleep 1; echo done' $n
	done
	{ echo question >&3; cat <&3 >out 2>err; } 3<>n1/mnt/call/pay/k &
	local caller=$!
	wait_for 5 test -s runs
	crash_node n2
	wait "$caller"
	[ "$(<out)" = "done" ]
	[ "$(wc -l <runs)" = 2 ]
	[ "$(cat k.n[13])" = question ]
}

all_have() { # FILE: 20 callers have their answers
	[ "$(grep -c 'has k' "$1")" = 20 ]
}

@test "R3: requests that only waited for a dead node are sent again" {
	nodes 3
	serve n2 pay -- sh -c 'echo >>runs; exec sleep 100'
	local server=$SERVER
	serve n3 pay -- sh -c 'echo "n3 has $RINGFS_KEY"'
	serve n1 pay -- sh -c 'echo "n1 has $RINGFS_KEY"'
	spawn bash -c 'cat n1/mnt/call/pay/k 2>err'
	wait_for 5 test -s runs
	# They wait for the only worker, and most of them on their own node.
	spawn bash -c 'for i in {1..20}; do cat n1/mnt/call/pay/k >>out & done; wait'
	wait_for 10 children_in_request $! 20
	sleep 0.3 # for the requests to travel
	crash_node n2
	wait_for 10 all_have out
	kill -KILL "$server" || true # with its handler, unless both have ended
	[ "$(wc -l <runs)" = 1 ]
}

@test "R3: a short request that was sent at once to a busy worker is sent again" {
	nodes 3
	serve n2 echo -- cat
	serve n2 pay -- sh -c 'echo >>runs; exec sleep 100'
	local server=$SERVER
	for n in n1 n3; do
		serve $n pay -- sh -c 'echo "$0 has $RINGFS_KEY: $(cat)"' $n
	done
	spawn bash -c 'cat n2/mnt/call/pay/k 2>err'
	wait_for 5 test -s runs
	wait_for 5 asks n1 echo
	spawn python3 -c 'if True: # without a pause after an answer
		import os
		def ask(cmd):
		    fd = os.open("n1/mnt/call/%s/k" % cmd, os.O_RDWR)
		    os.write(fd, b"hello")
		    print(os.read(fd, 100).decode(), flush=True)
		    os.close(fd)
		for cmd in "echo", "echo", "pay": ask(cmd)' >out
	wait_for 5 bash -c '(($(grep -c hello out) == 2))'
	sleep 0.3
	crash_node n2
	wait_for 10 grep -q 'has k: hello' out
	kill -KILL "$server" || true # with its handler, unless both have ended
	[ "$(wc -l <runs)" = 1 ]
}

@test "R1: waiting requests follow their key" {
	nodes 3
	mkfifo go
	serve n2 pay -- sh -c 'echo >>runs; read -r _ <go; echo "n2 has $RINGFS_KEY"'
	serve n3 pay -- sh -c 'echo "n3 has $RINGFS_KEY"'
	spawn bash -c 'cat n1/mnt/call/pay/k >first'
	wait_for 5 test -s runs
	spawn bash -c 'for i in {1..20}; do cat n1/mnt/call/pay/k >>second & done; wait'
	local caller=$!
	wait_for 10 children_in_request "$caller" 20 # they wait for the only worker
	sleep 0.3 # for the requests to travel
	rm n2/mnt/keys/k
	wait_for 5 touch n3/mnt/keys/k
	wait_for 5 owns n3 k
	echo >go
	wait_for 10 gone "$caller"
	[ "$(<first)" = "n2 has k" ]
	[ "$(sort second | uniq -c | tr -s ' ')" = " 20 n3 has k" ]
}

# Occupy n2's only handler of "pay" until a line is written to the FIFO "go".
occupy_handler() {
	mkfifo go
	serve n2 pay -- sh -c 'echo "$RINGFS_KEY" >>runs; [ "$RINGFS_KEY" != .n2 ] || read -r _ <go'
	wait_for 5 bash -c 'echo >n2/mnt/call/pay/.n2'
	wait_for 5 test -s runs
}

move_key_to_n1() {
	rm n2/mnt/keys/k
	wait_for 5 touch n1/mnt/keys/k
	sync n2/mnt/status
}

@test "R1: requests that wait on their caller's node follow their key" {
	nodes 2
	serve n1 pay -- sh -c 'echo "$(cat) from $RINGFS_FROM" | tee -a moved'
	wait_for 5 asks n1 pay .n1
	occupy_handler
	echo one-way >n2/mnt/call/pay/k
	exec 8<>n2/mnt/call/pay/k
	printf '%70000s' long >&8 # too long to wait for the first read
	move_key_to_n1
	echo >go
	[ "$(xargs <&8)" = "long from n2" ]
	exec 8>&-
	wait_for 5 grep -qx 'one-way from n2' moved
	[ "$(<runs)" = .n2 ]
	run ! grep one-way "$(log_of n2)"
}

key_owned_by() { # NODE: sets KEY to a name whose ring owner that is
	local i
	wait_for 10 bash -c "[ \$(readlink n2/mnt/route/job{1..100} | sort -u | wc -l) = 2 ]"
	for i in {1..100}; do
		[ "$(readlink "n2/mnt/route/job$i")" != "../peers/$1" ] || KEY=job$i
	done
}

@test "a one-way request for an unclaimed key is logged if a node without a handler claims it" {
	nodes 2
	occupy_handler
	run -1 bash -c 'echo >n2/mnt/call/pay/.n1' # its caller has the error
	key_owned_by n2
	echo >"n2/mnt/call/pay/$KEY"
	touch "n1/mnt/keys/$KEY"
	sync n2/mnt/status
	echo >go
	wait_for 5 grep "dropped a one-way request to 'pay' for '$KEY'.*not supported" "$(log_of n2)"
	[ "$(grep -c one-way "$(log_of n2)")" = 1 ]
	[ "$(<runs)" = .n2 ]
}

@test "a request that waits on its caller's node is handled if its job ends" {
	nodes 2
	local q=n2/mnt/queues/q key
	mkdir $q
	occupy_handler
	for key in returned parked removed kept; do
		touch $q/keys/$key
		echo >$q/call/pay/$key
	done
	exec 8<>$q/call/pay/parked
	printf '%70000s' long >&8 # too long to wait for the first read
	mv $q/owned/returned $q/recover/
	mv $q/owned/parked $q/parked/
	rm $q/owned/removed
	mv $q/owned/kept $q/done/
	echo >go
	wait_for 10 grep -qx kept runs
	run -1 cat <&8 # a caller that reads gets the error
	[[ $output == *"No route to host" ]]
	exec 8>&-
	[ "$(xargs <runs)" = ".n2 returned parked removed kept" ]
	run -1 cat $q/call/pay/kept
	[[ $output == *"No route to host" ]]
}

# Queue a one-way request on n2 for its job, and move that job to n1.
report_and_move() {
	local q=mnt/queues/q
	mkdir n2/$q
	touch n2/$q/keys/job
	echo >n2/$q/call/pay/job
	rm n2/$q/owned/job
	sync n1/mnt/status
	touch n1/$q/keys/job
	sync n2/mnt/status
}

@test "a job's one-way request stays if the key's next holder has no handler" {
	nodes 2
	occupy_handler
	report_and_move
	echo >go
	wait_for 10 grep -qx job runs
	run ! grep one-way "$(log_of n2)"
}

@test "a job's one-way request also stays if its node is upgraded meanwhile" {
	nodes 2
	occupy_handler
	report_and_move
	wait_for 10 ringfs upgrade -m n2/mnt
	echo >go
	wait_for 10 grep -qx job runs
	run ! grep one-way "$(log_of n2)"
}

@test "a job's one-way request goes to a handler of the key's next holder" {
	nodes 2
	serve n1 pay -- sh -c 'echo "$RINGFS_KEY" >>moved'
	wait_for 5 asks n1 pay .n1
	occupy_handler
	report_and_move
	echo >go
	wait_for 10 grep -qx job moved
	[ "$(<runs)" = .n2 ]
}

# Queue a one-way request on n2 for a key whose ring owner is n1, and finish the key.
report_and_finish() {
	key_owned_by n1
	touch "n2/mnt/keys/$KEY"
	echo >"n2/mnt/call/pay/$KEY"
	rm "n2/mnt/owned/$KEY"
}

@test "a one-way request for a finished key stays if the ring owner has no handler" {
	nodes 2
	occupy_handler
	report_and_finish
	echo >go
	wait_for 10 grep -qx "$KEY" runs
	run ! grep one-way "$(log_of n2)"
	run -1 bash -c "echo >n2/mnt/call/pay/$KEY" # a new request does not
	[[ $output == *": Operation not supported" ]]
}

@test "a one-way request for a finished key goes to a handler of the ring owner" {
	nodes 2
	serve n1 pay -- sh -c 'echo "$RINGFS_KEY" >>moved'
	wait_for 5 asks n1 pay .n1
	occupy_handler
	report_and_finish
	echo >go
	wait_for 10 grep -qx "$KEY" moved
	[ "$(<runs)" = .n2 ]
}

@test "a queued request waits while its node has no lease" {
	nodes 3
	for id in n1 n3; do serve $id pay -- sh -c 'echo "$RINGFS_KEY" >>runs'; done
	occupy_handler
	echo >n2/mnt/call/pay/k
	echo >n2/mnt/call/pay/.n2
	kill -STOP "$(pid_of n1)" "$(pid_of n3)"
	wait_for 20 test ! -e n2/mnt/owned/k
	echo >go
	wait_for 10 awk 'END { exit NR < 2 }' runs
	[ "$(xargs <runs)" = ".n2 .n2" ]
	echo >go
	kill -CONT "$(pid_of n1)" "$(pid_of n3)"
	run ! grep one-way "$(log_of n2)"
	wait_for 20 grep -qx k runs
}

@test "one-way requests that wait survive an upgrade, and are logged at a stop" {
	nodes 2
	occupy_handler
	echo >n1/mnt/call/pay/k
	wait_for 10 ringfs upgrade -m n1/mnt
	run ! grep one-way "$(log_of n1)"
	stop_node n1
	grep "dropped a one-way request to 'pay' for 'k'" "$(log_of n1)"
	echo >go
}

has_read() { # PID BYTES: from its standard input
	(($(awk '$1 == "pos:" { print $2 }' "/proc/$1/fdinfo/0") >= $2))
}

@test "serve stops a program that does not read if its long request is abandoned" {
	nodes 2
	serve n2 job -- sh -c '[ "$RINGFS_KEY" != k ] || { echo $$ >pid; exec sleep 1000; }'
	wait_for 5 asks n1 job .n2
	truncate -s 100M request
	spawn bash -c 'exec cat <request 1<>n1/mnt/call/job/k'
	local caller=$!
	wait_for 5 test -s pid
	wait_for 10 has_read "$caller" 780000 # more than both daemons buffer
	kill "$caller"
	wait_for 10 gone "$(<pid)"
	asks n1 job .n2
}

@test "a node that has answered another one can be upgraded, and answers again" {
	nodes 2
	serve n2 echo -- sh -c 'cat; echo "$RINGFS_KEY"'
	for i in 1 2 3; do
		wait_for 5 asks n1 echo
		wait_for 10 ringfs upgrade -m n2/mnt
	done
	[ "$(asks n1 echo)" = k ]
}

@test "TR9, R5: an incomplete request of a killed caller is dropped" {
	nodes 2
	serve n2 sum -- sh -c 'cat >part && cksum <part >>sums'
	wait_for 5 asks n1 sum
	rm sums
	mkfifo pipe
	exec 8<>pipe
	RINGFS_TEST=$BATS_TEST_TMPDIR "$RINGFS_BIN" call -m n1/mnt sum k \
		<pipe 3>&- &
	local caller=$!
	head -c 100000 /dev/zero >&8
	wait_for 5 test -s part
	kill -KILL "$caller"
	exec 8>&-
	asks n1 sum
	[ "$(wc -l <sums)" = 1 ]
}

@test "TR10: a frozen node counts as hung up" {
	nodes 3
	serve n2 slow -- sh -c 'echo >>runs; exec sleep 100'
	spawn bash -c 'cat n1/mnt/call/slow/k 2>err'
	wait_for 5 test -s runs
	kill -STOP "$(pid_of n2)"
	wait_for 10 grep -q 'Connection reset by peer' err
	kill -CONT "$(pid_of n2)"
	kill -KILL "$SERVER" # and its handler with it
}

have() { # N PID: PID has N children
	[ "$(pgrep -c -P "$2")" = "$1" ]
}

@test "long requests of one user do not keep other users from asking" {
	need root setpriv
	chmod o+x "$BATS_RUN_TMPDIR"
	start_node n1 --allow-other
	join_node n2 n1
	wait_for 10 touch n2/mnt/keys/k
	wait_for 10 [ -e n1/mnt/keys/k ]
	serve n2 slow -- sleep 100
	local server=$SERVER
	serve n2 who -- echo here
	spawn setpriv --reuid 12345 --regid 12345 --clear-groups \
		bash -c 'for i in {1..80}; do cat "$0" & done; wait' \
		"$PWD/n1/mnt/call/slow/k" 2>/dev/null
	wait_for 10 have 80 $!
	for i in 1 2 3; do [ "$(timeout 60 cat n1/mnt/call/who/k)" = here ]; done
	kill -KILL "$server" # and its handler with it
}

@test "many requests of one user do not keep those of others waiting on another node" {
	need root setpriv
	chmod o+x "$BATS_RUN_TMPDIR"
	start_node n1 --allow-other
	join_node n2 n1
	wait_for 10 touch n2/mnt/keys/{k,mine}
	wait_for 10 [ -e n1/mnt/keys/mine ]
	serve n2 slow -- sh -c 'echo "$RINGFS_KEY" >>ran; until [ -e go ]; do sleep 0.05; done'
	local server=$SERVER
	spawn setpriv --reuid 12345 --regid 12345 --clear-groups \
		bash -c 'for i in {1..80}; do cat "$0" & done; wait' \
		"$PWD/n1/mnt/call/slow/k"
	local asking=$!
	wait_for 10 have 80 $asking
	wait_for 10 test -e ran
	echo >n1/mnt/call/slow/mine # returns when the request is in the queue
	touch go
	wait "$asking"
	[ "$(wc -l <ran)" = 81 ]
	head -n 10 ran | grep -qx mine # one ran, 8 were waiting
	kill "$server"
	wait "$server" || true
}

@test "a conversation is closed to other users, also by a path from /proc" {
	need root setpriv
	chmod o+x "$BATS_RUN_TMPDIR"
	start_node n1 --allow-other
	serve n1 echo -- cat
	wait_for 5 asks n1 echo
	exec 8<>n1/mnt/call/echo/k
	echo secret >&8
	run -1 setpriv --reuid 12345 --regid 12345 --clear-groups cat /dev/fd/8
	[[ $output == *": Stale file handle" ]]
	[ "$(cat /dev/fd/8)" = secret ]
	exec 8>&-
}

@test "TR11: hundreds of callers take turns on a single worker" {
	nodes 2
	serve n2 turn -- sh -c 'cat'
	wait_for 5 asks n1 turn
	python3 - <<-'END'
		import os, threading
		answers = []
		def ask(i):
		    fd = os.open("n1/mnt/call/turn/k", os.O_RDWR)
		    os.write(fd, b"%d" % i)
		    answers.append(int(os.read(fd, 100)))
		    assert os.read(fd, 100) == b""
		    os.close(fd)
		callers = [threading.Thread(target=ask, args=(i,)) for i in range(200)]
		for c in callers: c.start()
		for c in callers: c.join()
		assert sorted(answers) == list(range(200)), answers
	END
}

@test "UP-5: a request can go to a member by name, or to all that serve a command" {
	nodes 3
	serve n1 where -- sh -c 'echo "$RINGFS_KEY is asked: $(cat)"; echo'
	serve n2 where -- sh -c 'cat; exit 3'
	wait_for 5 asks n3 where .n1
	[ "$(asks n3 where .n1)" = ".n1 is asked: " ]
	run -1 asks n3 where .n3
	[[ $output == *": Operation not supported" ]]
	run -1 asks n3 where .n4
	[[ $output == *": No such file or directory" ]]

	run --separate-stderr -1 ringfs call -m n3/mnt --all where <<<hi
	[ "$(sort <<<"$output")" = $'n1: \nn1: .n1 is asked: hi\nn2: hi' ]
	[[ $stderr == *"'n2': Input/output error (the handler has failed)" ]]
	run -69 ringfs call -m n3/mnt --all nosuch </dev/null
	[[ $output == *"(nobody serves this command"* ]]

	serve n1 slow -- true
	serve n3 slow -- sleep 100
	run --separate-stderr -124 ringfs call -m n2/mnt --all --timeout 1 slow \
		</dev/null
	[ "$output" = "n1: " ]
	[[ $stderr == *"'n3': no answer in 1 s" ]]
	kill -KILL "$SERVER" # and its handler with it
	crash_node n1
	wait_for 10 grep -q '^state dead' n2/mnt/peers/n1
	run -75 ringfs call -m n2/mnt --all slow </dev/null
	[[ $output == *"'n1': No route to host"* ]]
}

@test "UP-5: a request to a member needs no majority, one for a key does" {
	nodes 2
	serve n2 who -- echo here
	wait_for 5 asks n2 who
	crash_node n1
	wait_for 10 [ ! -e n2/mnt/owned/k ]
	run -1 asks n2 who
	[[ $output == *"Read-only file system" ]]
	[ "$(asks n2 who .n2)" = here ]
	run -75 ringfs call -m n2/mnt --all who </dev/null
	[[ $output == *"n2: here"* ]]
}
