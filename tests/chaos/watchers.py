#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Starts and ends watchers of recover/ during a run of chaos.bash, and checks their events.

  watchers.py MOUNT LOG SECONDS   runs rounds until SIGTERM; LOG is the node's

Each round offers one key while nobody watches, and one under a new watch. A key that stays
offered to this node must raise its event within SECONDS, and no later watch may get it again.
No other process may use this node's recover/. Each fault is printed as a line with FAIL.
"""
import contextlib
import ctypes
import itertools
import os
import pathlib
import re
import select
import signal
import struct
import sys
import time

IN_CREATE, IN_DELETE = 0x100, 0x200
libc = ctypes.CDLL(None)
mount, log, patience_s = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), int(sys.argv[3])
node = mount.parent.name
names = (f"watched-{i}" for i in itertools.count())
is_stopping = False


def n_starts():
    return len(re.findall("adopted the mount|serves the ring", log.read_text(errors="replace")))


def status_has(file, line):
    with contextlib.suppress(OSError):
        return line in (mount / "status" / file).read_text().splitlines()
    return False


def is_unwatched():
    return status_has("metrics.prom", "ringfs_recover_watched 0")


def is_ready():
    return status_has("state", "ready")


def token_here(key):
    """Return the token of the key's offer to this node, or None."""
    with contextlib.suppress(OSError):
        holder, state, token = (os.getxattr(mount / "keys" / key, f"user.ring.{name}").decode()
                                for name in ("holder", "state", "token"))
        if (holder, state) == (node, "offered"):
            return token
    return None


def submit():
    """Return a list with a new key of this node, which may not exist, or an empty one."""
    with contextlib.suppress(OSError):
        for key in itertools.islice(names, 100):
            if os.readlink(mount / "route" / key) == f"../peers/{node}":
                with contextlib.suppress(OSError):
                    (mount / "submit" / key).touch()
                return [key]
    return []


class Watch:
    def __init__(self):
        self.fd = libc.inotify_init()
        self.events = []
        self.poll(0)

    def poll(self, seconds):
        """The watch is added again, because the mount may have been replaced."""
        libc.inotify_add_watch(self.fd, bytes(mount / "recover"), IN_CREATE | IN_DELETE)
        data = os.read(self.fd, 65536) if select.select([self.fd], [], [], seconds)[0] else b""
        while data:
            _, mask, _, size = struct.unpack("iIII", data[:16])
            self.events.append((mask, data[16:16 + size].rstrip(b"\0").decode()))
            data = data[16 + size:]

    def has(self, mask, key):
        return (mask, key) in self.events


def await_events(watch, keys):
    deadline = time.monotonic() + patience_s
    while missing := [k for k in keys if not watch.has(IN_CREATE, k) and token_here(k)]:
        if not is_ready():
            deadline = time.monotonic() + patience_s
        if time.monotonic() > deadline:
            print("FAIL: no event for", *missing, flush=True)
            return
        watch.poll(0.2)


def run_round(earlier):
    """earlier has the tokens of the keys that the last round has heard. Returns the same."""
    for _ in range(30):
        if not is_unwatched():
            time.sleep(0.1)
    starts = n_starts()
    down = submit() if is_unwatched() else []
    time.sleep(0.5)
    # A daemon that stalls just after its start announces the keys, because it is in doubt.
    down = down if n_starts() == starts else []
    starts, was_ready = n_starts(), is_ready()
    watch = Watch()
    was_ready = was_ready and is_ready()
    up = submit()
    await_events(watch, down + up)
    os.close(watch.fd)
    # A restart, or the end of a partition, repeats the events for a watcher that is there.
    for key, token in earlier.items():
        if (watch.has(IN_CREATE, key) and not watch.has(IN_DELETE, key) and was_ready
                and token_here(key) == token and is_ready() and n_starts() == starts):
            print("FAIL: a second event for", key, flush=True)
    for kind, keys in (("delayed", down), ("prompt", up)):
        print(*(kind for k in keys if watch.has(IN_CREATE, k)), flush=True)
    return {k: t for k in down + up if watch.has(IN_CREATE, k) and (t := token_here(k))}


def stop(*_):
    global is_stopping
    is_stopping = True


signal.signal(signal.SIGTERM, stop)
heard = {}
while not is_stopping:
    heard = run_round(heard)
