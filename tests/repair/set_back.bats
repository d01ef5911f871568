# SPDX-License-Identifier: MIT
# A voter's disk is set back as a whole, so nothing on it shows that.
load ../helper
load ../hosts
load ../cluster
load advice

snapshot() { # ID: of a node that runs
	kill -STOP "$(pid_of "$1")"
	cp -a "$(state_dir "$1")" "$BATS_TEST_TMPDIR/snapshot"
	kill -CONT "$(pid_of "$1")"
}

# On a real disk the files would keep their inodes, which `place` vouches for.
set_back() { # ID
	rm -r "$(state_dir "$1")"
	mv "$BATS_TEST_TMPDIR/snapshot" "$(state_dir "$1")"
	rm "$(state_dir "$1")/place"
}

index_of() { # ID: its last applied entry
	cat "$(mnt "$1")/status/index"
}

# By its witness, does ID remember that so many others had the entry?
remembers() { # ID N INDEX
	local n
	n=$(od -A n -v -t u8 -w16 -j 25 -N 256 "$(state_dir "$1")"/flushed-* |
		awk -v i="$3" '$2 >= i' | wc -l)
	((n >= $2))
}

says() { # ID PATTERN: in the first line of status --check
	# shellcheck disable=SC2053 # a pattern
	[[ $(ringfs status --check -m "$(mnt "$1")") == *$2* ]]
}

compares_clocks() { # ID NAMES
	[ "$(jq -r '[.nodes[] | select(has("clock_ahead_ms")).name] | sort | join(" ")' \
		"$(mnt "$1")/status/json")" = "$2" ]
}

settled_term() { # ID
	wait_for 20 sync "$(mnt "$1")/status"
	cat "$(mnt "$1")/status/term"
}

# The pause of n3 can cost n1 its quorum, and begin a new term. A snapshot without that
# term would let the fork use its number again.
snapshot_in_one_term() {
	local term=none
	until [ "$(settled_term n3)" = "$term" ]; do
		term=$(settled_term n3)
		rm -rf "$BATS_TEST_TMPDIR/snapshot"
		snapshot n3
	done
}

# Only n1 has `precious`; n2 and n3 have gone on without it.
fork() {
	cluster 3
	stop_node n2
	snapshot_in_one_term
	claim_noted n1 precious
	stop_node n1
	cut_power n3
	set_back n3
	launch_again 2
	back 3
	started n2
	claim_noted n2 later
}

@test "holes 21: a voter whose log is shorter than a peer remembers waits for the third voter" {
	cluster 3
	snapshot n3
	claim_noted n1 early
	wait_for 20 remembers n2 2 "$(index_of n1)"
	stop_node n2
	claim_noted n1 precious
	cut_power n1 n3
	set_back n3
	launch_again 2
	launch_again 3
	wait_for 20 grep -q 'was rolled back.*start the voters that are down' "$(log_of n3)"
	back 1
	started n2
	started n3
	is_whole precious
}

# By the advice of recover-quorum, does A lack what B has committed?
is_ruled_out() { # A B
	local committed
	run -1 ringfs recover-quorum --state "$(state_dir "$2")"
	committed=$(sed -n 's/^committed: //p' <<<"$output")
	run -1 ringfs recover-quorum --state "$(state_dir "$1")"
	awk -F '[:,] ' -v term="${committed% *}" -v at="${committed#* }" '
		/^term and index/ {
			split($2, e, " ")
			lacks = e[1] < term || (e[1] == term && e[2] < at)
		}
		/^first of each term/ {
			for (i = 2; i <= NF; i++)
				if (split($i, e, " ") && e[1] > term && e[2] <= at) lacks = 1
		}
		END { print lacks ? "yes" : "no" }' <<<"$output"
}

@test "holes 21: recover-quorum rules out a node of a later term that lacks committed changes" {
	fork
	for i in {1..20}; do claim_noted n2 "more-$i"; done
	stop_node n2
	[ "$(is_ruled_out n2 n1)" = yes ]
	[ "$(is_ruled_out n1 n2)" = yes ]
	# The log alone shows it, too.
	rm "$(state_dir n2)"/flushed-*
	[ "$(is_ruled_out n2 n1)" = yes ]
}

@test "recover-quorum rules out no node of a later term that has all changes" {
	cluster 3
	claim_noted n1 early
	old=$(leader n1)
	stop_node "$old"
	next=$(others 3 "$old" | head -n 1)
	claim_noted "$next" later
	stop_node "$next"
	[ "$(is_ruled_out "$next" "$old")" = no ]
	[ "$(is_ruled_out "$old" "$next")" = yes ]
}

reboot() { # ID...: of nodes that are off
	local id
	for id; do
		cmp "$(state_dir "$id")/kernel" /proc/sys/kernel/random/boot_id
		cat /proc/sys/kernel/random/uuid >"$(state_dir "$id")/kernel"
	done
}

@test "holes 21: after a reboot, a reverted voter and a lagging one wait for the third" {
	cluster 3
	stop_node n2
	snapshot n3
	claim_noted n1 precious
	cut_power n1 n3
	set_back n3
	reboot n1 n2 n3
	launch_again 2
	launch_again 3
	wait_for 20 grep -q 'after a reboot.*1 of 3 voters is unreachable' "$(log_of n3)"
	back 1
	started n2
	started n3
	is_whole precious
}

@test "a voter that reboots beside a leader keeps its log" {
	cluster 3
	server=$(basename "$(state_dir n3)"/flushed-* | cut -d - -f 2)
	cut_power n3
	reboot n3
	back 3
	claim_noted n3 later
	is_whole later
	compgen -G "$(state_dir n3)/flushed-$server-*"
	cmp "$(state_dir n3)/kernel" /proc/sys/kernel/random/boot_id
}

# A mount in the background has a time limit. It must outlast the minute of a voter that
# has booted later.
@test "a cluster that has lost a machine in a power cut returns by itself" {
	cluster 3
	claim_noted n1 precious
	cut_power n1 n2 n3
	reboot n2 n3
	on 3 "$RINGFS_BIN" mount --state "$(state_dir n3)" --name n3 --bind "$(addr 3)" \
		--key-file "$(key_of n1)" "$(mnt n3)" 3>&- &
	local mount=$!
	pause 25
	launch_again 2
	wait "$mount"
	started n2
	wait_for 20 has_note n3 precious
	ringfs umount "$(mnt n3)"
	grep -q 'a minute after a reboot' "$(log_of n2)"
}

@test "holes 21: a voter that was rolled back while there is a leader gets the log again" {
	cluster 3
	snapshot n3
	claim_noted n1 precious
	wait_for 20 remembers n1 2 "$(index_of n1)"
	cut_power n3
	set_back n3
	back 3
	is_whole precious
	wait_for 20 agree n1 n2 n3
	run ! grep 'moved or copied' "$(log_of n3)"
}

# To n3, this looks as if its machine was reverted with its memory.
@test "holes 21: a running voter that was rolled back waits for the third voter, and then exits" {
	local server i status=0
	cluster 3
	wait_for 20 remembers n2 2 1
	stop_node n2
	claim_noted n1 precious
	cut_power n1
	wait_for 20 is n3 isolated
	server=$(basename "$(state_dir n3)"/flushed-* | cut -d - -f 2)
	"$TOOLS/remember" "$(state_dir n2)"/flushed-* "$server" $(($(index_of n3) + 10))
	launch_again 2
	wait_for 20 says n3 'was rolled back*start the voters that are down'
	back 1
	started n2
	wait_for 20 gone "$(pid_of n3)"
	wait "$(pid_of n3)" || status=$?
	rm "$BATS_TEST_TMPDIR/n3.pid"
	((status == 75))
	grep 'reverted to a snapshot.*start the node again' "$(log_of n3)"
	# The log must become as long as n2 remembers it.
	for i in {1..10}; do claim_noted n1 "later-$i"; done
	back 3
	is_whole precious
}

@test "holes 21: a reverted leader with an uncommitted entry does not use its log again" {
	local id server follower
	need strace
	cd "$BATS_TEST_TMPDIR"
	cluster 3
	claim_noted n1 precious
	wait_for 20 remembers n3 2 1
	stop_node n3
	claim_noted n1 later
	id=$(leader n1)
	follower=$((3 - ${id#n}))
	server=$(basename "$id"/state/flushed-* | cut -d - -f 2)
	"$TOOLS/remember" n3/state/flushed-* "$server" $(($(index_of "$id") + 1000))
	# The remaining follower dies before it can acknowledge the next entry.
	spawn strace -f -o /dev/null -P "$(segment n$follower)" -e inject=fdatasync:signal=KILL \
		-p "$(pid_of n$follower)" 2>attached
	wait_for 10 grep -q attached attached
	run ! touch "$id/mnt/keys/uncommitted"
	exits_with 137 "$(pid_of n$follower)"
	launch_again 3
	exits_with 75 "$(pid_of "$id")"
	rm "$id.pid"
	refused_start "${id#n}"
	back $follower
	started n3
	follow 0 "${id#n}" "repair --state $id/state"
	back "${id#n}"
	is_whole precious
}

@test "holes 21: a log whose acknowledged keys the cluster has lost is kept, and both sides say so" {
	local command line
	fork
	refused_start 1
	[[ $output == *'has acknowledged changes that the cluster has lost'* ]]
	command=$(advice)
	wait_for 20 says n2 "n1 has acknowledged changes*run 'ringfs repair' there"
	flip "$(segment n1)" 4200
	follow 0 1 "$command" --dry-run
	[[ $output == *'damaged at offset'*'the cluster has lost'*'any changes that they lack'* ]]
	flip "$(segment n1)" 4200
	: >"$(state_dir n1)/store/keys.db"
	follow 0 1 "$command"
	[[ $output == *'Keep the folder'* ]]
	mapfile -t line < <(sed -n 's/^  ringfs //p' <<<"$output")
	start_plain 1
	is_whole later
	[ ! -e "$(mnt n1)/keys/precious" ]
	follow 0 1 "${line[0]}"
	mkdir -p "$(mnt lost)"
	# shellcheck disable=SC2086 # a list of words
	spawn "$RINGFS_BIN" ${line[1]% DIR} -f "$(mnt lost)" >"$(log_of lost)" 2>&1
	echo $! >"$BATS_TEST_TMPDIR/lost.pid"
	started lost
	has_note lost precious
}

@test "holes 21: a log with keys that the cluster has lost is kept even after the other logs were compacted" {
	fork
	head -c 60000 /dev/zero >"$BATS_TEST_TMPDIR/note"
	[ -e "$(mnt n2)/owned/later" ] || can_claim n2 later
	for i in {1..150}; do
		insist cp "$BATS_TEST_TMPDIR/note" "$(mnt n2)/owned/later"
	done
	stop_node n2
	stop_node n3
	launch_again 2
	back 3
	refused_start 1
	[[ $output == *'has acknowledged changes that the cluster has lost'* ]]
	run -1 ringfs recover-quorum --state "$(state_dir n1)"
	[[ $output == *$'\nkeys: 1\n'* ]]
}

# The snapshot has n1 alone. The cluster then grows to N nodes, and n2 holds `precious`.
grow_after_snapshot() { # N
	local k
	hosts "$1"
	member 1
	snapshot n1
	for ((k = 2; k <= $1; k++)); do member $k; done
	for ((k = 1; k <= $1; k++)); do wait_for 20 voters n$k 3; done
	claim_noted n2 precious
}

signal_nodes() { # SIGNAL ID...
	local id
	for id in "${@:2}"; do kill "-$1" "$(pid_of "$id")"; done
}

@test "holes 21: a first node that was reverted stops serving, also after it has lost its vote" {
	local command
	grow_after_snapshot 4
	stop_node n1
	wait_for 40 grep -rq 'server of n1 is removed' "$BATS_TEST_TMPDIR/log"
	set_back n1
	signal_nodes STOP n2 n3 n4
	start_plain 1
	can_claim n1 precious
	signal_nodes CONT n2 n3 n4
	wait_for 40 says n1 'changes that the cluster has lost'
	wait_for 20 shows_nothing n1
	stop_node n1
	refused_start 1
	command=$(advice)
	can_claim n2 later
	follow 0 1 "$command"
	[[ $output == *'To see the lost keys'* && $output != *recover-quorum* ]]
	start_plain 1
	has_note n1 precious
}

@test "holes 21: repair warns of a reverted first node before it advises a start" {
	grow_after_snapshot 3
	stop_node n1
	can_claim n2 later
	set_back n1
	rm "$(state_dir n1).member" # It is on the same disk.
	follow 0 1 "repair --state $(state_dir n1)"
	[[ $output == *'do not start it'*'--join ADDR:PORT'*'start the node'* ]]
	follow 0 1 "repair --state $(state_dir n1) --join $(addr 2)"
	[[ $output != *'do not start it'* ]]
	start_plain 1
	is_whole precious
}

@test "holes 21: a reverted first node yields to a member without a quorum, and stays stopped" {
	grow_after_snapshot 3
	for _ in 1 2; do # so the others know a higher start count
		stop_node n1
		start_plain 1
	done
	stop_nodes
	set_back n1
	start_plain 1
	launch_again 2
	wait_for 40 says n1 'changes that the cluster has lost'
	stop_node n1
	signal_nodes STOP n2
	refused_start 1
	signal_nodes CONT n2
	back 3
	started n2
	has_note n2 precious
}

# In the snapshot, n1 is the only voter, but has had another member.
snapshot_sole_voter() {
	hosts 3
	member 1
	member 2
	ringfs leave -m "$(mnt n2)"
	stop_node n2
	wait_for 20 voters n1 1
	snapshot n1
}

@test "holes 21: two leaders whose logs both had members keep serving, and report the fork" {
	local id patient=(--op-timeout 30s) # A claim may have to wait for an election.
	snapshot_sole_voter
	back 2 "${patient[@]}"
	member 3 "${patient[@]}"
	for id in n2 n3; do wait_for 20 voters $id 3; done
	claim_noted n2 precious
	stop_node n1
	can_claim n2 later
	set_back n1
	start_plain 1 "${patient[@]}"
	for id in n1 n2 n3; do
		wait_for 40 has_condition $id replicas_diverged
		can_claim $id "of-$id"
	done
	# Clocks are compared through the time of the log, which forks do not share.
	wait_for 40 compares_clocks n1 n1
	wait_for 40 compares_clocks n2 'n2 n3'
	# The split outlasts the loss of a part's leader, so its report must too.
	signal_nodes STOP n3
	wait_for 40 is n2 isolated
	run -1 grep 'no node reports a different state' "$(log_of n2)"
	signal_nodes CONT n3
	can_claim n2 resumed
	wait_for 40 says n1 "the cluster has split*ringfs backup FILE*ringfs repair"
	ringfs backup -m "$(mnt n1)" "$BATS_TEST_TMPDIR/backup"
	stop_node n1
	follow 0 1 "repair --state $(state_dir n1)"
	[[ $output == *'any changes that they lack'*'Keep the folder'* ]]
	start_plain 1
	is_whole precious
}

@test "a node that starts in a fork raises no clock_skew while the other part counts it as up" {
	local id
	MEMBER_ARGS=(--lease 60s)
	snapshot_sole_voter
	back 2
	member 3
	for id in n2 n3; do wait_for 20 voters $id 3; done
	wait_for 40 compares_clocks n2 'n1 n2 n3'
	sleep 3 # The time of the restored log is that far behind.
	cut_power n1
	set_back n1
	start_plain 1
	for id in n1 n2 n3; do wait_for 60 has_condition $id replicas_diverged; done
	wait_for 40 compares_clocks n1 n1
	wait_for 40 compares_clocks n2 'n2 n3'
	run -1 grep 'clocks differ.*n1' "$(log_of n1)" "$(log_of n2)" "$(log_of n3)"
}

@test "holes 21: voters that start beside a fork with a new member elect their own leader" {
	local id
	hosts 4
	member 1
	stop_node n1
	cp -a "$(state_dir n1)" "$BATS_TEST_TMPDIR/snapshot"
	cluster 3
	claim_noted n2 precious
	for id in n3 n2 n1; do stop_node $id; done
	set_back n1
	member 1
	member 4
	launch_again 2
	back 3
	for id in n1 n2; do wait_for 40 says $id 'the cluster has split'; done
	has_note n2 precious
}
