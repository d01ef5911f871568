#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# Starting and stopping, and every reason for which the program refuses to
# start.

load ../helper

local_setup() {
	need fuse
	M=$BATS_TEST_TMPDIR/a/mnt
	S=$BATS_TEST_TMPDIR/a/state
	mkdir -p "$M"
}

local_teardown() { # daemons in the background are nobody's children
	local pid
	exec 9>&-
	for pid in "${BACKGROUND[@]}"; do
		kill -TERM "$pid" 2>/dev/null || true
		wait_for 10 gone "$pid" || kill -KILL "$pid"
	done
}

mount_in_background() { # [ARG...]
	ringfs mount --state "$S" --bind 127.0.0.1:0 "$@" "$M"
	BACKGROUND+=("$(<"$S/lock")")
}

# The program must end by itself, with STATUS and one sentence that contains
# every WORD, and leave nothing mounted.
refuses() { # STATUS WORD... -- ARG...
	local status=$1 words=()
	shift
	while [ "$1" != -- ]; do
		words+=("$1")
		shift
	done
	shift
	RINGFS_TEST=$BATS_TEST_TMPDIR run "-$status" --separate-stderr \
		timeout 20 "$RINGFS_BIN" mount "$@" 3>&- </dev/null
	[ -z "$output" ] || fail "on stdout: $output"
	# shellcheck disable=SC2154  # run sets it
	for word in "${words[@]}"; do
		[[ $stderr == *"$word"* ]] || fail "no '$word' in: $stderr"
	done
}

@test "without -f the command returns when the mount serves" {
	mount_in_background
	[ "$(<"$M/status/state")" = ready ]
	touch "$M/keys/k"
	[ -e "$M/owned/k" ]
}

@test "a node that is held up while it joins waits for the others all the same" {
	local dir=$BATS_TEST_TMPDIR/b address
	start_node a
	mkdir -p "$dir/mnt" "$dir/state"
	cp "$S/key" "$dir/state/"
	address=$(awk '/^address/ { print $2 }' "$M/peers/self")
	kill -STOP "$(pid_of a)"
	spawn "$RINGFS_BIN" mount --state "$dir/state" --name b --bind 127.0.0.1:0 \
		--join "$address" "$dir/mnt"
	wait_for 10 test -s "$dir/state/lock"
	BACKGROUND+=("$(<"$dir/state/lock")")
	kill -STOP "${BACKGROUND[0]}"
	sleep 11.5 # it would wait for 10
	kill -CONT "$(pid_of a)" "${BACKGROUND[0]}"
	wait $!
	[ -e "$dir/mnt/peers/a" ]
}

@test "a node that is held up before it begins to join still has its time to join" {
	local dir=$BATS_TEST_TMPDIR/b began=$SECONDS
	start_node a
	mkdir -p "$dir/mnt"
	LD_PRELOAD=$TOOLS/../shim/late_loop.so ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 \
		"$RINGFS_BIN" mount --state "$dir/state" --name b --bind 127.0.0.1:0 --key-file "$S/key" \
		--join "$(awk '/^address/ { print $2 }' "$M/peers/self")" "$dir/mnt" 3>&-
	BACKGROUND+=("$(<"$dir/state/lock")")
	((SECONDS - began > 10))
	[ -e "$dir/mnt/peers/a" ]
}

@test "the background daemon keeps no terminal, descriptor or directory" {
	exec 9>"$BATS_TEST_TMPDIR/inherited"
	mount_in_background
	pid=$(<"$S/lock")
	[ "$(readlink "/proc/$pid/cwd")" = / ]
	for n in 0 1 2; do
		[ "$(readlink "/proc/$pid/fd/$n")" != "$(tty)" ]
	done
	[ "$(ps -o tty= -p "$pid")" = "?" ]
	for pid in $(ours); do
		! readlink /proc/"$pid"/fd/* | grep -q inherited ||
			fail "$pid keeps a descriptor of its caller"
	done
}

all_threads_use() { # LOG
	[ "$(readlink "/proc/$(<"$S/lock")"/task/*/fd/2 | sort -u)" = "$1" ]
}

@test "if a thread of the background daemon crashes, the log says why" {
	mount_in_background
	wait_for 10 all_threads_use "$S/log"
}

@test "with persistent=no, TERM unmounts and ends with status 0, and INT always does" {
	start_node a -o persistent=no
	stop_node a
	run -0 mounts
	output_is <<<""
	start_node a
	kill -INT "$(pid_of a)"
	wait "$(pid_of a)"
	rm "$BATS_TEST_TMPDIR/a.pid"
	run -1 is_mounted "$M"
}

@test "HUP reopens the log, and ends the mount only if its terminal is gone" {
	need script
	mount_in_background
	pid=$(<"$S/lock")
	mv "$S/log" "$S/moved"
	kill -HUP "$pid"
	wait_for 5 test -e "$S/log"
	[ "$(<"$M/status/state")" = ready ]
	ringfs umount "$M"
	grep -q unmounted "$S/log"
	spawn script -qfc "exec $RINGFS_BIN mount -f --state $S \
		--bind 127.0.0.1:0 $M" /dev/null </dev/null >/dev/null
	terminal=$!
	wait_for 10 grep -qx ready "$M/status/state"
	pid=$(<"$S/lock")
	kill -KILL "$terminal"
	wait_for 10 gone "$pid"
	run -1 is_mounted "$M"
}

@test "with persistent=no, TERM ends a mount that is in use" {
	start_node a -o persistent=no
	touch "$M/keys/k"
	spawn bash -c 'cd "$1"/keys && exec 5<k && read -rt 20 <>"$2"' - \
		"$M" "$BATS_TEST_TMPDIR/watchdog"
	reader=$!
	wait_for 10 test -e "/proc/$reader/fd/5"
	stop_node a
	run -1 is_mounted "$M"
	kill "$reader"
}

@test "umount by another process ends the daemon with status 0" {
	start_node a
	fusermount3 -u "$M"
	wait_for 10 gone "$(pid_of a)"
	wait "$(pid_of a)"
	rm "$BATS_TEST_TMPDIR/a.pid"
}

@test "root needs no fusermount3" {
	((EUID == 0)) || skip "only root can mount and unmount by himself"
	PATH=/none "$RINGFS_BIN" mount --state "$S" --bind 127.0.0.1:0 "$M" 3>&-
	PATH=/none "$RINGFS_BIN" umount "$M"
	! is_mounted "$M"
}

@test "ringfs umount waits until the daemon is gone" {
	mount_in_background
	pid=$(<"$S/lock")
	ringfs umount "$M"
	gone "$pid"
	run -1 is_mounted "$M"
}

@test "a mountpoint that is missing, a file, or not empty is refused" {
	refuses 78 "$M/none" -- -f --state "$S" "$M/none"
	touch "$M/file"
	refuses 78 "$M/file" -- -f --state "$S" "$M/file"
	refuses 78 "$M" empty -- -f --state "$S" "$M"
	[ ! -e "$S" ] || fail "a refused mount made a state"
}

@test "status warns that a node sends no events if only a bind mount is left" {
	need root
	one_node
	mkdir "$M/../bound"
	bound=$(realpath "$M/../bound")
	mount --make-private "$M"
	mount --bind "$M" "$bound"
	run -0 ringfs status --check -m "$bound"
	mount -t tmpfs none "$M"
	run -1 ringfs status --check -m "$bound"
	umount "$M"
	run -0 ringfs status --check -m "$bound"
	umount "$M"
	run -1 ringfs status --check -m "$bound"
	[[ $output == *inotify* ]]
	jq -e .events_reason "$bound/status/json"
	ringfs umount "$bound"
}

@test "files that were written while a node was down do not keep it down" {
	one_node
	unmount_node a
	mkdir -p "$M/submit" "$M/../other/submit"
	echo lost >"$M/submit/k"
	refuses 78 empty -- -f --state "$M/../state" "$M/../other"
	run ! grep hidden "$(log_of a)"
	start_node a
	grep 'warning.*hidden' "$(log_of a)"
	[ -z "$(ls "$M/keys")" ]
	unmount_node a
	[ "$(cat "$M/submit/k")" = lost ]
}

@test "a mountpoint where a ringfs is alive is refused" {
	start_node a
	refuses 78 "$M" -- -f --state "$BATS_TEST_TMPDIR/other" "$M"
	[ "$(<"$M/status/state")" = ready ]
}

@test "a mountpoint inside the state, and a state inside the mountpoint, are refused" {
	mkdir -p "$S/mnt"
	refuses 78 "$S" -- -f --state "$S" "$S/mnt"
	refuses 78 "$M" -- -f --state "$M/state" "$M"
}

@test "the next start detaches a dead mount" {
	start_node a -o persistent=no
	touch "$M/keys/k"
	herald=$(herald_of a)
	kill -KILL "$herald" # it would detach the mount, and may be restarted
	kill_node a
	start_node a
	[ -e "$M/recover/k" ]
	[ "$(mounts | wc -l)" = 1 ]
}

@test "with persistent=no, the herald detaches the dead mount after kill -9" {
	start_node a -o persistent=no
	kill_node a
	wait_for 5 eval "! is_mounted '$M'"
}

@test "with persistent=no, a daemon that is killed as soon as it has mounted leaves no dead mount" {
	local pid table=
	launch_node a -o persistent=no
	pid=$(pid_of a)
	until [[ $table == *" $M "* ]]; do # is_mounted would take too long
		read -rd '' table </proc/self/mountinfo || true
	done
	kill -KILL "$pid"
	rm "$BATS_TEST_TMPDIR/a.pid"
	wait "$pid" || true
	wait_for 5 eval "! is_mounted '$M'"
}

@test "a start right after kill -9 finds its mountpoint, its state and its port free" {
	start_node a
	port=$(awk -F: '$1 ~ /^address/ { print $2 }' "$M/peers/self")
	for ((i = 0; i < 8; i++)); do
		kill -KILL "$(pid_of a)"
		start_node a --bind "127.0.0.1:$port"
	done
}

@test "a lock on the mountpoint, which any user may take, does not stop a daemon of root" {
	need root
	exec 7<"$M"
	flock -s 7
	start_node a 7<&-
	kill_node a
	start_node a 7<&-
	exec 7<&-
}

@test "two daemons on one state: the second one names the first, which goes on" {
	start_node a
	mkdir "$BATS_TEST_TMPDIR/second"
	refuses 78 "$S" "$(pid_of a)" -- -f --state "$S" --bind 127.0.0.1:0 \
		"$BATS_TEST_TMPDIR/second"
	[ "$(<"$M/status/state")" = ready ]
}

@test "mount waits for a daemon that is still stopping" {
	start_node a
	spawn flock -n --no-fork "$M/keys/k" sleep 600
	local worker=$! old
	old=$(pid_of a)
	wait_for 10 grep -qx sleep "/proc/$worker/comm"
	kill "$old" # it waits for the worker
	wait_for 10 grep -qx stopping "$M/status/state"
	spawn "$RINGFS_BIN" mount --state "$S" --name a --bind 127.0.0.1:0 "$M"
	local mount=$!
	sleep 2 # a daemon that runs on would have been refused
	kill "$worker"
	stop_node a
	exits_with 0 "$mount"
	BACKGROUND+=("$(<"$S/lock")")
	[ "$(<"$S/lock")" != "$old" ]
	[ "$(<"$M/status/state")" = ready ]
}

@test "if a port is in use, the message names it" {
	start_node a
	address=$(awk '$1 == "address" { print $2 }' "$M/peers/self")
	mkdir "$BATS_TEST_TMPDIR/second"
	refuses 75 "${address##*:}" -- -f --state "$BATS_TEST_TMPDIR/other" \
		--bind "$address" "$BATS_TEST_TMPDIR/second"
}

@test "settings that contradict the cluster's are refused, and both values are named" {
	start_node a --vnodes 64 --claims any
	stop_node a
	refuses 78 64 128 -- -f --state "$S" --bind 127.0.0.1:0 --claims any \
		--vnodes 128 "$M"
	refuses 78 any owner -- -f --state "$S" --bind 127.0.0.1:0 \
		--claims owner --vnodes 64 "$M"
	start_node a --vnodes 64 --claims any
}

# Finds the last segment of the log, and the offsets of its batches.
batches() {
	file=$(find "$S/wal" -name '*.seg' | sort | tail -n 1)
	mapfile -t offsets < <(grep -obaF btch "$file" | cut -d: -f1)
}

write_at() { # OFFSET BYTES of standard input
	dd of="$file" bs=1 seek="$1" count="$2" conv=notrunc status=none
}

@test "a damaged log is refused by name and offset, and left as it is" {
	start_node a
	for i in {1..30}; do touch "$M/keys/k$i"; done
	stop_node a
	batches
	for n in $((${#offsets[@]} / 2)) $((${#offsets[@]} - 1)); do
		cp "$file" "$BATS_TEST_TMPDIR/sound"
		flip "$file" $((offsets[n] + 41))
		sum=$(md5sum <"$file")
		refuses 78 "$file" "${offsets[n]}" -- \
			-f --state "$S" --bind 127.0.0.1:0 "$M"
		[ "$(md5sum <"$file")" = "$sum" ]
		cp "$BATS_TEST_TMPDIR/sound" "$file"
	done
	start_node a
	[ "$(ls "$M/recover" | wc -l)" = 30 ]
}

@test "an incomplete last record is cut off, and the node starts without it" {
	start_node a
	touch "$M/keys/first"
	head -c 3000 /dev/urandom >"$BATS_TEST_TMPDIR/note"
	mkdir "$BATS_TEST_TMPDIR/witness"
	cp "$S"/flushed-* "$BATS_TEST_TMPDIR/witness"
	dd if="$BATS_TEST_TMPDIR/note" of="$M/owned/first" bs=3000 conv=notrunc \
		status=none
	crash_node a
	batches
	write_at $((offsets[-1] + 512)) 4096 </dev/zero
	# A write that is torn was never flushed, so it has no witness.
	rm "$S"/flushed-*
	cp "$BATS_TEST_TMPDIR"/witness/* "$S"
	start_node a
	[ -e "$M/recover/first" ]
	[ ! -s "$M/recover/first" ]
}

@test "a damaged identity is refused by name" {
	start_node a
	stop_node a
	echo "no identity" >"$S/identity"
	refuses 78 identity -- -f --state "$S" --bind 127.0.0.1:0 "$M"
}

@test "another node's identity on this state is refused" {
	start_node a
	stop_node a
	mkdir -p "$BATS_TEST_TMPDIR/b/mnt"
	start_node b
	stop_node b
	cp "$BATS_TEST_TMPDIR/b/state/identity" "$S/identity"
	refuses 78 another -- -f --state "$S" --bind 127.0.0.1:0 "$M"
}

@test "a state restored from a backup is refused" {
	start_node a
	stop_node a
	cp "$S/boot" "$BATS_TEST_TMPDIR/boot"
	start_node a
	touch "$M/keys/k"
	stop_node a
	cp "$BATS_TEST_TMPDIR/boot" "$S/boot"
	refuses 78 "copied or restored" -- -f --state "$S" --bind 127.0.0.1:0 "$M"
}

@test "a state that is a file, or may not be made, is refused by its name" {
	touch "$BATS_TEST_TMPDIR/file"
	for state in "$BATS_TEST_TMPDIR/file" /proc/state; do
		refuses 78 "$state" -- -f --state "$state" --bind 127.0.0.1:0 "$M"
	done
}

@test "a name that leads only to this machine itself is refused, but for localhost" {
	need root unshare
	printf '127.0.0.1 localhost\n127.0.1.1 one one.example\n' \
		>"$BATS_TEST_TMPDIR/hosts"
	# shellcheck disable=SC2016 # the inner shell's
	RINGFS_TEST=$BATS_TEST_TMPDIR run -78 unshare -m sh -c '
		mount --bind "$4" /etc/hosts
		exec "$2" mount -f --state "$3" --bind one:0 "$1"' - \
		"$M" "$RINGFS_BIN" "$S" "$BATS_TEST_TMPDIR/hosts" 3>&-
	[[ $output == *"'one' is a loopback address here"* ]] || fail "$output"
	start_node a --bind localhost:0
}

@test "without /dev/fuse the program says so" {
	need root unshare
	RINGFS_TEST=$BATS_TEST_TMPDIR run ! unshare -m bash -c '
		mount --bind /dev/shm /mnt && mount -t tmpfs none /dev
		mkdir /dev/shm && mount --bind /mnt /dev/shm # the tests may be there
		mknod -m 666 /dev/null c 1 3
		mknod -m 666 /dev/urandom c 1 9
		exec "$2" mount -f --state "$3" --bind 127.0.0.1:0 "$1"' - \
		"$M" "$RINGFS_BIN" "$S" 3>&-
	[[ $output == *'/dev/fuse is missing'*'--device /dev/fuse'* ]] || fail "$output"
}

@test "without CAP_SYS_ADMIN, the error names the options that a container needs" {
	need root setpriv
	RINGFS_TEST=$BATS_TEST_TMPDIR run ! setpriv --bounding-set -sys_admin \
		"$RINGFS_BIN" mount --state "$S" --bind 127.0.0.1:0 "$M" 3>&-
	[[ $output == *'cannot mount on'*'--cap-add SYS_ADMIN'* ]] || fail "$output"
}

@test "wrong usage is status 64; help is status 0 and has examples" {
	refuses 64 "--nonsense" -- --nonsense "$M"
	refuses 64 "vnodes" -- --vnodes 100 "$M"
	refuses 64 "" --
	run -64 ringfs nonsense
	run -0 --separate-stderr ringfs mount --help
	[[ $output == *--state* ]]
	[ -z "$stderr" ]
	run -0 --separate-stderr ringfs --help
	run -0 --separate-stderr ringfs --version
	[[ $output == ringfs* ]]
}

@test "options can be given with -o and in a file, and a flag wins" {
	cat >"$BATS_TEST_TMPDIR/conf" <<-EOT
		name = from-file
		vnodes = 64
		bind = 127.0.0.1:0
	EOT
	mount_in_background --config "$BATS_TEST_TMPDIR/conf" -o name=from-o
	[ "$(readlink "$M/peers/self")" = from-o ]
	grep -qx "vnodes 64" "$M/peers/self"
}

@test "mount.ringfs accepts the arguments that mount(8) passes to a helper" {
	ln -s "$RINGFS_BIN" "$BATS_TEST_TMPDIR/mount.ringfs"
	RINGFS_TEST=$BATS_TEST_TMPDIR "$BATS_TEST_TMPDIR/mount.ringfs" ring "$M" \
		-o "rw,state=$S,bind=127.0.0.1:0,_netdev,nofail" 3>&-
	BACKGROUND+=("$(<"$S/lock")")
	[ "$(<"$M/status/state")" = ready ]
	awk -v m="$M" '$2 == m { print $3 }' /proc/self/mounts | grep -qx fuse.ringfs
}

@test "the mount is nosuid, nodev and noexec" {
	start_node a
	options=$(awk -v m="$M" '$2 == m { print $4 }' /proc/self/mounts)
	for o in nosuid nodev noexec; do
		[[ ,$options, == *,$o,* ]] || fail "no $o in $options"
	done
}

@test "a caller that waits for a stopped daemon is ended by its signal" {
	start_node a
	kill -STOP "$(pid_of a)"
	# A command in the background inherits that SIGINT is ignored.
	spawn env --default-signal=INT touch "$M/keys/k"
	caller=$!
	wait_for 10 grep -qE 'fuse|request_wait' "/proc/$caller/wchan"
	kill -INT "$caller"
	wait_for 10 gone "$caller"
	wait "$caller" || ended_with=$?
	[ "$ended_with" = 130 ]
	kill -CONT "$(pid_of a)"
	[ ! -e "$M/keys/k" ]
}

@test "a stopped daemon that is continued has lost nothing" {
	start_node a
	kill -STOP "$(pid_of a)"
	spawn touch "$M/keys/k"
	caller=$!
	sleep 3 # longer than the lease
	kill -CONT "$(pid_of a)"
	wait "$caller"
	[ -e "$M/owned/k" ]
	touch "$M/keys/l"
}

inside() { # PID: returns whether the process has the mount in its own namespace
	grep -qF " $M " "/proc/$1/mountinfo" &&
		[ "$(readlink "/proc/$1/ns/mnt")" != "$(readlink /proc/self/ns/mnt)" ]
}

@test "ringfs umount ends the daemon even if another mount namespace keeps the mount" {
	need root unshare
	start_node a
	spawn unshare -m --propagation private sleep 60
	keeper=$!
	wait_for 10 inside "$keeper"
	run -0 ringfs umount --timeout 20 "$M"
	gone "$(pid_of a)"
	kill "$keeper"
}

@test "ringfs umount of a bind mount leaves the daemon running, unless it is the last mount" {
	need root
	start_node a
	local bind=$BATS_TEST_TMPDIR/b
	mkdir "$bind"
	mount --bind "$M" "$bind"
	# It is busy, although no process is inside.
	mount -t tmpfs none "$bind/peers"
	run -1 ringfs umount "$bind"
	umount "$bind/peers"
	run -0 ringfs umount "$bind"
	[ ! -e "$bind/keys" ]
	touch "$M/keys/k"

	mount --bind "$M" "$bind"
	run -124 ringfs umount --timeout 1 "$M"
	[[ $output == *"still runs"*"kill $(pid_of a)" ]]
	run -0 ringfs umount "$bind"
	gone "$(pid_of a)"
}

@test "READY=1 is sent to the notify socket when the mount serves" {
	spawn "$TOOLS/listen" "$BATS_TEST_TMPDIR/notify" >"$BATS_TEST_TMPDIR/told"
	listener=$!
	wait_for 10 test -S "$BATS_TEST_TMPDIR/notify"
	NOTIFY_SOCKET=$BATS_TEST_TMPDIR/notify start_node a
	wait "$listener"
	grep -qx READY=1 "$BATS_TEST_TMPDIR/told"
}

@test "the state of release 1 is read: keys, notes, results, values and events" {
	need fuse
	mkdir -p "$BATS_TEST_TMPDIR/a/state"
	# Copied from a node that was stopped while it held keys.
	tar -xzf "$ROOT/tests/golden/state-1.tgz" --strip-components=1 \
		-C "$BATS_TEST_TMPDIR/a/state"
	start_node a --name n1 --insecure
	cd "$BATS_TEST_TMPDIR/a/mnt"
	run -0 grep . recover/* parked/* done/* model/* events/*
	output_is <<-'EOT'
		recover/claimed:two of three packed
		recover/offered:waits
		parked/failed:x
		done/finished:result
		model/limit:300
		events/deploy:build-7
	EOT
	[ -e leaders/deploy ]
	touch keys/new
}

# Few machines offer FUSE over io_uring. A new herald shows the daemon's environment.
@test "the daemon removes the variable that turns on io_uring in libfuse" {
	FUSE_URING_ENABLE=1 FUSE_OTHER=1 one_node
	herald=$(herald_of a)
	kill -KILL "$herald"
	wait_for 10 test ! -e "/proc/$herald"
	wait_for 10 herald_of a
	wait_for 10 grep -q herald "/proc/$(herald_of a)/cmdline"
	run -0 grep -z -c '^FUSE_\(URING_ENABLE\|OTHER\)=' "/proc/$(herald_of a)/environ"
	output_is <<<1
}

@test "a SIGTERM during the exit after an unmount does not change the status" {
	ON="env LD_PRELOAD=$TOOLS/../shim/slow_exit.so" \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 one_node
	ringfs umount "$M"
	stop_node a # expects status 0
}
