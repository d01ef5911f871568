#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The events of keys that wait at the first lookup of recover/, on mounts without options.
load ../helper

local_setup() {
	need fuse inotifywait
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	mkdir "$M"/queues/{q,last}
	touch "$M/queues/last/submit/last"
}

local_teardown() {
	kill "${WATCHERS[@]}" 2>/dev/null || true
}

listen() { # DIR: below $M
	spawn inotifywait -m -e create,close_write --format '%f %e' "$M/$1" >>events 2>/dev/null
	WATCHERS+=($!)
	wait_for 10 has_watch $!
}

# Directories are announced in the order of their lookups. So once the key `last` has its
# events, no earlier directory is waiting for any.
events_are() { # KEY...: each had one CREATE and one CLOSE_WRITE
	listen queues/last/recover
	wait_for 20 grep -q '^last CLOSE_WRITE' events
	wait_for 20 has_announced "$M"
	wait_for 20 has_only last "$@"
}

has_only() { # KEY...
	diff <(sort events) <(printf '%s\n' "${@/%/ CREATE}" "${@/%/ CLOSE_WRITE,CLOSE}" | sort)
}

@test "a watcher that starts after the mount gets each waiting key once" {
	seq 1500 | ringfs submit -
	ringfs submit -Q q queued
	listen recover
	listen queues/q/recover
	touch "$M/submit/new"
	events_are {1..1500} queued new
}

# One process makes all calls, so that they closely follow the lookup.
watch_and_run() { # PYTHON, in the mount
	need python3
	spawn python3 -c 'import ctypes, os, struct, sys
libc = ctypes.CDLL(None)
os.chdir(sys.argv[1])
fd = libc.inotify_init()
libc.inotify_add_watch(fd, b"recover", 0x108)
exec(sys.argv[2])
print("ready", file=sys.stderr, flush=True)
while data := os.read(fd, 4096):
    while data:
        _, mask, _, n = struct.unpack("iIII", data[:16])
        event = "CREATE" if mask & 0x100 else "CLOSE_WRITE,CLOSE"
        os.write(1, b"%s %s\n" % (data[16:16 + n].rstrip(b"\0"), event.encode()))
        data = data[16 + n:]' "$M" "$1" >>events 2>said
	WATCHERS+=($!)
	wait_for 20 grep -q ready said
}

@test "a key that the watcher has listed raises no late event" {
	ringfs submit listed
	watch_and_run 'os.listdir("recover")'
	touch "$M/submit/new"
	events_are new
}

@test "a key that leaves, or leaves and returns, gets no second event" {
	ringfs submit taken retried waiting
	watch_and_run 'os.rename("recover/taken", "owned/taken")
os.rename("recover/retried", "parked/retried")
os.rename("parked/retried", "recover/retried")'
	events_are retried waiting
}

@test "an upgrade neither loses these events nor repeats them" {
	ringfs submit early
	ringfs upgrade
	listen recover
	ringfs upgrade
	wait_for 20 grep -q '^early CLOSE_WRITE' events
	ringfs upgrade
	events_are early
}
