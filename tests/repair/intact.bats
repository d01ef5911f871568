#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A single node keeps what is intact, and repair prints commands that start it.

load ../helper
load advice

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
}

local_teardown() { # the printed commands start a daemon in the background
	if [ ! -e "$BATS_TEST_TMPDIR/a.pid" ] && is_mounted "${M-none}"; then ringfs umount "$M"; fi
}

# Run the last indented line of $output that matches PATTERN, in another directory.
run_printed() { # PATTERN
	local command
	command=$(grep -- "^  .*$1" <<<"$output" | tail -n 1)
	[ -n "$command" ] || fail "no command in: $output"
	(cd / && eval "${command/FILE/$BATS_TEST_TMPDIR/backup}")
}

# This state has one segment, whose first entries are also in the store.
damage_covered_entry() {
	mkdir a
	tar -xzf "$ROOT/tests/golden/1.2.0-state.tgz" --no-same-owner -C a
	one_node --insecure
	ringfs submit newest
	stop_node a
	flip "$(segment a)" 4200
}

has_all_keys() {
	[ "$(ringfs list | sort | xargs)" = "logged newest stored" ]
}

@test "a node starts despite a damaged log entry that its store already includes" {
	damage_covered_entry
	one_node --insecure
	has_all_keys
	wait_for 10 grep 'damaged at offset.*nothing is lost' "$(log_of a)"
	[ -s a/state/damaged-log/0000000000000001.seg ]
	ringfs submit -Q q later
	crash_node a
	one_node --insecure
	has_all_keys
	[ -e "$M/queues/q/keys/later" ]
}

@test "a state path that resembles an error message affects neither log recovery nor the repair advice" {
	local state="$PWD/run: ringfs repair"
	damage_covered_entry
	mv a/state "$state"
	rm -f "$state/place"
	one_node --insecure --state "$state"
	has_all_keys
	wait_for 10 grep 'damaged at offset.*nothing is lost' "$(log_of a)"
	stop_node a
	rm -r "$state/wal"
	run -78 ringfs mount -f --state "$state" --insecure --bind 127.0.0.1:0 "$M"
	[[ $output == *missing*"ringfs repair --state '$state' --insecure" ]]
}

@test "repair drops a damaged log entry that the store already includes, and prints the start command" {
	damage_covered_entry
	run -0 ringfs repair --state a/state --dry-run
	[[ $output == *'damaged at offset'*'safe: yes'* ]]
	[ ! -e a/state/damaged-log ]
	rm a/state/boot
	run -0 ringfs repair --state a/state
	run_printed mount
	has_all_keys
	[ -e "$M/peers/a" ]
}

@test "a damaged log is left alone if the store is damaged, too" {
	damage_covered_entry
	flip "$(segment a)" 4201
	: >a/state/store/keys.db
	run -78 ringfs mount -f --state a/state --insecure --bind 127.0.0.1:0 "$M"
	run -1 ringfs repair --state a/state
	[ ! -e a/state/damaged-log ]
}

@test "a node acknowledges nothing after a file of its store is deleted" {
	local file
	for file in keys.db keys.db-wal; do
		one_node
		ringfs submit precious
		rm a/state/store/$file
		run ! ringfs submit late
		run ! ringfs status --check
		[[ $output == *'the store was removed'*'ringfs backup --stale FILE'* ]]
		ringfs backup --stale $file.backup
		crash_node a
		rm -r a/state
	done
	one_node --restore keys.db.backup
	[ -e "$M/keys/precious" ]
}

warns_of_removal() {
	ringfs status --check | grep 'CRITICAL.*was removed'
}

@test "an idle node notices that its state was deleted" {
	one_node
	kill -STOP "$(pid_of a)" # or it may recreate its records during the removal
	rm -r a/state
	kill -CONT "$(pid_of a)"
	wait_for 10 warns_of_removal
	crash_node a
}

@test "repair corrects one wrong byte in a log that the store does not cover" {
	local offset
	one_node
	ringfs submit precious
	for offset in 3 4200; do
		crash_node a
		flip "$(segment a)" $offset
		run -0 ringfs repair --state a/state
		[[ $output == *'one byte is wrong'*'knows no other member'*repaired* ]]
		one_node
		[ -e "$M/keys/precious" ]
	done
}

@test "the state directory is locked against cleaners, also after an upgrade" {
	one_node
	run -1 flock -n a/state true
	ringfs upgrade
	run -1 flock -n a/state true
	flock -n a true
	stop_node a
	flock -n a/state true
}

@test "the restore command that repair prints works with a configuration file" {
	M=$PWD/mnt
	export RINGFS=$M
	mkdir mnt
	printf '%s\n' "state = \"$PWD/it's here\"" 'bind = 127.0.0.1:0' 'vnodes = 64' \
		'tag = rack=7' 'client = no' >conf
	ringfs mount --config conf --new --key-file secret --name a mnt
	ringfs submit precious
	ringfs backup backup
	ringfs umount mnt
	flip "it's here/wal/0000000000000001.seg" 4200
	ringfs repair --config conf --force
	run -78 ringfs mount --config conf --key-file secret mnt
	[[ $output == *"in $PWD/conf, write 'join = ADDR:PORT' or 'new = yes'"* ]]
	run -0 ringfs repair --config conf
	run_printed --restore
	[ -e mnt/keys/precious ]
	grep -x 'tag.rack 7' mnt/peers/a
	[ ! -e "it's here/key" ]
}

@test "repair names the unit of a node that ran as a service" {
	need root unshare
	mkdir mnt
	echo 0::/system.slice/ring-b.service >cgroup
	# The environment and the cgroup are those that systemd gives a main process.
	# shellcheck disable=SC2016 # the inner shell's
	spawn unshare -m sh -c 'mount --bind cgroup /proc/$$/cgroup &&
		SYSTEMD_EXEC_PID=$$ exec "$0" mount -f -o persistent=no --state state --bind 127.0.0.1:0 mnt' \
		"$RINGFS_BIN" 2>"$(log_of a)"
	echo $! >a.pid
	wait_for 20 grep -qx ready "/proc/$!/root$PWD/mnt/status/state"
	stop_node a
	run -0 ringfs repair --state state
	grep -x '  systemctl start ring-b.service' <<<"$output"
	cp -a state copy
	run -0 ringfs repair --state copy
	[[ $output != *systemctl* ]]
}
