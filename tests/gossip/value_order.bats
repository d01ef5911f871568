#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The next holder of a lock, and the worker of a job, see the values that were written before.
#
# A removal takes effect only after half a second, so a reader that does not wait misses it.
# shellcheck disable=SC2016 # the scripts are for inner shells

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	MEMBER_ARGS=(--op-timeout 30s)
}

local_teardown() {
	cd /
}

locked() { # ID COMMAND...: in model/
	(cd "$1/mnt/model" && flock ../leaders/lock "${@:2}")
}

shared() { # NAME...: values of n1 that n2 has too
	local name
	for name; do echo old >"n1/mnt/model/$name"; done
	for name; do wait_for 10 test -e "n2/mnt/model/$name"; done
}

@test "the next holder of a lock sees new, changed and removed values" {
	local i
	cluster 3
	for i in {1..10}; do
		locked n1 sh -c 'echo "$0" >"new$0"; echo "$0" >same' "$i"
		[ "$(locked n2 cat "new$i" same)" = "$i"$'\n'"$i" ]
	done
	locked n1 rm new1
	locked n2 test ! -e new1
	locked n1 mv new2 renamed
	run -0 locked n3 sh -c 'echo *'
	[[ $output == *renamed* && $output != *new2* ]]
}

@test "changes of two nodes under a lock add up, also beside removals" {
	local i add='old=$(cat log); printf "%s\n" "$old" "$0" >log'
	cluster 3
	shared log
	for i in {1..10}; do
		shared "gone$i"
		locked n1 sh -c 'rm "$0"; '"$add" "gone$i"
		locked n2 sh -c "$add" n2
	done
	[ "$(locked n3 cat log | wc -l)" = 21 ]
}

# Remove NAME and set k on n1, and read k on n2, each under the lock. Print how many links
# NAME has on n2 by then, which fstat(2) shows without waiting for the removal.
links_after_read() { # NAME
	perl -e 'my $name = shift;
		sub locked { open my $f, "<", "$_[0]/mnt/leaders/lock" or die; flock $f, 2 or die; $f }
		open REMOVED, "<", "n2/mnt/model/$name" or die;
		my $lock = locked "n1";
		unlink "n1/mnt/model/$name" or die;
		open K, ">", "n1/mnt/model/k" or die; print K $name; close K or die;
		close $lock;
		$lock = locked "n2";
		open K, "<", "n2/mnt/model/k" or die; <K> eq $name or die "an old value";
		print +(stat REMOVED)[3];
		-e "n2/mnt/model/$name" and die "it is not removed"' "$1"
}

@test "the reader of a value does not wait for the removal of another" {
	local i
	cluster 3
	locked n1 true
	locked n2 true
	# A reader that waits never sees the link. One that does not can still be too slow.
	for i in {1..30}; do
		shared "gone$i"
		run -0 links_after_read "gone$i"
		[ "$output" = 0 ] || break
	done
	[ "$output" = 1 ]
}

@test "the worker of a job sees the value that was written before its submission" {
	local i
	cluster 3
	mkdir n1/mnt/queues/q
	spawn "$RINGFS_BIN" work -m n2/mnt -Q q -- sh -c 'cat "n2/mnt/model/$0" >>seen || echo missing >>seen'
	local worker=$!
	for i in {1..10}; do
		echo there >"n1/mnt/model/input$i"
		ringfs submit -m n1/mnt -Q q "input$i"
	done
	ringfs wait -m n1/mnt -Q q
	kill "$worker"
	wait "$worker" || true
	[ "$(sort -u seen)" = there ]
}

@test "commits do not show other nodes the gap in which a value is replaced" {
	local i n_slow=0 begin
	cluster 3
	shared k
	watch n2 model
	for i in {1..10}; do
		begin=${EPOCHREALTIME/./}
		rm n1/mnt/model/k
		locked n1 true
		locked n2 test ! -e none # by then, n2 has the removal
		echo "$i" >n1/mnt/model/k
		locked n1 true
		[ "$(locked n2 cat k)" = "$i" ]
		# Other nodes do see a gap of half a second.
		((${EPOCHREALTIME/./} - begin < 500000)) || n_slow=$((n_slow + 1))
	done
	wait_for 10 has_announced n2/mnt
	(($(grep -c '^model DELETE' n2.events) <= n_slow))
}

# Without datagrams, n2 follows the log but asks for no values.
waits_for_datagrams() { # TEXT: the value k
	insist sync n2/mnt/status
	spawn cat n2/mnt/model/k >got
	READER=$!
	wait_for 10 in_request "$READER"
	"${@:2}"
	wire udp 2 1
	wait "$READER"
	[ "$(<got)" = "$1" ]
}

write_unseen() { # TEXT
	wire udp 2 0
	echo "$1" >n1/mnt/model/k
}

@test "a reader waits across its node's upgrade, and despite signals that it handles" {
	cluster 3
	shared k
	write_unseen new
	can_claim n1 key
	waits_for_datagrams new ringfs upgrade -m n2/mnt
	write_unseen newer
	can_claim n1 other
	insist sync n2/mnt/status
	spawn perl -e '$SIG{USR1} = sub {}; open F, $ARGV[0] or die $!; print <F>' \
		n2/mnt/model/k >got
	local reader=$!
	wait_for 10 in_request "$reader"
	kill -USR1 "$reader"
	pause 0.3 # longer than an interruptible request would wait
	wire udp 2 1
	wait "$reader"
	[ "$(<got)" = newer ]
}

@test "a commit names the values that were written before an upgrade or a restart" {
	cluster 3
	shared k
	write_unseen upgraded
	ringfs upgrade -m n1/mnt
	can_claim n1 key
	waits_for_datagrams upgraded true
	write_unseen restarted
	local herald
	herald=$(herald_of n1)
	crash_node n1
	back 1 "${MEMBER_ARGS[@]}"
	can_claim n1 other
	waits_for_datagrams restarted true
	# It repeats its report of the crash until n2 has answered.
	wait_for 15 gone "$herald"
}

@test "a node that gets the log as a snapshot waits for the values too" {
	cluster 3
	shared k
	stop_node n2
	write_unseen new
	can_claim n1 key
	trim_log "$(leader n1)" rewrite_note
	back 2 "${MEMBER_ARGS[@]}"
	waits_for_datagrams new true
}

@test "values that do not arrive delay one read, and no write or commit" {
	MEMBER_ARGS=(--op-timeout 2s)
	cluster 3
	shared k
	write_unseen new
	can_claim n1 key
	insist sync n2/mnt/status
	[ "$(<n2/mnt/model/k)" = old ]
	wait_for 10 grep -q 'values of n1 have not arrived' n2/mnt/status/log
	for _ in {1..100}; do [ "$(<n2/mnt/model/k)" = old ]; done
	echo mine >n2/mnt/model/other
	can_claim n2 other
}

@test "a listing waits for values that do not arrive" {
	MEMBER_ARGS=(--op-timeout 2s)
	cluster 3
	write_unseen new
	can_claim n1 key
	insist sync n2/mnt/status
	run -1 grep 'have not arrived' n2/mnt/status/log
	run -0 ls n2/mnt/model
	[ -z "$output" ]
	wait_for 10 grep -q 'values of n1 have not arrived' n2/mnt/status/log
}
