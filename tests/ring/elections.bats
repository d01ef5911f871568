# SPDX-License-Identifier: MIT
# With flock(1) on a file of leaders/ a caller leads, one at a time in the whole
# cluster. TE1 to TE17 are the acceptance tests of elections.
load ../helper
load ../hosts
load ../cluster

leaders() { # ID NAME
	echo "$(mnt "$1")/leaders/$2"
}

# Lead NAME on node ID until let_go. $HOLDER is flock's pid; NAME.worker
# contains that of its command.
hold() { # ID NAME
	spawn flock "$(leaders "$1" "$2")" sh -c \
		'echo $$ >"$0.new"; mv "$0.new" "$0.worker"; exec sleep 50' \
		"$BATS_TEST_TMPDIR/$2"
	HOLDER=$!
	wait_for 10 test -e "$BATS_TEST_TMPDIR/$2.worker"
}

let_go() { # NAME
	kill -KILL "$(<"$BATS_TEST_TMPDIR/$1.worker")"
	rm "$BATS_TEST_TMPDIR/$1.worker"
}

# Wait in the background, on node ID, to lead NAME. The file LINE then gets the
# time, in ms.
queue() { # ID NAME LINE
	local n
	n=$(waiting "$1" "$2")
	spawn flock "$(leaders "$1" "$2")" sh -c \
		'date +%s%3N >"$0.new"; mv "$0.new" "$0"' "$BATS_TEST_TMPDIR/$3"
	WAITER=$!
	wait_for 10 eval "[ \$(waiting $1 $2) -gt $n ]"
}

waiting() { # ID NAME
	grep -c ^waiting "$(leaders "$1" "$2")" || true
}

says() { # ID NAME LINE...
	local f word
	f=$(leaders "$1" "$2")
	for word in "${@:3}"; do grep -qx "$word" "$f" || return; done
}

@test "TE1, TE11, TE12, TE16: one candidate leads, all nodes see which, and it cannot be removed" {
	cluster 3
	watch n1 leading
	hold n1 x
	wait_for 10 heard n1 'leading CREATE x' 1
	kill "$WATCHER"
	run -1 flock -n "$(leaders n2 x)" true
	[ -z "$output" ]
	wait_for 10 says n3 x 'leader n1' 'term [1-9][0-9]*'
	[ "$(ls "$(mnt n1)/leading")" = x ]
	[ -z "$(ls "$(mnt n2)/leading")$(ls "$(mnt n3)/leading")" ]
	"$RINGFS_BIN" status -m "$(mnt n1)" | grep -qx 'leads x'
	grep -qx 'ringfs_elections_led 1' "$(mnt n1)/status/metrics.prom"
	echo http://n1 >"$(mnt n1)/leading/x"
	wait_for 10 says n2 x 'value http://n1'
	run -1 "$RINGFS_BIN" leave -m "$(mnt n1)"
	output_is <<<"ringfs: leave: this node stays, because it leads 'x'; end that first, or use --force"
	run -1 rm "$(leaders n2 x)"
	[[ $output == *'Device or resource busy' ]]
	run -71 flock -s "$(leaders n1 x)" true
	run -0 "$TOOLS/lockf" "$(leaders n1 x)"
	[[ $output == *'F_SETLK: No locks available'* ]]
	term=$(awk '/^term/ { print $2 }' "$(leaders n1 x)")
	let_go x
	wait_for 10 says n2 x 'leader '
	rm "$(leaders n2 x)"
	wait_for 10 hides n1 leaders x
	hold n3 x
	(($(awk '/^term/ { print $2 }' "$(leaders n3 x)") > term))
	let_go x
}

# bats test_tags=timed
@test "TE2, TE3, TE4: the candidates of all nodes lead in order, without waiting for the ttl" {
	cluster 3
	touch "$(leaders n1 q)"
	setfattr -n user.ring.ttl -v 3600 "$(leaders n1 q)"
	hold n1 q
	i=0
	for id in n2 n3 n1 n2; do queue $id q "w$((++i))"; done
	kill -KILL "$HOLDER" # its command still has the file open
	[ ! -e "$BATS_TEST_TMPDIR/w1" ]
	let_go q
	for i in 1 2 3 4; do wait_for 10 test -e "$BATS_TEST_TMPDIR/w$i"; done
	cat "$BATS_TEST_TMPDIR"/w? | sort -c
}

# bats test_tags=timed
@test "TE5, TE6: if the leader's node dies, another candidate leads after the ttl, not before" {
	cluster 3
	touch "$(leaders n1 d)"
	wait_for 10 shows n2 leaders d
	run -1 setfattr -n user.ring.ttl -v 2 "$(leaders n2 d)"
	setfattr -n user.ring.ttl -v 3 "$(leaders n2 d)"
	can_claim n1 k
	hold n1 d
	queue n2 d next
	begin=$(date +%s%3N)
	crash_node n1
	wait_for 5 eval '[ -n "$(heir_of k n2 n3)" ]'
	says n3 d 'leader n1'
	back 1 # it waits behind its own former life, like all others
	queue n1 d last
	wait_for 12 test -e "$BATS_TEST_TMPDIR/next"
	took=$(($(<"$BATS_TEST_TMPDIR/next") - begin))
	((took >= 2600)) || fail "after $took ms"
	wait_for 10 test -e "$BATS_TEST_TMPDIR/last"
	(($(<"$BATS_TEST_TMPDIR/next") <= $(<"$BATS_TEST_TMPDIR/last")))
	let_go d
}

@test "VP-1, VP-2, VP-3: of three candidates one runs at a time, and publishes its value" {
	cluster 3
	for k in 1 2 3; do
		# shellcheck disable=SC2016 # the inner shell's
		spawn sh -c 'exec 7<>"$1"; echo "id$2" >&7; flock 7
			echo "$2" >>"$3"; exec sleep 50' - "$(leaders n$k vip)" \
			$k "$BATS_TEST_TMPDIR/ran"
		candidates[k]=$!
		wait_for 10 grep -q "^[lw][a-z]* n$k" "$(leaders n1 vip)"
	done
	wait_for 10 says n3 vip 'leader n1' 'value id1'
	wait_for 10 grep -sqx 'value id1' "$(mnt n1)/leading/vip"
	kill "${candidates[1]}"
	wait_for 10 says n1 vip 'leader n2' 'value id2' 'waiting n3'
	wait_for 10 grep -sqx 'value id2' "$(mnt n2)/leading/vip"
	[ "$(tr '\n' ' ' <"$BATS_TEST_TMPDIR/ran")" = "1 2 " ]
	kill "${candidates[@]:2}"
}

@test "TE9, TE13: a short network cut ends no lead; a lack of majority is reported at once" {
	cluster 3
	hold n1 c
	touch "$(leaders n1 free)"
	term=$(awk '/^term/ { print $2 }' "$(mnt n1)/leading/c")
	watch n1 leading
	split 1 "2 3"
	wait_for 10 is n1 isolated
	is_quick 600 run -71 flock -n "$(leaders n1 free)" true
	is_quick 600 run -71 flock -n "$(leaders n1 none)" true
	grep -qx "term $term" "$(mnt n1)/leading/c"
	run -1 flock -n "$(leaders n2 c)" true
	heal
	wait_for 20 is n1 ready
	says n1 c "term $term" 'leader n1'
	run ! grep -v watching "$BATS_TEST_TMPDIR/n1.events"
	kill "$WATCHER"
	let_go c
}

@test "TE14, TE15: signals cost no candidate its place, and killed ones are in nobody's way" {
	cluster 3
	hold n1 z
	queue n2 z first
	queue n3 z second
	# perl's handlers have SA_RESTART; flock is restarted by the kernel.
	for _ in {1..40}; do
		kill -STOP "$WAITER"
		kill -CONT "$WAITER"
	done
	let_go z
	wait_for 10 test -e "$BATS_TEST_TMPDIR/second"
	(($(<"$BATS_TEST_TMPDIR/first") <= $(<"$BATS_TEST_TMPDIR/second")))
	for _ in {1..40}; do
		for id in n$((RANDOM % 3 + 1)) n$((RANDOM % 3 + 1)); do
			timeout -s KILL "0.0$((RANDOM % 10))" \
				flock "$(leaders $id z)" true &
		done
		wait $! || true
	done 2>/dev/null
	flock -w 5 "$(leaders n1 z)" true
}

@test "TE17: all nodes have the same elections, even a new node" {
	hosts 4
	for k in 1 2 3; do member $k; done
	hold n1 x
	queue n2 x never
	touch "$(leaders n3 y)"
	wait_for 10 agree n1 n2 n3
	member 4
	wait_for 20 says n4 x 'leader n1' 'waiting n2'
	wait_for 20 agree n1 n2 n3 n4
	kill "$WAITER"
	let_go x
}

@test "a scratch file cannot be locked in leaders/, but can elsewhere" {
	need fuse
	one_node
	run -71 flock "$M/leaders/.lock" true
	wait_for 10 grep -q 'cannot lock leaders/.lock' "$M/status/log"
	echo text >"$M/leaders/.lock"
	exec 7<"$M/leaders/.lock" 8>"$M/model/.lock"
	flock 8
	run -1 flock -n "$M/model/.lock" true
	rm "$M"/{leaders,model}/.lock
	ringfs upgrade
	run -71 flock 7
	flock 8
	exec 7<&- 8>&-
}

@test "scripts that remove their lock file all get the lock, one at a time" {
	need fuse
	local id pid pids=()
	one_node --preset wan --op-timeout 30s
	join_node b a --preset wan --op-timeout 30s
	wait_for 20 sync "$(mnt b)/status"
	exec 8>"$(leaders b x)"
	wait_for 10 rm "$(leaders a x)"
	flock 8
	run -1 flock -n "$(leaders a x)" true
	exec 8>&-
	for id in a b b; do
		# shellcheck disable=SC2016
		spawn bash -ec 'for _ in {1..20}; do
			flock "$0" sh -c "mkdir \"\$0\" && rmdir \"\$0\"" "$1"
			rm "$0" 2>/dev/null || :
		done' "$(leaders $id x)" "$BATS_TEST_TMPDIR/inside"
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid"; done
}
