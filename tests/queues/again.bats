#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Keys that are submitted again: by the command, by files and by records, on one
# node and on three.
# shellcheck disable=SC2016 # the commands' own variables
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse getfattr
	cd "$BATS_TEST_TMPDIR" || return
	: >runs
}

alone() { # SETTING...
	one_node
	export RINGFS=$M
	Q=$M/queues/q
	retry_on EPROTONOSUPPORT,EROFS ringfs queue q "$@"
}

# Each run adds its note to the file `runs`, and ends when there is a file go-NOTE.
gated_worker() { # OPTION...
	spawn "$RINGFS_BIN" work "$@" -- sh -c \
		'read -r note; echo "$note" >>runs; until [ -e "go-$note" ]; do sleep 0.05; done'
	WORKER=$!
}

end_worker() {
	kill "$WORKER"
	wait "$WORKER" || true
}

ran() { # NOTE...
	[ "$(xargs <runs)" = "$*" ]
}

@test "submit --again: one more run follows with the newest note, in a queue and at the top" {
	alone again=0
	for where in --queue=q --mount="$M"; do
		rm -f go-*
		: >runs
		ringfs submit "$where" --again --note 1 k
		ringfs submit "$where" --again --note 2 k
		run -1 ringfs submit "$where" --note refused k
		gated_worker "$where" --keep
		wait_for 10 ran 2
		ringfs submit "$where" --again --note 3 k
		echo '{"key": "k", "note": 4, "again": true}' | ringfs submit "$where" --jsonl -
		ringfs show "$where" k | grep -qE '^again +1$'
		touch go-2 go-4 go-5
		ringfs wait "$where" k
		ran 2 4
		ringfs submit "$where" --again --note 5 k
		ringfs wait "$where" k
		ran 2 4 5
		end_worker
		ringfs show "$where" k | grep -q resubmitted
	done
}

@test "a submission for a running key is in the backup, and runs after a restore" {
	alone again=1 backoff=0
	gated_worker -Q q
	ringfs submit -Q q --note old k
	wait_for 10 ran old
	ringfs submit -Q q --note new k
	ringfs backup saved
	touch go-old go-new
	end_worker
	stop_node a
	rm -r a/state
	: >runs
	start_node a --restore "$PWD/saved"
	gated_worker -Q q
	ringfs wait -Q q k
	[ "$(tail -n 1 runs)" = new ]
	end_worker
}

has_asked() { # PID: wait has had its first answer
	grep -q 'submitted=' "trace-$1"
}

@test "wait returns after the run for the latest earlier submission, despite later submissions" {
	need strace
	alone again=1
	gated_worker -Q q
	ringfs submit -Q q --note 1 k
	wait_for 10 ran 1
	ringfs submit -Q q --note 2 k
	: >trace-w
	spawn strace -fqq -e trace=read -s 300 -o trace-w \
		env ASAN_OPTIONS="${ASAN_OPTIONS-}:detect_leaks=0" "$RINGFS_BIN" wait -Q q k
	local waiter=$!
	wait_for 10 has_asked w
	touch go-1
	wait_for 10 ran 1 2
	wait_for 10 grep -q 'served=1:1' trace-w
	ringfs submit -Q q --note 3 k
	kill -0 $waiter
	touch go-2
	wait $waiter
	wait_for 10 ran 1 2 3
	touch go-3
	end_worker
}

@test "cancel parks a resubmitted key without another run, and retry uses the newest note" {
	alone again=1
	gated_worker -Q q
	ringfs submit -Q q --note 1 k
	wait_for 10 ran 1
	ringfs submit -Q q --note 2 k
	ringfs cancel -Q q k
	[ "$(cat "$Q/parked/k")" = 2 ]
	ran 1
	touch go-2
	ringfs retry -Q q k
	ringfs wait -Q q k
	ran 1 2
	end_worker
}

note_is() { # TEXT
	[ "$(cat "$Q/keys/k")" = "$1" ]
}

@test "again=1: a complete file in submit/ resubmits the key, and an incomplete one changes nothing" {
	need python3 setfattr
	alone again=1
	for i in {1..20}; do
		echo "$i" >"$Q/submit/k"
		wait_for 10 note_is "$i"
	done
	touch "$Q/submit/k"
	wait_for 10 note_is ''
	echo renamed >"$Q/submit/.t"
	mv "$Q/submit/.t" "$Q/submit/k"
	note_is renamed
	echo 'submit k' >"$Q/ctl"
	note_is ''
	# A child may still write, so only the last close of all completes the note.
	bash -c 'exec 4>"$0"; echo late >&4; mkfifo gate; cat gate & exec 4>&-; echo >gate; wait' "$Q/submit/k"
	wait_for 10 note_is late
	echo whole >"$Q/submit/k"
	wait_for 10 note_is whole

	run -137 bash -c 'exec >"$0"; echo half; kill -9 $$' "$Q/submit/k"
	run -137 bash -c '{ echo half; sh -c "kill -9 \$\$"; } >"$0"' "$Q/submit/k"
	run -1 bash -c 'head -c 70000 /dev/zero >"$0"' "$Q/submit/k"
	run -1 bash -c 'exec 4>"$0"; echo half >&4; setfattr -n user.ring.at -v abort /dev/fd/4' "$Q/submit/k"
	sync "$Q/status"
	note_is whole

	# Two at a time, each with its own attributes; the one that ends last counts.
	python3 - "$Q/submit/k" <<-'EOT'
		import os, sys
		with open(sys.argv[1], "w") as last:
		    last.write("last")
		    last.flush()
		    os.setxattr(last.fileno(), "user.ring.at", b"+1h")
		    with open(sys.argv[1], "w") as first:
		        first.write("first")
	EOT
	wait_for 10 note_is last
	[ "$(cat "$Q/status/delayed")" = 1 ]
}

@test "again=1: closing a file resubmits the key, even if the process has other open files of that name" {
	need python3
	alone again=1
	ringfs submit -Q q --note old k
	python3 - "$Q" <<-'EOT'
		import errno, os, sys
		def begin(note):
		    fd = os.open(sys.argv[1] + "/submit/k", os.O_WRONLY | os.O_CREAT)
		    os.write(fd, note)
		    return fd
		def note():
		    with open(sys.argv[1] + "/keys/k", "rb") as key:
		        return key.read()
		payload = open("k", "w")
		first, second, refused = begin(b"1"), begin(b"2"), begin(b"3")
		copy = os.dup(first)
		os.close(first)
		assert note() == b"old"
		os.close(copy)
		assert note() == b"1"
		os.close(second)
		assert note() == b"2"
		os.setxattr(sys.argv[1], "user.ring.closed", b"1")
		try:
		    os.close(refused)
		    sys.exit("the close has hidden a refusal")
		except OSError as error:
		    assert error.errno == errno.EROFS, error
	EOT
}

@test "again=1: a resubmission survives the withdrawal of the original submission" {
	alone again=1
	run -137 bash -c 'exec 4>"$0"; echo half >&4
		"$1" submit -Q q --note whole k 4>&- && kill -9 $$' "$Q/submit/k" "$RINGFS_BIN"
	wait_for 10 note_is whole
	wait_for 10 grep -qx 1 "$Q/status/waiting"
}

@test "again=1: an explicit priority of 0 takes effect, even while the key runs" {
	need setfattr
	alone again=1
	priority_is() { ringfs show -Q q k | grep -qE "^priority +$1\$"; }
	ringfs submit -Q q --priority 5 k
	ringfs submit -Q q k
	priority_is 5
	ringfs submit -Q q --priority 0 k
	priority_is 0
	ringfs submit -Q q --priority 5 k
	{ setfattr -n user.ring.priority -v 0 /dev/fd/5; } 5>"$Q/submit/k"
	wait_for 10 priority_is 0

	ringfs submit -Q q --priority 5 k other
	exec 5<>"$Q/next"
	ringfs submit -Q q --priority 7 k
	echo '{"key": "k", "priority": 0}' | ringfs submit -Q q --jsonl -
	mv "$Q/owned/k" "$Q/done/"
	exec 5>&-
	priority_is 0
	[ "$(ringfs list -Q q | xargs)" = "other k" ]
}

@test "submit --again says why it refuses a group or a dependency" {
	alone again=1
	ringfs submit -Q q --group a --note old k newer
	ringfs submit -Q q --after k newer
	run ! ringfs submit -Q q --after newer k
	[[ $output == *'would wait for itself'* ]]
	exec 5<>"$Q/next"
	run -1 ringfs submit -Q q --group b k
	[[ $output == *'cannot change its group while it runs'* ]]
	note_is old
	exec 5>&-
}

@test "again=1: O_EXCL, map and once get EEXIST, and a refusal reaches echo" {
	alone again=1
	ringfs submit -Q q --note old k
	run -1 bash -c 'set -C; echo new >"$0"' "$Q/submit/k"
	[[ $output == *'exist'* ]]
	run -1 bash -c 'echo "once k" >"$0"' "$Q/ctl"
	[[ $output == *'File exists' ]]
	note_is old
	rm "$Q/keys/k"
	for _ in 1 2; do
		echo item | ringfs map -Q q --resume -- sh -c 'echo "$0" >>runs'
	done
	[ "$(grep -c item runs)" = 1 ]
	ringfs queue q closed=1
	run -1 bash -c 'echo new >"$0"' "$Q/submit/item"
	[[ $output == *'Read-only file system' ]]
}

@test "a file that submits a key again outlasts an upgrade" {
	alone again=1
	ringfs submit -Q q --note old k
	exec 8>"$Q/submit/k"
	echo new >&8
	ringfs upgrade 8>&-
	note_is old
	exec 8>&-
	wait_for 10 note_is new
}

at() { # ID VERB ARG...
	RINGFS=$(mnt "$1") ringfs "${@:2}"
}

@test "1,000 submissions of one name from three nodes, while it runs and as it ends" {
	need python3
	cluster 3
	insist at n1 queue q again=1 attempts=0
	# Each node sends its share of the numbers, in rising order, ten at a time.
	cat >produce.py <<-'EOT'
		import errno, os, sys, time
		mount, node, first, last = sys.argv[1], *map(int, sys.argv[2:])
		ctl = os.open(mount + "/queues/q/ctl", os.O_RDWR)
		def submit(notes):
		    os.write(ctl, b"records\n" + b"".join(b"submit key=1:k note=5:%04d\n\n" % n for n in notes))
		    try:
		        answer = os.read(ctl, 4096)
		    except OSError as error:  # the node has lost contact for a moment
		        assert error.errno in (errno.EROFS, errno.ETIMEDOUT, errno.EAGAIN)
		        return False
		    assert answer == b"ok k\0" * len(notes), answer
		    return True
		notes = range(first + node, last + 1, 3)
		for i in range(0, len(notes), 10):
		    while not submit(notes[i:i + 10]):
		        time.sleep(0.1)
	EOT
	produce() { # FIRST LAST
		local k pids=() pid
		for k in 1 2 3; do
			wait_for 10 at n$k queue q
			spawn python3 produce.py "$(mnt n$k)" $((k - 1)) "$@"
			pids+=($!)
		done
		for pid in "${pids[@]}"; do wait "$pid"; done
	}
	insist at n1 submit -Q q --note 0 k
	spawn "$RINGFS_BIN" work -m "$(mnt n2)" -Q q -j 2 -- sh -c \
		'read -r note; echo "$note" >>runs; until [ -e go ]; do sleep 0.05; done'
	WORKER=$!
	wait_for 20 test -s runs
	produce 1 500
	touch go
	at n1 wait -Q q k
	[[ $(tail -n 1 runs) =~ ^0(498|499|500)$ ]]
	produce 501 1000
	at n3 wait -Q q k
	[[ $(tail -n 1 runs) =~ ^(0998|0999|1000)$ ]]
	[ "$(tail -n 1 runs)" = "$(cat "$(mnt n3)/queues/q/done/k")" ]
	awk '$1 < last[$1 % 3] { print "an older note follows: " $1; exit 1 } { last[$1 % 3] = $1 }' runs
	end_worker
	wait_for 20 agree n1 n2 n3
}

# A customer's data is a number in the folder `db`, which a job copies to `synced`.
# Each customer has two jobs; the lock shows whether they ever meet.
sync_worker() { # ID
	spawn "$RINGFS_BIN" work -m "$(mnt "$1")" -Q sync -j 4 -- sh -c '
		exec 9>"locks/$RINGFS_GROUP"
		flock -n 9 || echo "$0" >>overlaps
		read -r version
		sleep 0.02
		echo "$version" >"synced/$0"
		echo "$0" >>runs' 2>>workers.log
	WORKERS[$1]=$!
}

goes_on() {
	local n
	n=$(($(wc -l <runs) + 30))
	wait_for 60 bash -c '(($(wc -l <runs) > $0))' $n
}

@test "100 customers change at random, and each one's last change is synced, one at a time" {
	need python3
	declare -A WORKERS=()
	cluster 3
	local first follower third id
	first=$(leader n1)
	read -r follower third < <(others 3 "$first" | xargs)
	insist at "$third" queue sync group_limit=1 again=1 attempts=0
	mkdir db synced locks
	# A change is repeated, on any node, until one has confirmed it.
	cat >change.py <<-'EOT'
		import json, os, random, subprocess, sys, time
		program, *mounts = sys.argv[2:]
		random.seed(sys.argv[1])
		version = 0
		while not os.path.exists("enough"):
		    lines = []
		    for customer in range(100) if version == 0 else random.choices(range(100), k=10):
		        version += 1
		        key = f"{random.choice(['profile', 'orders'])}-{customer}"
		        with open("db/" + key, "w") as db:
		            print(version, file=db)
		        lines.append(json.dumps({"key": key, "group": f"customer-{customer}", "note": version}))
		    while subprocess.run([program, "submit", "-m", random.choice(mounts), "-Q", "sync", "--jsonl", "-"],
		                         input="\n".join(lines).encode(), stderr=subprocess.DEVNULL).returncode:
		        time.sleep(0.05)
		    time.sleep(0.1)
	EOT
	echo "seed ${SEED:=$RANDOM}"
	spawn python3 change.py "$SEED" "$RINGFS_BIN" "$(mnt n1)" "$(mnt n2)" "$(mnt n3)"
	local producer=$!
	for id in n1 n2 n3; do sync_worker $id; done

	goes_on
	kill -KILL "${WORKERS[$third]}"
	wait "${WORKERS[$third]}" || true
	sync_worker "$third"
	goes_on
	crash_node "$follower"
	goes_on
	kill "${WORKERS[$follower]}" 2>/dev/null || true
	wait "${WORKERS[$follower]}" || true
	back "${follower#n}"
	wait_for 30 is_ok "$follower"
	sync_worker "$follower"
	goes_on
	first=$(leader "$third")
	crash_node "$first"
	goes_on
	touch enough
	wait $producer

	at "$(others 3 "$first" | head -n 1)" wait -Q sync
	kill "${WORKERS[@]}" 2>/dev/null || true
	wait "${WORKERS[@]}" || true
	diff -r db synced
	[ ! -e overlaps ] || fail "two at a time: $(cat overlaps)"
	(($(wc -l <runs) > $(find db -type f | wc -l)))
}
