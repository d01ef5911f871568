# SPDX-License-Identifier: MIT
# Nodes that leave: one, all but one, the last; in a minority, by force, and
# with a change of mind. And keys that another node finishes than the one that
# holds them.
load ../helper
load ../hosts
load ../cluster

leave() { # ID [OPTION...]: in the background; its output is in leave-ID
	local id=$1
	shift
	spawn "$RINGFS_BIN" leave "$@" -m "$(mnt "$id")" \
		>"$BATS_TEST_TMPDIR/leave-$id" 2>&1
}

ended() { # ID [STATUS]: the daemon ends by itself
	local pid status=0
	pid=$(pid_of "$1")
	wait_for 20 gone "$pid"
	rm "$BATS_TEST_TMPDIR/$1.pid"
	wait "$pid" || status=$?
	((status == 0)) || fail "$1: exit status $status"
}

reason_has() { # ID TEXT
	grep -qF "$2" "$(mnt "$1")/status/reason"
}

counts() { # ID DIR N
	[ "$(names "$1" "$2" | wc -l)" = "$3" ]
}

stays() { # ID...: only one of them is left, which is $last
	local id n=0
	for id; do
		gone "$(pid_of "$id")" || { n=$((n + 1)) && last=$id; }
	done
	((n == 1))
}

since_of() { # ID MEMBER: in whole seconds
	sed -n 's/^since \([0-9]*\).*/\1/p' "$(mnt "$1")/peers/$2"
}

is_after() { ((EPOCHSECONDS > $1)); }

@test "a member that has left is shown with the time of its leaving, not of its start" {
	cluster 3
	# Members tell each other the age in whole seconds.
	wait_for 10 is_after $(($(since_of n3 n3) + 3))
	local asked=$EPOCHSECONDS
	leave n3
	ended n3
	wait_for 10 sees n1 n3 left
	(($(since_of n1 n3) >= asked - 1))
}

# Run SCRIPT for each KEY on a node. An empty QUEUE is the top level.
run_on() { # ID QUEUE SCRIPT KEY...
	local at=(-m "$(mnt "$1")" -Q "$2")
	ringfs submit "${at[@]}" "${@:4}"
	run ringfs work "${at[@]}" --output --keep --once --attempts 1 -j4 -- sh -c "$3"
}

@test "leave counts the finished jobs whose output only this node has, and its advice saves it" {
	cluster 3
	local said=$BATS_TEST_TMPDIR/leave-n3 saved=$BATS_TEST_TMPDIR/saved
	run_on n3 q 'seq 1000' long-{1..70}
	run_on n3 '' 'seq 1000' top
	run_on n3 other 'echo short; seq 1000 >&2' long-stderr
	run_on n3 other 'echo why >&2; exit 1' parked
	run_on n3 q 'echo short' in-the-log
	run_on n3 q true silent
	run_on n1 q 'seq 1000' elsewhere
	sync "$(mnt n3)"
	leave n3
	ended n3
	wait $!
	grep -x 'ringfs: leave: 73 finished jobs have their output only on this node' "$said"
	grep 'keep the state directory and mount it again' "$said"
	grep -F 'ringfs output [-Q QUEUE] KEY' "$said"
	run -75 ringfs output -m "$(mnt n1)" -Q q long-1

	back 3
	wait_for 20 sees n3 n1 alive
	wait_for 20 ringfs output -m "$(mnt n3)" -Q q elsewhere
	cp -r "$(mnt n3)/queues/q/output" "$saved"
	seq 1000 | cmp - "$saved/long-70"
	ringfs output -m "$(mnt n3)" top | cmp - "$saved/long-70"

	leave n2
	ended n2
	wait $!
	[ ! -s "$BATS_TEST_TMPDIR/leave-n2" ]
}

@test "a node that leaves passes its keys on; the last one stays, with the keys" {
	cluster 3
	claim_some n3 8
	keys=$(names n3 owned)
	watch n3 owned status
	echo leave >"$(mnt n3)/ctl"
	ended n3
	wait_for 5 inherited "$keys" n1 n2
	wait_for 5 agree n1 n2
	for key in $keys; do
		[ "$(xattr n1 "$key" reason)" = left ]
		[ "$(xattr n1 "$key" from)" = n3 ]
	done
	wait_for 10 sees n1 n3 left
	wait_for 10 voters n1 2
	leave n1 # and now all that are left, at once
	leave n2
	wait_for 20 stays n1 n2
	stays n1 n2
	[ "$last" = n1 ] && other=n2 || other=n1
	ended $other
	wait_for 10 is "$last" ready
	reason_has "$last" 'it did not leave'
	wait_for 5 grep -q 'this node stays: ' "$BATS_TEST_TMPDIR/leave-$last"
	wait_for 5 inherited "$keys" "$last"
	# shellcheck disable=SC2086 # a list
	ringfs finish -m "$(mnt "$last")" $keys
	ringfs leave -m "$(mnt "$last")"
	ended "$last"
}

@test "drain --wait does not succeed while a leaving node hides its keys" {
	cluster 2
	can_claim n2 k
	kill -STOP "$(pid_of n1)"
	wait_for 10 hides n2 owned k
	echo leave >"$(mnt n2)/ctl"
	is n2 leaving
	run -124 ringfs drain --wait --timeout 1 -m "$(mnt n2)"
	[[ $output == *"nobody can tell which keys it holds" ]]
	kill -CONT "$(pid_of n1)"
}

@test "a drained node that cannot leave names the voter that is missing" {
	cluster 3
	ringfs drain -m "$(mnt n3)"
	crash_node n2
	wait_for 15 sees n3 n2 dead
	run -124 ringfs leave --timeout 2 -m "$(mnt n3)"
	[[ $output == *'unreachable: n2; --force leaves without'* ]]
}

@test "leave fails if the daemon is killed or stopped before it has left" {
	cluster 3
	kill -STOP "$(pid_of n1)" "$(pid_of n2)"
	ends_it() { # ID HOW
		local status=0
		leave "$1" --timeout 1h
		local verb=$!
		wait_for 10 is "$1" leaving
		"$2" "$1"
		wait "$verb" || status=$?
		((status == 69)) || fail "status $status after $2"
		grep 'ended before it had left' "$BATS_TEST_TMPDIR/leave-$1"
	}
	ends_it n3 crash_node
	kill -CONT "$(pid_of n2)"
	ends_it n2 stop_node
	kill -CONT "$(pid_of n1)"
}

@test "an interrupted leave wait returns the size of the lines before it" {
	cluster 2
	kill -STOP "$(pid_of n1)" # nobody confirms
	perl -e 'use Time::HiRes "ualarm"; open F, ">", $ARGV[0] or die $!;
		$SIG{ALRM} = sub {}; ualarm 1e4, 1e4;
		syswrite(F, "stay\nleave wait\n") == 5 or die "both lines: $!";
		!syswrite F, "leave wait\n" and $!{EINTR} or die "one line: $!";
		ualarm 0; syswrite F, "stay\n" or die $!' "$(mnt n2)/ctl"
	kill -CONT "$(pid_of n1)"
}

@test "leave waits for a daemon whose process it cannot see" {
	cluster 3
	unshare --pid --fork --mount-proc "$RINGFS_BIN" leave -m "$(mnt n3)"
	[ ! -e "$(mnt n3)/status" ]
	ended n3
	wait_for 10 sees n1 n3 left
}

@test "28: of five nodes, all but one leave at once" {
	cluster 5
	for id in n1 n2 n3 n4 n5; do claim_some $id 4; done
	wait_for 5 agree n1 n2 n3 n4 n5
	keys=$(names n1 keys)
	for id in n2 n3 n4 n5; do leave $id; done
	for id in n2 n3 n4 n5; do ended $id; done
	wait_for 10 voters n1 1
	wait_for 10 is n1 ready
	can_claim n1 after
	[ "$(names n1 keys | grep -vx after)" = "$keys" ]
	wait_for 5 counts n1 recover 16
	for id in n2 n3 n4 n5; do
		[ ! -s "$BATS_TEST_TMPDIR/leave-$id" ] ||
			fail "$(cat "$BATS_TEST_TMPDIR/leave-$id")"
	done
	run -1 --separate-stderr ringfs leave -m "$(mnt n1)"
	[[ $stderr == *'this node stays: '*'the 21 unfinished keys' ]]
	is n1 ready
	run -1 bash -c 'echo leave >"$1/ctl"' - "$(mnt n1)"
	[[ $output == *'Device or resource busy' ]]
	run -0 --separate-stderr ringfs leave --force -m "$(mnt n1)"
	[[ $stderr == *"nothing else has its 21 unfinished keys"* ]]
	ended n1
	member 1
	wait_for 10 is n1 ready
	[ "$(names n1 recover | wc -l)" = 21 ]
}

@test "a voter that leaves by force warns of the cost, and never votes again" {
	MEMBER_ARGS=(--claims owner)
	cluster 2
	key=$(key_of n1)
	cut_power n1
	wait_for 10 is n2 isolated
	echo leave >"$(mnt n2)/ctl"
	is n2 leaving
	run -0 --separate-stderr ringfs leave --force -m "$(mnt n2)"
	[[ $stderr == *'if no majority of the voters confirms it in 5 s'* ]]
	ended n2
	grep -q 'its state must not be used again' "$(log_of n2)"
	run -78 ringfs mount -f --state "$BATS_TEST_TMPDIR/n2/state" \
		--key-file "$key" --bind 127.0.0.1:0 "$(mnt n2)"
	[[ $output == *'has left with --force'* ]]
	ringfs recover-quorum --state "$BATS_TEST_TMPDIR/n2/state" \
		--yes-lose-what-only-they-had
	back 2
}

@test "resume takes a leave back: the node holds, claims and votes as before" {
	MEMBER_ARGS=(--claims owner)
	cluster 2
	key=k
	until can_claim n2 $key 2>/dev/null; do key+=k; done
	kill -STOP "$(pid_of n1)" # nobody confirms
	leave n2
	wait_for 5 is n2 leaving
	shows n2 owned $key
	refused n2 more
	reason_has n2 'this node is leaving'
	echo resume >"$(mnt n2)/ctl"
	kill -CONT "$(pid_of n1)"
	wait_for 5 grep -q 'this node stays: ' "$BATS_TEST_TMPDIR/leave-n2"
	wait_for 15 is n2 ready
	wait_for 15 voters n2 2
	wait_for 5 shows n2 keys $key
	[ "$(fact n1 n2 draining)" = 0 ]
}

# ---- Keys that another node finishes ----

held_somewhere() { # KEY: as n1 knows it
	[ "$(xattr n1 "$1" state)" = held ]
}

@test "4: finish --force reaches the holder, whose command is stopped" {
	cluster 3
	mkdir "$BATS_TEST_TMPDIR/w"
	ringfs submit --note x -m "$(mnt n1)" job
	for k in 1 2 3; do
		spawn "$RINGFS_BIN" work -m "$(mnt n$k)" -- \
			bash -c 'echo $$ >"$0/$1"; exec sleep 60' \
			"$BATS_TEST_TMPDIR/w" >/dev/null 2>&1
		echo $! >>"$BATS_TEST_TMPDIR/workers"
	done
	wait_for 10 [ -s "$BATS_TEST_TMPDIR/w/job" ]
	wait_for 5 held_somewhere job
	holder=$(xattr n1 job holder)
	by=$(others 3 "$holder" | head -n 1)
	run -1 ringfs finish -m "$(mnt "$by")" job
	watch "$holder" owned
	ringfs finish --force -m "$(mnt "$by")" job
	hides "$by" keys job
	hides "$holder" owned job
	wait_for 2 heard "$holder" 'owned DELETE job' 1
	wait_for 5 gone "$(cat "$BATS_TEST_TMPDIR/w/job")"
	ringfs finish --force -m "$(mnt "$by")" job # gone already
	while read -r pid; do
		kill "$pid"
		wait_for 5 gone "$pid"
	done <"$BATS_TEST_TMPDIR/workers"
}

@test "show, finish, retry and once know what other nodes have done, even if they hear of it late" {
	cluster 3
	touch "$(mnt n1)/keys/parked"
	wire delay 50000 0 # also for what other nodes commit
	ringfs submit -m "$(mnt n1)" k
	ringfs show -m "$(mnt n3)" k >/dev/null
	ringfs submit -m "$(mnt n1)" k2
	ringfs finish --force -m "$(mnt n3)" k2
	mv "$(mnt n1)/owned/parked" "$(mnt n1)/parked/"
	ringfs retry -m "$(mnt n3)" --all
	ringfs once -m "$(mnt n1)" job -- true
	ringfs once --no-wait -m "$(mnt n3)" job -- false
	wire delay 0 0
	wait_for 5 agree n1 n3
	hides n1 keys k2
	[ "$(xattr n1 parked state)" = offered ]
}

@test "finish --force of another user's key is refused on every node" {
	need root setpriv
	MEMBER_ARGS=(--group 23456)
	cluster 2
	chmod o+x "$BATS_RUN_TMPDIR"
	install -m 755 "$RINGFS_BIN" "$BATS_TEST_TMPDIR/ringfs"
	touch "$(mnt n1)/keys/k"
	wait_for 2 shows n2 keys k
	for by in n1 n2; do
		run -77 setpriv --reuid 12345 --regid 12345 --groups 23456 \
			"$BATS_TEST_TMPDIR/ringfs" finish --force -m "$(mnt $by)" k
		[[ $output == "ringfs: finish: 'k': Operation not permitted (only the user who last submitted"* ]]
	done
	shows n1 owned k
}

@test "finish --force with a token, of parked and offered keys, and in a batch" {
	cluster 3
	claim_some n1 3
	claim_some n2 3
	wait_for 2 shows n3 keys n2-3
	token=$(xattr n3 n2-1 token)
	run -1 --separate-stderr ringfs finish --force --token 999999 \
		-m "$(mnt n3)" n2-1
	[[ $stderr == *'the key has another token now'* ]]
	run -1 bash -c 'echo "force-at 999999 n2-1" >"$1/ctl"' - "$(mnt n3)"
	ringfs finish --force --token "$token" -m "$(mnt n3)" n2-1
	mv "$(mnt n2)/owned/n2-2" "$(mnt n2)/parked/"
	crash_node n2
	wait_for 10 inherited n2-3 n1 n3
	ringfs finish --force -m "$(mnt n3)" n1-1 n2-2 n2-3 nothing
	exec 8<>"$(mnt n3)/ctl"
	printf 'force n1-2\nclaim new\nforce new\nforce none\n' >&8
	run -0 cat <&8
	exec 8>&-
	output_is <<-'EOF'
		ok n1-2
		ok new
		ok new
		ENOENT none
	EOF
	[ "$(names n3 keys)" = n1-3 ]
	echo 'force n1-3' >"$(mnt n3)/ctl"
	wait_for 2 counts n1 owned 0
}

@test "a holder that is stopped or cut off loses no key, and cannot leave" {
	cluster 3
	claim_some n3 3
	wait_for 2 shows n1 keys n3-3
	ringfs drain -m "$(mnt n3)"
	kill -STOP "$(pid_of n3)"
	run --separate-stderr ringfs finish --force -m "$(mnt n1)" n3-1
	((status == 75)) || ((status == 0)) || fail "$status $stderr"
	split "1 2" 3
	kill -CONT "$(pid_of n3)"
	leave n3 --timeout 6
	LEAVE=$!
	wait_for 15 sees n1 n3 dead
	wait_for 10 hides n3 owned n3-3
	ringfs finish --force -m "$(mnt n1)" n3-2 # its heir is asked
	hides n1 keys n3-2
	run -75 ringfs finish --force -m "$(mnt n3)" n3-3
	wait "$LEAVE" && fail "it left"
	grep -q 'no majority has confirmed it after 6 s, so this node stays: ' \
		"$BATS_TEST_TMPDIR/leave-n3"
	grep -q 'unreachable: n1, n2' "$BATS_TEST_TMPDIR/leave-n3"
	heal
	wait_for 15 is n3 draining # as before
	wait_for 5 inherited n3-3 n1 n2
	ringfs resume -m "$(mnt n3)"
	wait_for 5 is n3 ready
	wait_for 15 voters n1 3
	wait_for 5 agree n1 n2 n3
}
