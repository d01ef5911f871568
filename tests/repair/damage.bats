# SPDX-License-Identifier: MIT
# Damaged states. Each test does what the program advises, to the letter, and
# checks that nothing is lost.
load ../helper
load ../hosts
load ../cluster
load advice
load ../lib/remedy

# Only n1 and n3 have the key `precious`, and all nodes are stopped. The folder
# `saved` has n3's state from before, and `newest` the one from after.
precious_on_two() {
	cluster 3
	stop_node n3
	cp -a "$(state_dir n3)" "$BATS_TEST_TMPDIR/saved"
	back 3
	stop_node n2
	claim_noted n1 precious
	stop_node n1
	stop_node n3
	cp -a "$(state_dir n3)" "$BATS_TEST_TMPDIR/newest"
}

put_back() { # FOLDER FILE...: into n3's state, in place
	(cd "$BATS_TEST_TMPDIR/$1" && cp -a --parents "${@:2}" "$(state_dir n3)")
}

@test "holes 21: a node with a rolled-back log does not vote, and its repair waits for a majority" {
	local command
	precious_on_two
	put_back saved wal
	launch_again 2
	refused_start 3 --key-file "$(key_of n1)"
	[[ $output == *'the log is older than the rest of the state'* ]]
	command=$(advice)
	follow 1 3 "$command"
	[[ $output == *'safe: no'*'may be the last one'*'Start the voters that are down'* ]]
	cmp "$(segment n3)" "$BATS_TEST_TMPDIR"/saved/wal/*1.seg
	back 1
	started n2
	follow 0 3 "$command" --dry-run
	[ -e "$(segment n3)" ]
	follow 0 3 "$command"
	[[ $output == *'safe: yes: 2 of 3 voters'* ]]
	cmp "$(state_dir n3)"/damaged-1/wal/*1.seg "$BATS_TEST_TMPDIR"/saved/wal/*1.seg
	follow 0 3 "$command"
	[[ $output == *'nothing to repair'* && $output != *'knows no other member'* ]]
	back 3
	is_whole precious
}

@test "holes 21: whichever files are rolled back, a log is accepted only if it is the newest" {
	local parts=(wal store boot identity place started gossip 'flushed-*')
	local set i files
	precious_on_two
	rm "$BATS_TEST_TMPDIR"/{saved,newest}/wal/spare -f
	# Each part alone, each with the log, and all.
	for set in 1 2 4 8 16 32 64 128 3 5 9 17 33 65 129 131 133 254 255; do
		files=()
		for i in "${!parts[@]}"; do
			((set >> i & 1)) || continue
			mapfile -t -O ${#files[@]} files < <(
				cd "$BATS_TEST_TMPDIR/saved" && compgen -G "${parts[i]}")
		done
		put_back saved "${files[@]}"
		if ((set & 1)); then
			refused_start 3 --key-file "$(key_of n1)"
			[[ $output == *'the log is older'* ]] || fail "${files[*]}: $output"
		else
			run -1 ringfs recover-quorum --state "$(state_dir n3)"
			[[ $output == *$'\nkeys: 1\n'* ]] || fail "${files[*]}: $output"
		fi
		put_back newest .
	done
	launch_again 2
	back 3
	back 1
	is_whole precious
}

@test "a log from a copy of the running node is noticed after a crash" {
	one_node
	touch "$M/keys/early"
	cp "$(segment a)" "$BATS_TEST_TMPDIR/saved"
	touch "$M/keys/late"
	crash_node a
	cp "$BATS_TEST_TMPDIR/saved" "$(segment a)"
	run -78 ringfs mount -f --state "$(state_dir a)" --bind 127.0.0.1:0 "$M"
	run -1 eval "ringfs $(advice)"
	[[ $output == *'safe: no'*'the only copy'* ]]
	run -1 eval "ringfs $(advice)"
	[[ $output == *'just start this one'* ]]
	one_node
	[ "$(ls "$M/keys")" = early ]
}

@test "the first node is repaired after each kind of damage, and starts with its original options" {
	local damage s
	s=$(state_dir n1)
	cluster 3
	claim_noted n2 precious
	for damage in "flip $(segment n1) 4200" ": >$s/store/keys.db" \
		"rm -r $s/wal $s/boot $s/gossip"; do
		stop_node n1
		eval "$damage"
		refused_start 1
		follow 0 1 "$(advice)"
		start_plain 1 --new
		is_whole precious
	done
	stop_node n1
	mv "$(key_of n1)" "$BATS_TEST_TMPDIR/key"
	install -m 600 /dev/null "$(key_of n1)"
	refused_start 1
	[[ $output == *"copy another member's key file"* ]]
	cp "$BATS_TEST_TMPDIR/key" "$(key_of n1)"
	start_plain 1
	is_whole precious
}

@test "a single node loses no data if its identity or boot file is damaged or missing" {
	local damage s
	s=$(state_dir a)
	one_node
	echo note >"$M/submit/precious"
	cp "$s/boot" "$BATS_TEST_TMPDIR/boot"
	for damage in "flip $s/identity 20" "rm $s/identity" "flip $s/boot 5" \
		"rm $s/boot" "cp $BATS_TEST_TMPDIR/boot $s/boot"; do
		stop_node a
		eval "$damage"
		run -78 ringfs mount -f --state "$s" --bind 127.0.0.1:0 "$M"
		run -0 eval "ringfs $(advice)"
		one_node
		[ "$(<"$M/keys/precious")" = note ]
	done
}

@test "the suggested repair finds the cluster although the state names no member" {
	local s
	s=$(state_dir n3)
	cluster 3
	claim_noted n1 precious
	stop_node n3
	rm -rf "$s"/{identity,wal,gossip} "$s.member"
	refused_start 3 --key-file "$(key_of n1)" --join "$(addr 1)"
	follow 0 3 "$(advice)"
	[[ $output == *'safe: yes'* ]]
	back 3 --name new
	wait_for 20 has_note n3 precious
}

@test "a single node with a damaged log is restored from its backup" {
	local file=$BATS_TEST_TMPDIR/backup command
	one_node
	ringfs submit -Q mail precious parked
	ringfs claim finished
	mv "$M/owned/finished" "$M/done/"
	ringfs backup "$file"
	run -78 ringfs repair --state "$(state_dir a)"
	[[ $output == *'is in use'* ]]
	stop_node a
	flip "$(segment a)" 4200
	flip "$(segment a)" 4201
	run -78 ringfs mount -f --state "$(state_dir a)" --bind 127.0.0.1:0 "$M"
	command=$(advice)
	run -1 eval "ringfs $command"
	[[ $output == *'the only copy'*'backup --verify'*'--force'*'--restore'* ]]
	run -0 ringfs backup --verify "$file"
	[[ $output == $'ok\ntaken 2'*$'Z\nage '*$'\nkeys 2\nparked 0\ndone 1\nqueues 1\n'* ]]
	head -c -1 "$file" >"$file.cut"
	run -1 ringfs backup --verify "$file.cut"
	[[ $output == *incomplete* ]]
	run -0 eval "ringfs $command --force"
	one_node --restore "$file"
	[ -e "$M/queues/mail/keys/precious" ]
}

@test "of two voters, the intact one runs recover-quorum, and the damaged one is repaired" {
	local command
	cluster 2
	claim_noted n1 precious
	stop_node n2
	flip "$(segment n2)" 4200
	refused_start 2 --key-file "$(key_of n1)"
	command=$(advice)
	follow 1 2 "$command"
	[[ $output == *'safe: no'*'(1 of 2 voters)'*recover-quorum* ]]
	stop_node n1
	ringfs recover-quorum --state "$(state_dir n1)" --yes-lose-what-only-they-had
	start_plain 1
	follow 0 2 "$command"
	back 2
	has_note n2 precious
	wait_for 20 voters n1 2
}

@test "a node whose whole state was rolled back is repaired, and stays the same member" {
	cluster 3
	stop_node n3
	cp -a "$(state_dir n3)" "$BATS_TEST_TMPDIR/saved"
	back 3
	claim_noted n3 precious
	stop_node n3
	wait_for 10 sees n1 n3 dead
	wait_for 10 sees n2 n3 dead
	rm -r "$(state_dir n3)"
	mv "$BATS_TEST_TMPDIR/saved" "$(state_dir n3)"
	refused_start 3 --key-file "$(key_of n1)"
	[[ $output == *'copied or restored'* ]]
	follow 0 3 "$(advice)"
	back 3
	is_whole precious
}

@test "holes 22: the first machine does not bootstrap a second cluster when its state is gone" {
	local join
	cluster 3
	claim_noted n2 precious
	wait_for 10 test -s "$(state_dir n1).member"
	cp "$(key_of n1)" "$BATS_TEST_TMPDIR/key"
	stop_node n1
	rm -r "$(state_dir n1)"
	refused_start 1
	[[ $output == *"was a member"*"to '$(key_of n1)', and start with --join"* ]]
	join=${output##*--join }
	cp "$BATS_TEST_TMPDIR/key" "$(key_of n1)"
	start_plain 1 --join "${join%%;*}"
	has_note n1 precious
}

@test "a node of a second cluster warns of contact from the first, and repair --force moves it to the first" {
	cluster 3
	claim_noted n2 precious
	cp "$(key_of n1)" "$BATS_TEST_TMPDIR/key"
	stop_node n1
	rm -r "$(state_dir n1)"
	start_plain 1 --new
	wait_for 60 grep -q foreign_reason "$(mnt n1)/status/json"
	run -1 ringfs status --check -m "$(mnt n1)"
	[[ $output == 'RINGFS WARNING: '*'a member of another cluster, at 10.77.0.'* ]]
	[[ $output == *"run 'ringfs repair --join 10.77.0."* ]]
	run -0 ringfs status -m "$(mnt n1)"
	[[ $output == *$'\nforeign_reason '* ]]
	repair=$(remedy n1 foreign_cluster 'ringfs repair' DIR="$(state_dir n1)")
	stop_node n1
	cp "$BATS_TEST_TMPDIR/key" "$(key_of n1)"
	follow 1 1 "repair --state $(state_dir n1) --join $(addr 2)"
	[[ $output == *'belongs to another cluster'*'use --force'* ]]
	ON='on 1' run_as_admin n1 "$repair"
	start_plain 1
	has_note n1 precious
	run ! grep -q foreign_reason "$(mnt n1)/status/json"
}

# A repair renames rejoin, boot and identity into place, and then the log away.
@test "the first node bootstraps no second cluster after a repair is killed at any step" {
	local command step
	need strace
	cluster 3
	claim_noted n2 precious
	stop_node n1
	flip "$(segment n1)" 4200
	for step in 1 2 3 4 5; do
		refused_start 1
		command=$(advice)
		wait_for 20 grep -qx 'state dead' "$(mnt n2)/peers/n1"
		# shellcheck disable=SC2086 # a list of words
		run -137 on 1 strace -o /dev/null -e trace=/^rename \
			-e "inject=/^rename:signal=KILL:when=$step" "$RINGFS_BIN" $command
	done
	[ ! -e "$(state_dir n1)/wal" ]
	start_plain 1
	is_whole precious
}

@test "a node that has left by force, and one that a recovery has dropped, are repaired" {
	local k
	cluster 3
	claim_noted n1 precious
	wait_for 10 agree n1 n2 n3
	stop_node n1
	stop_node n2
	ringfs leave --force -m "$(mnt n3)"
	wait_for 20 gone "$(pid_of n3)"
	stop_node n3
	ringfs recover-quorum --state "$(state_dir n1)" --yes-lose-what-only-they-had
	start_plain 1
	for k in 2 3; do
		refused_start $k --key-file "$(key_of n1)"
		follow 0 $k "$(advice)"
		back $k
	done
	is_whole precious
}

@test "holes 21: a copy of the running node's whole state, copied back over it, is noticed" {
	local s
	s=$(state_dir a)
	one_node
	kill -STOP "$(pid_of a)"
	cp -a "$s" "$BATS_TEST_TMPDIR/saved"
	kill -CONT "$(pid_of a)"
	sleep 1.1 # the witness is renamed once a second
	touch "$M/keys/late"
	crash_node a
	cp -a "$BATS_TEST_TMPDIR/saved/." "$s"
	run -78 timeout 20 "$RINGFS_BIN" mount -f --state "$s" --bind 127.0.0.1:0 "$M"
	[[ $output == *'the log is older'* ]]
}

@test "two damaged stores are rebuilt from their logs when the third node is behind" {
	local k
	precious_on_two
	for k in 1 3; do
		: >"$(state_dir n$k)/store/keys.db"
		refused_start $k --key-file "$(key_of n1)"
		follow 0 $k "$(advice)"
		[[ $output == *'safe: yes: the log is sound'* ]]
	done
	launch_again 2
	back 3
	back 1
	is_whole precious
}

@test "a damaged store is not rebuilt from a log that lacks its beginning" {
	local s
	s=$(state_dir a)
	one_node
	ringfs submit precious
	ringfs backup "$BATS_TEST_TMPDIR/backup"
	stop_node a
	rm -r "$s"
	one_node --restore "$BATS_TEST_TMPDIR/backup"
	stop_node a
	: >"$s/store/keys.db"
	run -1 ringfs repair --state "$s" --join 127.0.0.1:1
	[[ $output == *'safe: no'*'log is sound, with term and index'* ]]
	[ ! -e "$s/damaged-1" ]
}

@test "an unusable address in repair --join does not keep the node from rejoining" {
	cluster 3
	claim_noted n1 precious
	stop_node n3
	for address in 10.77.0.1:99999 10.77.0.1:0 '10.77.0.1:7400 x'; do
		run -64 on 3 "$RINGFS_BIN" repair --state "$(state_dir n3)" --join "$address"
		[ ! -e "$(state_dir n3)/damaged-1" ]
	done
	follow 0 3 "repair --state $(state_dir n3) --join '[::1]:7400'"
	refused_start 3 --key-file "$(key_of n1)" --join '[::1]:7400'
	[[ $output == *"mount: '[::1]:7400' cannot be joined"* ]]
	back 3
	is_whole precious
	[ "$(grep -c 'ignoring an address from the last repair' "$(log_of n3)")" = 1 ]
}

@test "a backup is restored into a state whose repair has kept the values" {
	cluster 3
	claim_noted n2 precious
	ringfs backup -m "$(mnt n1)" "$BATS_TEST_TMPDIR/backup"
	stop_node n1
	follow 0 1 "repair --state $(state_dir n1) --force"
	stop_node n2
	stop_node n3
	start_plain 1 --restore "$BATS_TEST_TMPDIR/backup"
	has_note n1 precious
	[ -e "$(state_dir n1)/damaged-2/gossip/records.db" ]
}

@test "a node whose state is removed acknowledges nothing more, and its keys can be saved" {
	one_node
	ringfs submit precious
	kill -STOP "$(pid_of a)" # or it may recreate its records during the removal
	rm -r "$(state_dir a)"
	kill -CONT "$(pid_of a)"
	run ! ringfs submit late
	run ! ringfs status --check
	[[ $output == *' was removed'*'ringfs backup --stale FILE'* ]]
	ringfs backup --stale "$BATS_TEST_TMPDIR/backup"
	crash_node a
	one_node --restore "$BATS_TEST_TMPDIR/backup"
	[ -e "$M/keys/precious" ]
}

@test "an upgrade over a damaged log is refused, and its advice loses nothing" {
	local file=$BATS_TEST_TMPDIR/backup command
	one_node
	ringfs submit precious
	flip "$(segment a)" 4200
	flip "$(segment a)" 4201
	run ! ringfs upgrade
	[[ $output == *damaged*"'ringfs backup --stale FILE', stop the node, and run: ringfs repair --state $(state_dir a)" ]]
	command=$(advice)
	ringfs submit later
	ringfs backup --stale "$file"
	stop_node a
	run -1 eval "ringfs $command"
	[[ $output == *'the only copy'*'--force'*'--restore'* ]]
	run -0 eval "ringfs $command --force"
	[[ $output == *'values and events were set aside too'* ]]
	one_node --restore "$file"
	[ "$(ls "$M/keys")" = $'later\nprecious' ]
}

@test "a repair sets identity and boot aside with the log on a filesystem without hard links" {
	local s
	need strace
	s=$(state_dir a)
	one_node
	ringfs submit precious
	stop_node a
	run -0 strace -o /dev/null -e inject=linkat:error=EPERM \
		-E ASAN_OPTIONS=detect_leaks=0 "$RINGFS_BIN" repair --state "$s" --force
	run -1 ringfs recover-quorum --state "$s/damaged-1"
	[[ $output == *$'\nkeys: 1\n'* ]]
}

@test "a node whose peers were all on the same machine bootstraps again after its state is removed" {
	one_node
	join_node b a
	wait_for 20 voters a 2
	local herald
	herald=$(herald_of a)
	crash_node b
	crash_node a
	rm -r "$(state_dir a)"
	one_node
	wait_for 20 gone "$herald" # it tells b of the death, in vain
}
