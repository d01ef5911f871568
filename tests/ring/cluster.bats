# SPDX-License-Identifier: MIT
# Several nodes with one set of keys: real daemons, on hosts whose cables are
# cut.
load ../helper
load ../hosts
load ../cluster

@test "a key that is claimed on one node is held there, and seen on all" {
	cluster 3
	can_claim n2 order
	for id in n1 n2 n3; do
		wait_for 10 shows $id keys order
		[ "$(xattr $id order holder)" = n2 ]
	done
	shows n2 owned order
	hides n1 owned order
	hides n3 owned order
	refused n1 order 'File exists'
	rm "$(mnt n2)/keys/order"
	wait_for 10 hides n3 keys order
	wait_for 10 agree n1 n2 n3
}

# Stop a node, change keys elsewhere, let the node go on, and look at once. All
# of this is one process, because a separate command takes longer than the node
# needs to catch up. A node that was stopped for too long has to get its lease
# first.
# shellcheck disable=SC2016  # perl's
CLAIM='use Fcntl; use IO::Handle; my ($pid, $there, $here, $i) = @ARGV;
	sub claim {
		until (sysopen(my $f, $_[0], O_WRONLY | O_CREAT)) {
			$!{EROFS} or die "claim: $!\n"
		}
	}'
# shellcheck disable=SC2016
LOOK=$CLAIM'
	sysopen(my $dir, "$here/status", 0) or die;
	kill STOP => $pid;
	claim("$there/keys/$i-$_") for 1 .. 20;
	kill CONT => $pid;
	until ($dir->sync) { $!{EROFS} or die "sync: $!\n" }
	print scalar(() = glob("$here/keys/$i-*")), "\n"'

@test "sync of a directory is a barrier: it then shows all that was committed before" {
	need perl
	hosts 3
	for k in 1 2 3; do member $k; done
	wait_for 20 agree n1 n2 n3
	for i in {1..5}; do
		run -0 perl -e "$LOOK" "$(pid_of n3)" "$(mnt n1)" "$(mnt n3)" $i
		[ "$output" = 20 ]
	done
}

# shellcheck disable=SC2016
RETRY=$CLAIM'
	claim("$there/keys/$i");
	select(undef, undef, undef, 0.01) until -e "$here/keys/$i";
	kill STOP => $pid;
	unlink("$there/keys/$i") or die;
	kill CONT => $pid;
	claim("$here/keys/$i")'

@test "a key that was finished elsewhere can be touched again at once" {
	need perl
	hosts 3
	for k in 1 2 3; do member $k; done
	wait_for 20 agree n1 n2 n3
	for i in {1..10}; do
		perl -e "$RETRY" "$(pid_of n3)" "$(mnt n1)" "$(mnt n3)" "$i"
		wait_for 10 shows n3 owned "$i"
	done
}

@test "if all nodes want a key at once, exactly one gets it" {
	cluster 3
	for round in {1..20}; do
		callers=()
		for id in n1 n2 n3; do
			(can_claim $id "k$round" 2>/dev/null && echo $id) \
				>>"$BATS_TEST_TMPDIR/won-$round" &
			callers+=($!)
		done
		for pid in "${callers[@]}"; do wait "$pid" || true; done
		[ "$(wc -l <"$BATS_TEST_TMPDIR/won-$round")" = 1 ]
		winner=$(<"$BATS_TEST_TMPDIR/won-$round")
		shows "$winner" owned "k$round"
	done
}

@test "only the ring owner may claim, unless claims=any" {
	MEMBER_ARGS=(--claims owner)
	cluster 2
	for key in k{1..20}; do
		owner=$(readlink "$(mnt n1)/route/$key")
		owner=${owner##*/}
		other=$([ "$owner" = n1 ] && echo n2 || echo n1)
		refused "$other" "$key" 'Object is remote'
		can_claim "$owner" "$key"
	done
}

is_noted() { # ID KEY: as by claim_noted
	[ "$(<"$(mnt "$1")/recover/$2")" = "note of $2" ]
}

# On a busy machine, an heir may lose its lease for a moment, and then hides its
# keys. So the commands wait for them.
@test "the keys of a node that is killed are offered to the others, notes included" {
	cluster 3
	claim_some n3 12
	keys=$(cd "$(mnt n3)/owned" && echo *)
	[ "$(wc -w <<<"$keys")" = 12 ]
	crash_node n3
	wait_for 10 inherited "$keys" n1 n2
	for i in {1..12}; do
		heir=$(heir_of "n3-$i" n1 n2)
		wait_for 10 is_noted "$heir" "n3-$i"
		[ "$(xattr "$heir" "n3-$i" reason)" = dead ]
		[ "$(xattr "$heir" "n3-$i" from)" = n3 ]
	done
	for i in {1..12}; do wait_for 10 take_offer "n3-$i" n1 n2; done
	wait_for 10 agree n1 n2
}

leader_claims() { # N: sets who, the leader of three nodes; others; and its keys
	cluster 3
	who=$(leader n1)
	claim_some "$who" "$1"
	others=$(printf '%s\n' n1 n2 n3 | grep -vx "$who")
	keys=$(cd "$(mnt "$who")/owned" && echo *)
}

@test "the keys of a leader that is killed are offered to the others, too" {
	leader_claims 5
	crash_node "$who"
	wait_for 15 inherited "$keys" $others
	for id in $others; do wait_for 10 is "$id" ready; done
}

@test "the keys of a leader that is stopped have another holder, but have not failed" {
	leader_claims 3
	stop_node "$who"
	wait_for 15 inherited "$keys" $others
	for key in $keys; do
		[ "$(xattr ${others%%$'\n'*} "$key" reason)" = left ]
		[ "$(xattr ${others%%$'\n'*} "$key" attempts)" = 0 ]
	done
}

@test "a watch on an heir's recover/ is woken" {
	cluster 3
	claim_some n3 6
	for id in n1 n2; do watch $id recover; done
	crash_node n3
	wait_for 10 bash -c 'cat "$1"/n?.events | grep CREATE | sort | uniq -c |
		awk "{ n += \$1 == 1 } END { exit n != 6 }"' - "$BATS_TEST_TMPDIR"
}

@test "holes 6: a node that was stopped loses its keys, and shows none when it goes on" {
	cluster 3
	claim_some n2 4
	keys=$(cd "$(mnt n2)/owned" && echo *)
	kill -STOP "$(pid_of n2)"
	wait_for 10 inherited "$keys" n1 n3
	kill -CONT "$(pid_of n2)"
	[ -z "$(ls "$(mnt n2)/owned")" ]
	wait_for 10 is n2 ready
	wait_for 10 inherited "$keys" n1 n2 n3 # some move back to n2
	can_claim n2 again
}

@test "two nodes that are cut from each other both halt" {
	cluster 2
	can_claim n1 before
	wait_for 10 shows n2 keys before
	split 1 2
	wait_for 10 is n1 isolated
	wait_for 10 is n2 isolated
	for id in n1 n2; do
		run -1 touch "$(mnt $id)/keys/$id"
		[[ $output == *'Read-only file system'* ]]
		wait_for 10 shows_nothing $id
		shows $id keys before
	done
	heal
	wait_for 10 is n1 ready
	wait_for 10 is n2 ready
	can_claim n1 after
	wait_for 10 shows n2 keys after
	wait_for 10 agree n1 n2
}

@test "of three nodes, cut into two and one, the two go on and the one halts" {
	cluster 3
	claim_some n3 5
	keys=$(cd "$(mnt n3)/owned" && echo *)
	split "1 2" 3
	wait_for 10 is n3 isolated
	wait_for 10 shows_nothing n3
	wait_for 10 inherited "$keys" n1 n2
	can_claim n1 meanwhile
	run -1 touch "$(mnt n3)/keys/n3-6"
	[[ $output == *'Read-only file system'* ]]
	heal
	wait_for 10 is n3 ready
	wait_for 10 shows n3 keys meanwhile
	can_claim n3 n3-6
	inherited "$keys" n1 n2 n3
	wait_for 10 agree n1 n2 n3
}

@test "holes 8: the former owner's listing is empty before the heir's fills" {
	cluster 3
	claim_some n3 1
	split "1 2" 3
	for ((end = EPOCHSECONDS + 20 * PATIENCE; EPOCHSECONDS < end;)); do
		heir=$(heir_of n3-1 n1 n2)
		old=$(shows n3 owned n3-1 && echo yes || true)
		[ -z "$heir" ] || [ -z "$old" ] || fail "two have it"
		[ -z "$heir" ] || return 0
	done
	fail "it was never inherited"
}

@test "after all three nodes were stopped, two come back, and then the first" {
	cluster 3
	claim_some n1 3
	claim_some n2 3
	stop_nodes
	for k in 3 2; do launch_again $k; done
	for k in 2 3; do started n$k; done
	for k in 2 3; do wait_for 20 is n$k ready; done
	can_claim n2 meanwhile
	for k in 2 3; do wait_for 10 sees n$k n1 dead; done
	launch_again 1
	started n1
	wait_for 20 is n1 ready
	for k in 2 3; do wait_for 10 sees n$k n1 alive; done
	[ "$(ls "$(mnt n1)/keys" | wc -l)" = 7 ]
	wait_for 10 agree n1 n2 n3
}

@test "a voter that is started alone says how many others are missing" {
	cluster 2
	stop_nodes
	run -75 on 1 "$RINGFS_BIN" mount --name n1 --bind "$(addr 1)" \
		--state "$BATS_TEST_TMPDIR/n1/state" "$(mnt n1)"
	[[ $output == *'found no leader; 1 of 2 voters is unreachable: n2; start'* ]]
}

lacking() { # ID KEY N: so many members lack the cluster's key
	grep -qx "$2 [a-z]* $3" "$(mnt "$1")/status/keyring"
}

@test "a dead voter is still known after the others have restarted, until it is forgotten" {
	cluster 3
	crash_node n2
	wait_for 10 sees n1 n2 dead
	for k in 1 3; do
		stop_node n$k
		back $k
		wait_for 10 sees n$k n2 dead
		run -1 ringfs status -m "$(mnt n$k)"
		[[ $output == *"missing n2"* ]]
		run -1 ringfs status --check -m "$(mnt n$k)"
		[[ $output == "RINGFS WARNING: this node serves"*"; n2 dead | keys="* ]]
	done
	new=$(ringfs keys add -m "$(mnt n1)")
	wait_for 10 lacking n3 "$new" 1
	run -1 ringfs keys use -m "$(mnt n3)" "$new"
	ringfs forget -m "$(mnt n3)" n2
	wait_for 10 lacking n1 "$new" 0
	[ ! -e "$(mnt n1)/peers/n2" ]
	ringfs keys use -m "$(mnt n1)" "$new"
}

@test "holes 21: a node that lost its disk comes back as a new server" {
	cluster 3
	can_claim n1 k
	crash_node n3
	rm -r "$BATS_TEST_TMPDIR/n3/state"
	wait_for 10 sees n1 n3 dead
	member 3
	wait_for 10 is n3 ready
	wait_for 10 shows n3 keys k
	wait_for 10 agree n1 n2 n3
}

@test "of two nodes with one name, status calls the former as peers/ does" {
	cluster 3
	crash_node n3
	rm -r "$BATS_TEST_TMPDIR/n3/state"
	wait_for 10 sees n1 n3 dead
	member 3 --client # so the former one stays a voter
	wait_for 10 sees n1 n3 alive
	former=$(cd "$(mnt n1)/peers" && echo n3~*)
	[[ $former =~ ^n3~[0-9a-f]{8}$ ]]
	wait_for 10 grep -q "1 of 3 voters is unreachable: $former\$" \
		"$(mnt n1)/status/reason"
	run -1 ringfs status -m "$(mnt n1)"
	[ "$(grep ^missing <<<"$output")" = "missing $former" ]
}

@test "a standby calls only those voters lost that are" {
	cluster 4
	standby=$(grep -l '^role standby' "$(mnt n1)"/peers/n? | xargs basename)
	read -r -d '' a b c <<<"$(others 4 "$standby")" || true
	cut_power "$a" "$b"
	wait_for 20 sees "$standby" "$a" dead
	wait_for 20 sees "$standby" "$b" dead
	wait_for 10 is "$standby" isolated
	sleep 3 # a voter would have asked for votes by now
	reason=$(<"$(mnt "$standby")/status/reason")
	[[ $reason == "2 of 3 voters are unreachable: "* ]] || fail "$reason"
	[[ $reason != *"$c"* ]]
}

@test "a node that is far behind is sent the store" {
	cluster 3
	crash_node n3
	seq 1 20000 | sed 's/^/k/' | xargs -n 2000 "$RINGFS_BIN" claim -m "$(mnt n1)"
	for i in {1..30}; do
		seq 1 2000 | sed "s/^/x$i-/" |
			xargs -n 2000 "$RINGFS_BIN" claim -m "$(mnt n2)"
	done
	trim_log "$(leader n1)" rewrite_note
	cd "$BATS_TEST_TMPDIR"
	ln n3/state/store/keys.db old-store
	member 3
	wait_for 20 is n3 ready
	[ ! n3/state/store/keys.db -ef old-store ]
	[ "$(ls "$(mnt n3)/keys" | wc -l)" = 80001 ]
	wait_for 10 agree n1 n2 n3
}

@test "a node that replaces a voter at the same address does not call itself" {
	cluster 3
	stop_node n3
	rm -r "$BATS_TEST_TMPDIR/n3/state"
	member 3
	wait_for 30 grep -q '^role *\(standby\|voter\)' "$(mnt n3)/peers/self"
	sleep 2 # negative control
	run -1 grep 'refused by us: own' "$(log_of n3)"
}
