#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# model/: values that all nodes know, changed by the programs that people use.

load ../helper
load ../hosts

local_setup() {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() {
	cd /
}

nodes() { # N: n1, n2 ... in one cluster
	local i
	start_node n1
	for ((i = 2; i <= $1; i++)); do join_node "n$i" n1; done
}

is() { # ID NAME VALUE
	[ "$(cat "$1/mnt/model/$2")" = "$3" ]
}

# What happens in model/ of node ID, until a file "end" comes there.
watch() { # ID
	wait_for 10 has_announced "$1/mnt"
	spawn inotifywait -me create -e delete -e moved_to -e modify -e close_write \
		--format '%e %f' "$1/mnt/model" >"$1.events" 2>"$1.watch"
	WATCH=$!
	wait_for 10 grep -q established "$1.watch"
}

# Sets $output. It cannot be called with `run`, whose subshell cannot wait for $WATCH.
watched() { # ID: the events so far
	wait_for 10 has_announced "$1/mnt"
	echo >"$1/mnt/model/end"
	wait_for 5 grep -q end "$1.events"
	kill "$WATCH"
	wait "$WATCH" || true
	output=$(grep -v end "$1.events") || true
}

@test "TV1: a value is on all nodes a moment later, and sed -i changes it" {
	nodes 3
	echo 250 >n1/mnt/model/limit
	wait_for 2 is n3 limit 250
	sed -i s/250/300/ n2/mnt/model/limit
	wait_for 2 is n1 limit 300
	run -0 ls n1/mnt/model n2/mnt/model n3/mnt/model
	[ "$(grep -c limit <<<"$output")" = 3 ]
	run -1 grep sed <<<"$output"
	[ "$(getfattr --only-values -n user.ring.source n3/mnt/model/limit)" = n2 ]
	rm n3/mnt/model/limit
	wait_for 2 [ ! -e n1/mnt/model/limit ]
}

# Run COMMAND, and increment the variable COUNTER if it takes MS or longer.
count_if_slow() { # COUNTER MS COMMAND...
	local -n counter=$1
	local begin=${EPOCHREALTIME/./}
	"${@:3}"
	((${EPOCHREALTIME/./} - begin < $2 * 1000)) || counter=$((counter + 1))
}

# Other nodes do see a name that lasts for 100 ms, and a gap of 500 ms.
# bats test_tags=timed
@test "TV2: sed -i, mv, install and sort -o show others neither a gap nor a temporary name" {
	local n_long_names=0 n_long_gaps=0
	nodes 2
	echo 0 >n1/mnt/model/limit
	wait_for 2 is n2 limit 0
	watch n2
	spawn bash -c 'while v=$(<n2/mnt/model/limit) && [ -n "$v" ]; do
		[ ! -e stop ] || exit 0; done; echo "read: [$v]"; exit 1'
	reader=$!
	for i in {1..40}; do
		count_if_slow n_long_names 100 sed -i "s/.*/s$i/" n1/mnt/model/limit
		echo "m$i" >f
		count_if_slow n_long_gaps 500 mv f n1/mnt/model/limit
		echo "i$i" >f
		count_if_slow n_long_gaps 500 install f n1/mnt/model/limit
		sort -o n1/mnt/model/limit n1/mnt/model/limit
	done
	wait_for 2 is n2 limit i40
	touch stop
	wait "$reader" || ((n_long_gaps > 0))
	watched n2
	grep -q CLOSE_WRITE <<<"$output"
	# The event of the first value may have come after the watch was set.
	output=${output#$'CREATE limit\n'}
	(($(grep -c '^CREATE sed' <<<"$output") <= n_long_names))
	(($(grep -cE '^(CREATE|DELETE) limit$' <<<"$output") <= 2 * n_long_gaps))
	run -1 grep -vE '^(CREATE|DELETE|MODIFY|CLOSE_WRITE,CLOSE) (limit|sed.*)$' <<<"$output"
}

# In these two tests nobody may look into model/ of n2 before the event.
@test "the first value that arrives after the start is announced" {
	nodes 2
	watch n2
	echo 1 >n1/mnt/model/first
	wait_for 10 grep -qx 'CREATE first' n2.events
	watched n2
}

n_announced() { # ID
	wait_for 10 has_announced "$1/mnt"
	sed -n 's/^ringfs_herald_announced_total //p' "$1/mnt/status/metrics.prom"
}

@test "a node raises no events in model/ until that is looked up" {
	local before
	nodes 2
	before=$(n_announced n2)
	echo 1 | tee n1/mnt/model/v{1..200}
	# A node that shows a key has the values that were written before its claim.
	wait_for 20 touch n1/mnt/keys/after
	wait_for 20 test -e n2/mnt/keys/after
	(($(n_announced n2) - before < 100)) # those in status/ and peers/
	watch n2
	echo 2 >n1/mnt/model/v1
	wait_for 10 grep -qx 'MODIFY v1' n2.events
	watched n2
}

@test "the first removal that arrives after a restart is announced" {
	nodes 2
	echo 1 >n2/mnt/model/old
	wait_for 10 is n1 old 1
	stop_node n2
	join_node n2 n1
	watch n2
	rm n1/mnt/model/old
	wait_for 10 grep -qx 'DELETE old' n2.events
	watched n2
}

# An O_PATH descriptor holds the moment between looking up a name and opening the
# file. After ESTALE the kernel looks up the name again.
@test "a value that is replaced by mv while a reader opens it is stale, not missing" {
	nodes 1
	echo old >n1/mnt/model/k
	run -0 perl -e 'my ($dir, $O_PATH) = ("n1/mnt/model", 010000000);
		sysopen my $found, "$dir/k", $O_PATH or die $!;
		system "echo new >$dir/t && mv $dir/t $dir/k";
		open my $late, "<", "/proc/self/fd/" . fileno $found or print $!'
	[ "$output" = "Stale file handle" ]
	is n1 k new
}

@test "TV3: a change from elsewhere wakes readers that wait for close_write, also entr" {
	need entr
	nodes 2
	echo 0 >n1/mnt/model/limit
	wait_for 2 is n2 limit 0
	wait_for 10 has_announced n2/mnt
	spawn inotifywait -qqt 60 -e close_write n2/mnt/model/limit
	waiter=$!
	echo n2/mnt/model/limit >list
	# Without -a, entr discards what happens just after it has set its watch.
	spawn bash -c "exec entr -anps 'cat n2/mnt/model/limit >>woken' <list"
	entr=$!
	wait_for 10 has_watch "$waiter"
	wait_for 10 has_watch "$entr"
	echo 1 >n1/mnt/model/limit
	wait "$waiter"
	spawn inotifywait -qqt 60 -e close_write n2/mnt/model
	waiter=$!
	wait_for 10 has_watch "$waiter"
	echo 1 >n1/mnt/model/new
	wait "$waiter"
	wait_for 5 grep -q 1 woken
	kill "$entr"
	wait "$entr" || true
}

@test "a value that changes all the time reaches the other nodes all the same" {
	local value writers=()
	nodes 2
	echo 0 >n1/mnt/model/busy
	wait_for 2 is n2 busy 0
	for _ in 1 2 3; do
		# shellcheck disable=SC2016 # perl's
		spawn perl -e 'for (;;) { open F, ">", $ARGV[0]; print F ++$i; close F }' \
			n1/mnt/model/busy
		writers+=($!)
	done
	changes() { ! is n2 busy "$value"; }
	for _ in 1 2 3; do
		value=$(<n2/mnt/model/busy)
		wait_for 2 changes
	done
	kill "${writers[@]}"
}

@test "TV4: an unchanged value that rsync -a sets again raises no event" {
	need rsync
	nodes 2
	mkdir conf
	for i in {1..20}; do echo "$i" >"conf/c$i"; done
	rsync -a conf/ n1/mnt/model/
	wait_for 3 diff -r conf n2/mnt/model
	watch n2
	rsync -a conf/ n1/mnt/model/
	watched n2
	[ -z "$output" ]
}

@test "TV5: when both sides of a partition set a value, one wins and the other is logged" {
	members 3
	echo 0 >"$(mnt n1)/model/k"
	all_have() { [ "$(sort -u "$(mnt n1)/model/k" "$(mnt n2)/model/k" "$(mnt n3)/model/k")" = "$1" ]; }
	wait_for 2 all_have 0
	split "1 2" 3
	echo here >"$(mnt n1)/model/k"
	echo there >"$(mnt n3)/model/k"
	is_on_n2() { [ "$(cat "$(mnt n2)/model/k")" = here ]; }
	wait_for 2 is_on_n2
	heal
	one() { all_have here || all_have there; }
	wait_for 5 one
	log=$(log_of n1)
	! all_have here || log=$(log_of n3)
	wait_for 2 grep -q "the value 'k' that was set on this node was replaced by n" "$log"
}

@test "TV6: a value whose close has returned survives kill -9" {
	start_node n1
	for i in {1..20}; do
		echo "$i" >n1/mnt/model/k
		crash_node n1
		start_node n1
		is n1 k "$i"
		((i < 3)) || break
	done
	rm n1/mnt/model/k
	[ ! -e n1/mnt/model/k ]
}

@test "a value is everything that one open file wrote: vim, truncate, many writes" {
	nodes 2
	m=n1/mnt/model
	exec 9>$m/k
	echo one >&9
	[ ! -e n2/mnt/model/k ]
	echo two >&9
	exec 9>&-
	[ "$(cat $m/k)" = $'one\ntwo' ]
	truncate -s 3 $m/k
	is n1 k one
	: >$m/k
	[ ! -s $m/k ]
	touch $m/new
	wait_for 2 [ -e n2/mnt/model/new ]
	cp -p "$ROOT/Makefile" $m/README
	cmp "$ROOT/Makefile" $m/README
	wait_for 2 cmp "$ROOT/Makefile" n2/mnt/model/README
	mv $m/README $m/other
	wait_for 2 cmp "$ROOT/Makefile" n2/mnt/model/other
	wait_for 3 [ ! -e n2/mnt/model/README ]
}

@test "a value or event that is unfinished when the daemon ends is dropped" {
	local writers=() name
	start_node n1
	echo whole | tee n1/mnt/model/limit n1/mnt/events/deploy
	for name in model/limit events/deploy; do
		# shellcheck disable=SC2016 # the inner shell's
		spawn sh -c 'exec >"$0"; printf half; exec sleep 60' "n1/mnt/$name"
		writers+=($!)
		wait_for 5 grep -qx sleep "/proc/$!/comm"
	done
	stop_node n1
	kill "${writers[@]}"
	start_node n1
	is n1 limit whole
	[ "$(<n1/mnt/events/deploy)" = whole ]
}

@test "a value that is too long is refused, and the old one stays" {
	nodes 2
	m=n1/mnt/model
	head -c 65536 /dev/zero >$m/k
	head -c 65537 /dev/zero >long
	watch n1
	run -1 --separate-stderr dd if=long of=$m/k bs=65537 conv=notrunc
	[[ $stderr == *"File too large"* ]]
	run -1 cp long $m/k
	run -1 sh -c "cat long >$m/k"
	run -1 sh -c "{ cat long; echo more; } >$m/k"
	run -1 cp long $m/new
	[ ! -e $m/new ]
	watched n1
	[ "$(grep new <<<"$output" | tail -n 1)" = "DELETE new" ]
	[ "$(stat -c %s $m/k)" = 65536 ]
	wait_for 2 test -e n2/mnt/model/end
	[ "$(stat -c %s n2/mnt/model/k)" = 65536 ]
	[ ! -e n2/mnt/model/new ]
	run -1 mkdir $m/d
	(set -C && run -1 bash -c "set -C; : > $m/k")
}
