#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# ringfs on systems that differ from the developer's: an older kernel, a /proc that
# hides processes, a network that comes late, and the tools that start and watch it.

load ../helper

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	M=$BATS_TEST_TMPDIR/a/mnt
	S=$BATS_TEST_TMPDIR/a/state
	mkdir -p "$M"
	OLD_KERNEL="env LD_PRELOAD=${TOOLS%/*}/shim/old_kernel.so
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0"
}

local_teardown() {
	local pid
	cd /
	[ -n "${IN_BACKGROUND-}" ] && [ -s "$S/lock" ] || return 0
	pid=$(<"$S/lock")
	kill -TERM "$pid" 2>/dev/null || true
	wait_for 10 gone "$pid"
}

marked() { # COMMAND...
	RINGFS_TEST=$BATS_TEST_TMPDIR "$@" 3>&-
}

setting() { # UNIT NAME
	sed -n "s/^$2=//p" "$ROOT/fs/packaging/units/$1.service"
}

@test "on Linux 5.3 a change by another node raises an event, and with persistent=no a crash leaves no mount" {
	need root inotifywait
	ON=$OLD_KERNEL start_node a -o persistent=no
	join_node b a
	spawn inotifywait -m -e create --format %f "$M/keys" >events 2>watching
	watcher=$!
	wait_for 10 grep -q established watching
	grep -q '^Seccomp:.2' "/proc/$(herald_of a)/status"
	touch b/mnt/keys/k
	wait_for 10 grep -qx k events
	kill "$watcher"
	herald=$(herald_of a)
	kill_node a
	wait_for 10 eval '! is_mounted "$M"'
	wait_for 10 gone "$herald" # it waits for b's answer
}

@test "on Linux 5.3 the daemon closes inherited descriptors, and its log thread closes /dev/fuse" {
	need root
	IN_BACKGROUND=yes
	marked $OLD_KERNEL "$RINGFS_BIN" mount --state "$S" --bind 127.0.0.1:0 "$M" \
		4>inherited 200>inherited
	for pid in $(ours); do readlink /proc/"$pid"/task/*/fd/* || true; done >open
	run -1 grep inherited open
	writer=$(grep -lx ringfs-writer /proc/"$(<"$S/lock")"/task/*/comm)
	wait_for 10 eval '[ -z "$(find "${writer%comm}fd" -lname /dev/fuse)" ]'
}

@test "on Linux 5.2 the daemon refuses to start, and names the minimum" {
	need root
	RINGFS_NO_PIDFD=1 run -78 marked $OLD_KERNEL "$RINGFS_BIN" mount --state "$S" \
		--bind 127.0.0.1:0 "$M"
	[[ $output == *"needs Linux 5.14 or later"*pidfd_open* ]] || fail "$output"
	[ ! -e "$S" ]
}

@test "a build for a 32-bit system is refused with the reason" {
	run ! cc -E -U__SIZEOF_POINTER__ -D__SIZEOF_POINTER__=4 -o /dev/null \
		"$ROOT/gossip/base/mem.h"
	[[ $output == *"ringfs needs a 64-bit system"* ]]
}

@test "binding to an address that is not assigned yet fails so that systemd tries again" {
	need root unshare ip
	# shellcheck disable=SC2016 # the inner shell's
	run -0 marked unshare -n bash -c '
		ip link set lo up
		"$@"; echo "status $?"
		ip address add 10.7.0.1/32 dev lo
		"$@" && "$1" umount "${@: -1}"' - \
		"$RINGFS_BIN" mount --state "$S" --bind 10.7.0.1:7400 "$M"
	[[ ${lines[0]} == *"'10.7.0.1' is not an address of this machine"* ]]
	[ "${lines[1]}" = "status 75" ]
	run -75 ringfs mount --state "$S" --bind no..host:0 "$M"
	[[ " $(setting ringfs RestartPreventExitStatus) " != *" 75 "* ]]
}

# Start node a with the capabilities CAP..., where /proc hides the processes of others.
start_under_hidepid() { # CAP...
	local capabilities
	capabilities=$(printf ',+%s' "${@#CAP_}")
	cat >hidden <<-EOT
		mount -t proc -o hidepid=2,gid=54321 proc /proc &&
			exec setpriv --bounding-set=-all${capabilities,,} "\$@"
	EOT
	chmod a+x "$BATS_RUN_TMPDIR"
	ON="unshare -m sh hidden" launch_node a --group 23456 -o persistent=no
	INSIDE=(nsenter -m -t "$(pid_of a)")
	wait_for 20 "${INSIDE[@]}" grep -x ready "$M/status/state"
	MEMBER=("${INSIDE[@]}" setpriv --reuid 12346 --regid 12346 --groups 23456)
}

@test "under hidepid=2 the unit's daemon knows the groups of its callers" {
	need root unshare nsenter setpriv
	# shellcheck disable=SC2046 # a list of words
	start_under_hidepid $(setting ringfs CapabilityBoundingSet)
	"${MEMBER[@]}" touch "$M/keys/k"
	run -1 grep 'main group' "$(log_of a)"
}

@test "a daemon that cannot see the groups of a caller says why" {
	need root unshare nsenter setpriv
	start_under_hidepid CAP_SYS_ADMIN CAP_DAC_OVERRIDE
	run -1 "${MEMBER[@]}" touch "$M/keys/k"
	wait_for 10 grep 'only the main group.*hidepid.*CAP_SYS_PTRACE' "$(log_of a)"
}

# Start node ID as root, but with only the capabilities CAP...
start_confined() { # ID CAP...
	local capabilities
	capabilities=$(printf ',+%s' "${@:2}")
	ON="setpriv --bounding-set=-all${capabilities,,}" start_node "$1" --allow-other
}

@test "a killed producer is detected with the capabilities of compose.yml, and fewer cause a warning" {
	need root setpriv perl
	# shellcheck disable=SC2046 # a list of words
	start_confined a DAC_OVERRIDE $(sed -n 's/^ *cap_add://p' "$ROOT/man/examples/compose.yml" |
		tr '[],' ' ')
	run -137 perl -e 'open F, ">$ARGV[0]"; syswrite F, "half"; kill 9, $$' "$M/submit/half"
	wait_for 10 test ! -e "$M/keys/half"
	run -1 grep PTRACE "$(log_of a)"
	start_confined b DAC_OVERRIDE SYS_ADMIN
	grep 'warning: .*CAP_SYS_PTRACE' "$(log_of b)"
}

@test "the instance name of a systemd unit is never parsed as an option" {
	one_node
	mkdir bin
	printf '#!/bin/sh\ntouch "$UNIT.ran"\n' >bin/-x
	chmod +x bin/-x
	ln -s "$RINGFS_BIN" bin/ringfs
	offer k
	for unit in work lead serve; do
		line=$(setting "ringfs-$unit@" ExecStart | sed 's/%i/-x/g; s/ $OPTIONS//')
		UNIT=$BATS_TEST_TMPDIR/$unit PATH=$PWD/bin:$PATH spawn $line </dev/null
		pid=$!
		[ $unit != serve ] || wait_for 10 ringfs call -- -x k </dev/null
		wait_for 10 test -e $unit.ran
		kill "$pid" 2>/dev/null || true
		wait "$pid" || true
	done
}

@test "status --check exits with 3 (unknown) after a usage or permission error" {
	need root setpriv
	one_node
	for words in '--check --nonsense' '--nonsense --ch' '--check --json' \
		'--check extra' '--check -m' --check=yes; do
		run -3 --separate-stderr ringfs status $words
		[[ $output == "RINGFS UNKNOWN: wrong usage"* ]] || fail "$words: $output"
	done
	run -64 ringfs status --nonsense
	chmod a+x "$BATS_RUN_TMPDIR"
	cp "$RINGFS_BIN" ringfs
	stranger=(setpriv --reuid 12345 --regid 12345 --clear-groups ./ringfs)
	run -3 --separate-stderr "${stranger[@]}" status --check
	[ "$output" = "RINGFS UNKNOWN: this user may not read the ring" ]
	run -77 "${stranger[@]}" status
	run -0 ringfs status --check
}

@test "the examples alert on absent metrics, use a locally built image, and pass -f to docker compose" {
	cd "$ROOT/man/examples"
	grep 'expr: absent(ringfs_writable)' alerts.yml
	image=$(sed -n 's/^ *image: //p' daemonset.yml worker.yml | sort -u)
	[ "$(wc -l <<<"$image")" = 1 ]
	[[ $image == *:* && $image != *:latest ]]
	grep -F "docker build -t $image " Dockerfile
	[ "$(grep -c 'docker compose' compose.yml)" = \
		"$(grep -c 'docker compose -f man/examples/compose.yml ' compose.yml)" ]
}

@test "on a kernel that does not list children, no command starts" {
	local verb
	one_node
	for verb in 'lead e' 'once k' work; do
		run -78 env LD_PRELOAD="$TOOLS/../shim/no_children.so" \
			ASAN_OPTIONS="$ASAN_OPTIONS:verify_asan_link_order=0" \
			"$RINGFS_BIN" $verb -- touch ran
		[[ $output == *CONFIG_PROC_CHILDREN* ]]
	done
	[ ! -e ran ]
	ringfs once k -- touch ran
	[ -e ran ]
}

cover_loadavg() {
	echo '0.10 0.10 0.10 1/300 1' >loadavg
	echo 'mount --bind loadavg /proc/loadavg' >>covered
}

hide_ns_last_pid() {
	mkdir -p kernel/random
	cat /proc/sys/kernel/random/boot_id >kernel/random/boot_id
	echo 'mount --bind kernel /proc/sys/kernel' >>covered
}

# Kill a daemon that has run the script `covered`. A producer has then closed submit/k,
# and has a child, which it has started before or after it opened that file.
crash_beside_child() { # before|after
	need root unshare nsenter python3
	echo 'exec "$@"' >>covered
	ON="unshare --mount --propagation slave sh -e covered" launch_node a -o persistent=no
	wait_for 10 nsenter -t "$(pid_of a)" -m grep -qx ready "$M/status/state"
	spawn nsenter -t "$(pid_of a)" -m --wdns="$PWD" python3 -c '
import socket, subprocess, sys
command = ["sh", "-c", "until [ -e go ]; do sleep 0.1; done"]
if sys.argv[2] == "before":
    child = subprocess.Popen(command)
with open(sys.argv[1], "w") as f:
    print("first half", file=f, flush=True)
    if sys.argv[2] == "after":
        child = subprocess.Popen(command, stdout=f)
    else:  # delay the last close until after the crash
        pair = socket.socketpair()
        socket.send_fds(pair[0], [b"x"], [f.fileno()])
open("closed", "w").close()
child.wait()' "$M/submit/k" "$1"
	wait_for 10 test -e closed
	nsenter -t "$(pid_of a)" -m touch "$M/keys/later"
	kill_node a
	touch go
	start_node a
	wait_for 20 test -e "$M/parked/k" -o -e "$M/recover/k"
}

@test "where /proc/loadavg is the host's, a note that a child still writes is parked after a crash" {
	cover_loadavg
	crash_beside_child after
	[ -e "$M/parked/k" ]
}

@test "without ns_last_pid, a complete job is not parked because of an older child" {
	hide_ns_last_pid
	crash_beside_child before
	[ -e "$M/recover/k" ]
}

@test "without ns_last_pid, a note that a child still writes is parked after a crash" {
	hide_ns_last_pid
	crash_beside_child after
	[ -e "$M/parked/k" ]
}

@test "without ns_last_pid, the host's /proc/loadavg does not hide a child that still writes" {
	hide_ns_last_pid
	cover_loadavg
	crash_beside_child after
	[ -e "$M/parked/k" ]
}

mount_overlay() {
	mount -t overlay none -o lowerdir=image,upperdir=disk/upper,workdir=disk/work,xino=off "$S"
}

@test "on an overlay of two file systems, a state is at the same place after a reboot" {
	local number
	need root
	mkdir -p image disk "$S"
	mount -t tmpfs none image
	mount -t tmpfs none disk
	mkdir -m 700 disk/{upper,work}
	mount_overlay
	start_node a
	unmount_node a
	cp "$S/place" before
	number=$(stat -c %i "$S/wal")
	unmount_state "$S"
	mount_overlay
	mkdir "$S"/other{1..9} # the overlay numbers directories as it meets them
	start_node a
	unmount_node a
	cp "$S/place" after
	stat -c %i "$S/wal" >number
	unmount_state "$S"
	umount image disk
	[ "$(<number)" != "$number" ]
	cmp before after
}
