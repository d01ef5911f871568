#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The tree of queues (ringfs-queue.5), through plain system calls.
# shellcheck disable=SC2016 # inner shells and perl have their own variables

load ../helper

local_setup() {
	need fuse perl
	T=$BATS_TEST_TMPDIR
	cd "$T" || return
}

local_teardown() {
	cd /
}

# Make the queue q, which becomes the working directory. The level that it needs
# comes a moment after the start.
enter_queue() {
	retry_on EPROTONOSUPPORT,EROFS mkdir "$T/a/mnt/queues/q"
	Q=$T/a/mnt/queues/q
	cd "$Q" || return
}

one_queue() { # [ARG...]
	one_node "$@"
	enter_queue
}

# Three nodes; q is $Q on node a, and $B on node b.
shared_queue() {
	one_node
	join_node b a
	join_node c a
	wait_for 20 grep -qx 'voters 3' "$M/status/quorum"
	enter_queue
	B=$T/b/mnt/queues/q
	wait_for 10 test -d "$B"
}

get() { # FILE WORD
	getfattr --absolute-names --only-values -n "user.ring.$2" "$1"
}

put() { # FILE WORD VALUE
	setfattr -n "user.ring.$2" -v "$3" "$1"
}

has() { # FILE WORD VALUE
	[ "$(get "$1" "$2")" = "$3" ]
}

counts() { # FILE NUMBER
	[ "$(<"$Q/status/$1")" = "$2" ]
}

submit() { # KEY...: returns when they wait
	local k
	for k; do
		echo "note of $k" >"$Q/submit/$k"
		wait_for 10 test -e "$Q/recover/$k"
	done
}

in_order() {
	ls -U "$Q/recover" | paste -sd " "
}

refused() { # TEXT COMMAND...
	run ! "${@:2}"
	[[ $output == *"$1"* ]] || fail "'$1' is not in: $output"
}

try_next() { # prints the note of the next key, without waiting
	perl -MFcntl -e 'sysopen F, "next", O_RDWR | O_NONBLOCK or die "$!\n"; print <F>'
}

record() { # WORD [NAME=VALUE...]
	local field value
	printf %s "$1"
	for field in "${@:2}"; do
		value=${field#*=}
		printf ' %s=%d:%s' "${field%%=*}" ${#value} "$value"
	done
	echo
}

batch() { # CTL: carries out the records of standard input
	local fd
	exec {fd}<>"$1"
	{ echo records && cat; } >&$fd
	tr '\0' '\n' <&$fd || return
	exec {fd}>&-
}

# The worker of the manual. It appends each key and its note to $T/worked.
start_worker() { # [QUEUE]
	spawn bash -c 'cd "$0" && while { k=$(getfattr --only-values -n user.ring.key /dev/fd/3)
		echo "$k: $(cat <&3)" >>"$1" && mv "owned/$k" done/; :; } 3<>next; do :; done' \
		"${1:-$Q}" "$T/worked" 2>/dev/null
	WORKER=$!
}

end() { # PID...
	kill -9 "$@"
	wait "$@" 2>/dev/null || true
}

# A session on descriptor 7, whose records are copied to $T/session.
start_session() {
	exec 7<>ctl
	echo worker >&7
	spawn bash -c 'exec cat <&7 >"$0"' "$T/session"
	READER=$!
}

end_session() {
	exec 7>&-
	end $READER
}

says() { # PATTERN
	wait_for 10 grep -aqE "$1" "$T/session"
}

start_watch() { # DIR...
	wait_for 10 has_announced "$M"
	spawn inotifywait -m --format '%w %e %f' -e create,delete,modify "$@" \
		>"$T/events" 2>"$T/watching"
	WATCHER=$!
	wait_for 10 grep -q established "$T/watching"
}

heard() { # LINE
	wait_for 10 grep -qxF "$1" "$T/events"
}

upgrade() {
	retry_on EBUSY "$RINGFS_BIN" upgrade -m "$M"
}

# ---- Queues ----

@test "mkdir makes a queue with fixed entries, and rmdir removes an empty one" {
	one_queue
	local name
	for name in keys owned recover release parked "done" submit status; do [ -d $name ]; done
	[ -f ctl ]
	[ -f next ]
	[ ! -e peers ]
	[ ! -e "$M/next" ]
	[ "$(ls "$M/queues")" = q ]
	[ "$(stat -c %i keys)" != "$(stat -c %i "$M/keys")" ]
	refused 'File exists' mkdir "$Q"
	refused 'Invalid argument' mkdir "$M/queues/.q"
	refused 'not permitted' touch "$M/queues/file"
	refused 'not permitted' mkdir sub
	refused 'not permitted' rmdir keys
	refused 'not permitted' rm next
	refused 'not permitted' mv "$Q" "$M/queues/r"
	submit k
	refused 'not empty' rmdir "$Q"
	mv recover/k done/
	rmdir "$Q"
	[ -z "$(ls "$M/queues")" ]
	refused 'No such file' touch submit/late
	mkdir "$Q"
	[ -z "$(ls "$Q/done")" ]
}

@test "removing a queue removes its scratch files and frees their quota" {
	one_queue
	touch submit/.{1..2048}
	run -1 grep 'reached the limit' "$M/status/log"
	refused 'No space' touch "$M/submit/.more"
	grep "user $UID has reached the limit of 2048 scratch files" "$M/status/log"
	exec 7<>submit/.1
	cd submit
	rmdir "$Q"
	touch "$M/submit/.more"
	refused 'No such file' touch .late
	echo open >&7
	exec 7>&-
}

@test "the same name is a different key in each queue, and keys cannot move between queues" {
	one_queue
	mkdir ../r
	echo one >keys/k
	echo two >../r/keys/k
	echo top >"$M/keys/k"
	[ "$(cat owned/k ../r/owned/k "$M/owned/k" | xargs)" = "one two top" ]
	refused 'not permitted' mv owned/k ../r/done/
	refused 'not permitted' mv owned/k "$M/done/"
	echo new >owned/.k
	[ ! -e ../r/owned/.k ]
	mv owned/.k owned/k
	echo "finish k" >../r/ctl
	[ "$(cat keys/k "$M/keys/k" | xargs)" = "new top" ]
	[ ! -e ../r/keys/k ]
	refused 'Invalid argument' bash -c 'echo drain >ctl'
}

@test "the policy is in attributes, and a wrong value changes nothing" {
	one_queue
	put . limit 10
	put . backoff 30s..6h
	refused 'Invalid argument' put . limit many
	refused 'Invalid argument' put . rate 5
	refused 'not supported' put . colour red
	has . limit 10
	getfattr -d . | grep -qx 'user.ring.backoff="30s..6h"'
	setfattr -x user.ring.limit .
	has . limit none
	submit k
	put . paused 1
	[ -z "$(ls recover)" ]
	refused 'temporarily unavailable' try_next
	put . paused 0
	[ "$(try_next)" = "note of k" ]
}

@test "reading the whole tree takes no key" {
	one_queue
	submit k
	tar -cf "$T/tar" -C "$M" queues
	grep -r 'note of' "$M/queues"
	[ -z "$(cat next)" ]
	refused 'not permitted' bash -c 'echo >next'
	has keys/k state offered
	has keys/k attempt 1
}

# ---- Attributes of keys ----

@test "recover/ lists keys in start order, which the attributes priority, at and after change" {
	one_queue
	submit c a b
	[ "$(in_order)" = "c a b" ]
	put keys/b priority 5
	put keys/c at +1h
	[ "$(in_order)" = "b a" ]
	has keys/c state delayed
	put keys/b after a
	has keys/b state blocked
	has keys/b after a
	refused 'Invalid argument' put keys/a priority 1001
	refused 'Invalid argument' put keys/a at 2027-02-30
	refused 'Invalid argument' put keys/a after x/y/z
	refused 'No such process' put keys/a after typo
	refused 'Too many levels' put keys/a after b
	refused 'not supported' put keys/a token 1
	mv recover/a owned/
	refused busy put keys/a priority 1
	mv owned/a done/
	put keys/c at @1
	[ "$(in_order)" = "b c" ]
	[ "$(get done/a history | cut -f 1,2,5 | xargs)" = "0 a submitted 1 a succeeded" ]
}

# ---- Submitting ----

@test "a key joins its queue at the last close, with its note and attributes" {
	one_queue
	exec 7>submit/k
	put /dev/fd/7 priority 7
	refused 'not supported' put submit/k token 5
	refused 'not supported' setfattr -n user.other -v 1 submit/k
	echo one >&7
	put submit/k item k
	echo two >&7
	[ -z "$(ls recover)" ]
	refused 'File exists' touch submit/k
	exec 7>&-
	wait_for 10 test -e recover/k
	[ "$(cat keys/k)" = $'one\ntwo' ]
	has keys/k priority 7
	has keys/k item k
	refused 'File exists' bash -c 'echo x >submit/k'
}

@test "all the usual ways of making a file submit it" {
	one_queue
	head -c 65536 /dev/urandom >"$T/note"
	touch submit/touch
	: >submit/empty
	cp "$T/note" submit/cp
	install -m 600 "$T/note" submit/install
	cp -p "$T/note" submit/.tmp
	mv submit/.tmp submit/mv
	wait_for 10 counts waiting 5
	for k in cp install mv; do cmp "$T/note" keys/$k; done
}

@test "a refused attribute withdraws the key" {
	one_queue
	local wrong
	for wrong in 'at tomorrow' 'priority 1001' 'after a/b/c' 'prio 1'; do
		exec 7>submit/k
		run ! put submit/k "${wrong% *}" "${wrong#* }"
		run ! bash -c 'echo note >&7'
		exec 7>&-
		wait_for 10 test ! -e keys/k
	done
	counts waiting 0
}

@test "a lagging node finds a new queue at once, and lookups on a partitioned node do not hang" {
	shared_queue
	local i
	for i in {1..30}; do
		mkdir "../y$i"
		echo x >"$B/../y$i/submit/k"
	done
	kill -STOP "$(pid_of b)" "$(pid_of c)"
	refused 'No such file' timeout 20 stat ../none
	wait_for 20 grep -qx isolated "$M/status/state"
	refused 'No such file' timeout 20 stat ../none
	run -0 ringfs queues -m "$T/a/mnt"
	kill -CONT "$(pid_of b)" "$(pid_of c)"
	[[ $output == *"out of date"*y30* ]]
}

@test "retry, or removing its time, starts a delayed key now" {
	one_queue
	put . backoff 1h..1h
	submit failed
	mv recover/failed owned/
	mv owned/failed recover/
	ringfs submit --at +1h later removed
	counts delayed 3
	[[ $(ringfs queues) == *"q  "*delayed* ]]
	[[ $(ringfs status) == *$'\nscope '*"top level"*$'\nkeys 0\n'* ]]
	ringfs retry failed later
	setfattr -x user.ring.at keys/removed
	[ "$(in_order)" = "failed later removed" ]
	has keys/failed attempts 1
	refused '(offered); only a key that is parked' ringfs retry later
	ringfs submit --after later blocked
	ringfs cancel failed later removed
	[ "$(jq -r .state status/json)" = parked ]
}

@test "a create in submit/ does not wait for a commit, and only one of two nodes gets the name" {
	shared_queue
	run -0 perl -e 'open A, ">$ARGV[0]" and open B, ">$ARGV[1]" or die "open: $!";
		syswrite A, "a" or die; close A or die;
		print syswrite(B, "b") ? "wrote" : $!, close(B) ? ", closed" : ", $!"' \
		submit/k "$B/submit/k"
	[ "$output" = "File exists, File exists" ]
	wait_for 10 test -e "$B/recover/k"
	[ "$(cat "$B/keys/k")" = a ]
}

@test "without a majority, submitting fails and leaves nothing, and workers wait" {
	shared_queue
	start_worker
	wait_for 10 counts workers 1
	kill -STOP "$(pid_of b)" "$(pid_of c)"
	run -1 bash -c 'echo lost >submit/k'
	wait_for 20 grep -qx isolated "$M/status/state"
	refused 'Read-only' touch submit/l
	kill -CONT "$(pid_of b)" "$(pid_of c)"
	retry_on EROFS,ETIMEDOUT bash -c 'echo again >submit/k'
	wait_for 30 test -e done/k
	[ "$(<"$T/worked")" = "k: again" ]
	[ -z "$(ls keys)" ]
	end $WORKER
}

@test "a ctl batch submits keys with notes and attributes, and returns a result for each key" {
	one_queue
	run -0 batch ctl < <(
		record submit key=a $'note=two\nlines' item=a
		record submit key=b priority=9
		record submit key=c after=a after=b
		record submit key=d at=never
		record submit key=e after=typo
		record submit key=.f
		record submit key=a
	)
	[ "$(xargs <<<"$output")" = "ok a ok b ok c EINVAL d ESRCH e EINVAL .f EEXIST a" ]
	[ "$(in_order)" = "b a" ]
	[ "$(cat keys/a)" = $'two\nlines' ]
	has keys/c after $'a\nb'
	refused 'Invalid argument' batch ctl < <(record submit key=x && echo 'submit key=9:y')
	[ ! -e keys/x ]
	echo "cancel b" >ctl
	has parked/b cancelled 1
	run -0 batch "$M/ctl" < <(record submit key=t note=top at=+1h && record submit key=u priority=1)
	[ "$(xargs <<<"$output")" = "ok t EOPNOTSUPP u" ]
	has "$M/keys/t" state delayed
	[ "$(cat "$M/keys/t")" = top ]
}

# ---- Taking ----

@test "the worker of the manual gets the keys of another node in order" {
	shared_queue
	submit 1 2 3
	put keys/3 priority 1
	start_worker "$B"
	wait_for 10 counts "done" 3
	wait_for 10 counts workers 1
	echo late >submit/4
	wait_for 10 counts "done" 4
	diff - "$T/worked" <<-'EOT'
		3: note of 3
		1: note of 1
		2: note of 2
		4: late
	EOT
	rmdir "$Q"
	wait_for 10 gone $WORKER
}

@test "each open of next has its own key, which its last close gives back" {
	one_queue
	submit a b c
	exec 7<>next 8<>next
	has /dev/fd/7 key a
	has /dev/fd/8 key b
	[ "$(cat <&7)" = "note of a" ]
	echo more >&7
	[ "$(cat keys/a)" = $'note of a\nmore' ]
	run -1 flock -n owned/a true
	put /dev/fd/8 at +1h
	exec 7>&- 8>&-
	wait_for 10 has keys/a error 'its worker has ended'
	wait_for 10 has keys/b state delayed
	has keys/b attempts 0
	[ "$(in_order)" = "a c" ]
}

@test "workers that are killed while they wait, or as they are served, lose no key" {
	one_queue
	local i pids=()
	put . attempts 0
	put . backoff 1ms..1ms
	spawn bash -c 'exec 7<>next'
	wait_for 10 counts workers 1
	end $!
	wait_for 10 counts workers 0
	submit first
	has keys/first attempt 1
	mv recover/first done/
	for i in {1..20}; do
		spawn perl -e 'open F, "+<next"; sleep 50'
		pids+=($!)
	done
	wait_for 10 counts workers 20
	for i in {1..20}; do
		touch submit/$i &
		end "${pids[i - 1]}"
		wait $!
	done
	wait_for 10 counts waiting 20
	counts workers 0
}

@test "rmdir of a queue with active producers and a worker loses no submitted key" {
	one_queue
	cd "$T"
	start_worker
	# The queue is empty for a moment after each key.
	spawn bash -c 'for ((i = 0; ; i++)); do
		echo $i >"$0/submit/$i" || exit 0; echo $i >>"$1"
		while [ -e "$0/keys/$i" ]; do sleep 0.02; done; done' \
		"$Q" "$T/submitted" 2>/dev/null
	local producer=$!
	wait_for 10 grep -qx 2 submitted
	timeout 50 perl -e 'select undef, undef, undef, 0.002 until rmdir $ARGV[0]' "$Q"
	wait $producer
	wait_for 10 gone $WORKER
	diff submitted <(cut -d : -f 1 worked)
}

@test "a session takes keys, reports their results, and is notified of changes by others" {
	one_queue
	submit a b c d e
	start_session
	says '^policy '
	record want n=5 >&7
	says '^key key=1:e '
	local -A token
	for k in a b c d e; do token[$k]=$(get owned/$k token); done
	for k in a b c d; do record begin token=${token[$k]}; done >&7
	record keep token=${token[a]} >&7
	record park token=${token[b]} why=broken status=-9 stderr=oops >&7
	says "^done token=.:${token[b]} errno=1:0 parked"
	[ -e done/a ]
	has parked/b stderr oops
	[ "$(get parked/b history | tail -n 1 | cut -f 5-)" = $'failed\t-9\tbroken' ]
	echo "cancel c" >ctl
	says "^release token=.*:${token[c]} cancelled"
	rm owned/c
	says "^lost token=.*:${token[c]} finished=1:1$"
	refused Stale bash -c 'cat >&7' < <(record begin token=${token[c]})
	refused 'Invalid argument' bash -c 'echo "want n=x" >&7'
	refused 'No space' bash -c 'cat >&7' < <(record want n=5000)
	record count >&7
	says '^counts waiting=.* parked=1:1'
	end_session
	wait_for 10 counts waiting 2
	has keys/d attempts 1
	has keys/e attempts 0
}

@test "a session cannot pile up requests without limit" {
	one_queue
	start_session
	refused 'No space' perl -e 'open F, ">&=7"; syswrite F, "count\n" x 17000 or die "$!\n"'
	says '^counts '
	retry_on ENOSPC bash -c 'echo rest >&7'
	refused 'No space' perl -e 'open F, ">&=7"; syswrite F, "want n=4:4096\nrest\n" x 5 or die "$!\n"'
	record want n=4096 >&7
	end_session
}

@test "stopping the daemon unblocks waiting workers and sessions" {
	one_queue
	start_worker
	start_session
	record want n=2 >&7
	wait_for 10 counts workers 3
	cd "$T"
	stop_node a
	wait_for 10 gone $WORKER
	wait_for 10 gone $READER
	exec 7>&-
}

# ---- Events ----

@test "watchers get events for queues and keys that another node has changed" {
	shared_queue
	cd "$T/b/mnt"
	start_watch queues queues/q/{keys,recover,done,status}
	cd "$Q" || return
	submit k
	heard 'queues/q/recover/ CREATE k'
	heard 'queues/q/keys/ CREATE k'
	heard 'queues/q/status/ MODIFY json'
	mv recover/k done/
	heard 'queues/q/recover/ DELETE k'
	heard 'queues/q/done/ CREATE k'
	mkdir ../r
	heard 'queues/ CREATE,ISDIR r'
	rmdir ../r
	heard 'queues/ DELETE,ISDIR r'
	[ "$(ls "$T/b/mnt/queues")" = q ]
	end $WATCHER
}

@test "no inotify events are raised for a directory that the kernel has never looked up" {
	one_queue
	local herald before
	herald=$(herald_of a)
	switches() { cat /proc/"$herald"/task/*/status | awk '/^voluntary/ { n += $2 } END { print n }'; }
	before=$(switches)
	batch ctl < <(for i in {1..1000}; do echo "submit key=${#i}:$i"; done) >/dev/null
	start_watch "$M/owned"
	echo "claim last" >"$M/ctl"
	heard "$M/owned/ CREATE last"
	(($(switches) - before < 100))
	end $WATCHER
}

# ---- Users ----

@test "members of the group submit and work, others cannot even read" {
	need root setpriv
	chmod a+x "$BATS_RUN_TMPDIR"
	one_queue --group 23456 --allow-other
	as() { setpriv --reuid "$1" --regid "$1" --groups "$2" bash -c "$3"; }
	refused 'Permission denied' as 12345 1 'mkdir ../r'
	refused 'Permission denied' as 12345 1 'touch submit/k'
	refused 'Permission denied' as 12345 1 'exec 7<>next'
	refused 'Permission denied' as 12345 1 'setfattr -n user.ring.paused -v 1 .'
	refused 'not permitted' as 12346 23456 'setfattr -n user.ring.paused -v 1 .'
	refused 'not permitted' as 12346 23456 'rmdir ../q'
	as 12346 23456 'mkdir ../r && setfattr -n user.ring.paused -v 1 ../r && rmdir ../r'
	as 12346 23456 'echo note >submit/k && setfattr -n user.ring.priority -v 1 keys/k'
	refused 'not permitted' as 12347 23456 'setfattr -n user.ring.priority -v 2 keys/k'
	refused 'Permission denied' as 12345 1 'cat keys/k'
	as 12347 23456 'exec 7<>next && mv owned/k done/'
	refused 'No space' as 12346 23456 'exec 7<>ctl; printf "worker\nwant n=4:4000\n" | cat >&7'
}

@test "the user who made a queue may act on all its keys" {
	need root setpriv
	chmod a+x "$BATS_RUN_TMPDIR"
	cp "$RINGFS_BIN" "$T/ringfs"
	one_queue --group 23456 --allow-other
	as() { setpriv --reuid "$1" --regid "$1" --groups 23456 bash -c "$2"; }
	as 12346 'mkdir ../r'
	cd ../r
	as 12347 'touch keys/{a,b,c,d} && mv owned/{a,b} parked/'
	refused 'who made the queue' as 12348 "$T/ringfs retry a"
	refused 'who made the queue' as 12348 "$T/ringfs queue r paused=1"
	refused 'usermod -aG 23456' setpriv --reuid 12345 --regid 1 --clear-groups \
		"$T/ringfs" work -- true
	as 12346 "$T/ringfs retry a && $T/ringfs cancel a && rm parked/b owned/c"
	as 12346 'printf "cancel d\n" >ctl && rm release/d'
	[ "$(ls parked | paste -sd " ")" = "a d" ]
	as 12347 "touch $M/keys/top"
	refused 'not permitted' as 12346 "rm $M/keys/top"
}

# ---- Upgrades ----

@test "an upgrade keeps open files, waiting callers and watchers" {
	one_queue
	submit held
	exec 8<>next 9>submit/draft
	echo one >&9
	echo scratch >owned/.s
	start_worker 8>&- 9>&-
	start_session 8>&- 9>&-
	record want n=1 >&7
	start_watch parked 7>&- 8>&- 9>&-
	wait_for 10 counts workers 3
	upgrade
	wait_for 10 counts workers 3
	has /dev/fd/8 key held
	[ "$(cat owned/.s)" = scratch ]
	echo two >&9
	exec 9>&-
	touch submit/other
	says '^key key='
	wait_for 10 test -s "$T/worked"
	grep -q '^two' "$T/worked" "$T/session"
	exec 8>&-
	wait_for 10 test -e done/held
	end $WORKER
	end_session
	submit last
	echo "cancel last" >ctl
	heard 'parked/ CREATE last'
	end $WATCHER
}
