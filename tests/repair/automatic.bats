# SPDX-License-Identifier: MIT
# With -f, --new and --join, a daemon repairs its own state if that is safe.
# system/damage.bats tries all files, and interrupts each step.
load ../helper
load ../hosts
load ../cluster
load advice
load automatic

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	listed_cluster 3
	claim_noted n3 first
}

gives_up() { # K REASON
	launch_listed "$1"
	has_given_up "n$1" "$2"
}

@test "a damaged node keeps its log until the others have a quorum, and then rejoins with its id" {
	local id
	id=$(grep ^node n3/state/identity)
	stop_node n2
	claim_noted n1 precious
	cut_power n1 n3
	damage_log n3
	cp "$(segment n3)" old
	launch_listed 3
	launch_listed 2
	waits_because n3 'the other nodes have no quorum'
	run ! on 3 "$RINGFS_BIN" status -m n3/mnt
	[[ $output == *'waiting to repair the damaged state: the other nodes have no quorum'* ]]
	stop_node n3
	cmp "$(segment n3)" old
	launch_listed 3
	launch_listed 1
	is_whole precious
	cmp n3/state/damaged-1/wal/*1.seg old
	grep -x "$id" n3/state/identity
	grep 'warning: repaired the state' log/n3
	run ! grep 'run: ringfs repair' log/n3
	[ "$(<"/proc/$(pid_of n3)/comm")" = ringfs ]
}

@test "a node with a sound log keeps its vote, and needs no quorum for its repair" {
	local metric=ringfs_last_repair_timestamp_seconds
	stop_node n2
	stop_node n3
	flip n3/state/boot 0
	: >n3/state/store/keys.db
	launch_listed 3
	started n3
	claim_noted n3 second
	has_note n3 first
	grep 'repaired the state; this node keeps its log' log/n3
	run ringfs status -m n3/mnt
	[[ $output == *"last_repair $(date -ur n3/state/repaired +%FT%TZ)"* ]]
	grep -x "$metric $(date -r n3/state/repaired +%s)" n3/mnt/status/metrics.prom
	grep -x "$metric 0" n1/mnt/status/metrics.prom
	run -1 grep last_repair n1/mnt/status/json
}

@test "a node repairs itself only a week after its last repair" {
	stop_node n3
	rm n3/state/boot
	follow 0 3 'repair --state n3/state'
	rm n3/state/boot
	touch -c -d '-167 hours' n3/state/repaired
	gives_up 3 'the last repair was less than a week ago'
	touch -d '-169 hours' n3/state/repaired
	launch_listed 3
	started n3
	stop_node n3
	damage_log n3
	gives_up 3 'the last repair was less than a week ago'
}

@test "the record of a repair that is dated in the future does not prevent one" {
	stop_node n3
	touch -d '+1 year' n3/state/repaired
	damage_log n3
	launch_listed 3
	is_whole first
	stop_node n3
	damage_log n3
	gives_up 3 'the last repair was less than a week ago'
}

@test "a node does not repair a state that needs a decision, or with other options" {
	stop_node n3
	damage_log n3
	refused_start 3 --key-file key --join "$(addr 1)"
	refused_start 3 --key-file key --new
	touch n3/state/left
	gives_up 3 'the log may have changes that the cluster lacks'
	rm n3/state/left
	mv n3/state original
	cp -a original n3/state
	gives_up 3 'the state was moved or copied'
	rm n3/state/{place,identity}
	: >"$(segment n3)"
	gives_up 3 'no file names this node'
	[ ! -e n3/state/repaired ]
}

@test "a damaged node does not repair a log that a recovery has left behind" {
	cut_power n1 n2 n3
	ringfs recover-quorum --state n1/state --yes-lose-what-only-they-had
	launch_listed 1
	started n1
	damage_log n3
	gives_up 3 'the log may have changes that the cluster lacks'
}

@test "a copy with the place of its original waits while the original runs" {
	local file
	stop_node n3
	mkdir copy
	cp -a n3/state copy
	rm copy/state/place
	launch_listed 3
	started n3
	for file in copy/state/boot "$(segment copy)"; do
		flip "$file" 0
		: >log/copy
		ON="nsenter --net=/run/netns/$(host_ns 3)" \
			launch_node copy --new --expect 3 --join "$(addr 1)" --key-file key
		waits_because copy 'the other nodes still see this node running'
		stop_node copy
	done
	[ ! -e copy/state/repaired ]
}

@test "the next start completes a repair that was interrupted" {
	need strace
	stop_node n3
	damage_log n3
	WRAPPER='strace -o /dev/null -P wal -e inject=/^rename:signal=KILL' launch_listed 3
	exits_with 137 "$(pid_of n3)"
	grep -x 'cluster 0*' n3/state/identity
	launch_listed 3
	is_whole first
}

@test "a node that learns from the cluster that its state is outdated repairs itself" {
	local options
	for options in '' --no-wait; do
		stop_node n3
		cp -a n3/state saved
		for _ in 1 2; do
			launch_listed 3
			started n3
			stop_node n3
		done
		rm -r n3/state saved/place
		mv saved n3/state
		launch_listed 3 $options
		wait_for 60 test -e n3/state/repaired
		is_whole first
		rm n3/state/repaired
	done
	run ! grep 'run: ringfs repair' log/n3
}
