# SPDX-License-Identifier: MIT
"""Usage: signals.py DISK PLACE

Make each call that can wait, in PLACE of the mount in the current directory. The caller handles
signals all the time, and repeats its call after EINTR. DISK controls the daemon's shim/disk.c."""
import ctypes
import errno
import os
import signal
import subprocess
import sys
from fcntl import LOCK_EX, LOCK_UN
from os import O_APPEND, O_CREAT, O_EXCL, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY

NEW = O_WRONLY | O_CREAT | O_EXCL
libc = ctypes.CDLL(None, use_errno=True)  # Python's own functions hide EINTR
disk_file, place = sys.argv[1:]


def sh(command):
    subprocess.run(["bash", "-ec", command], check=True)


def set_disk(mode):
    with open(disk_file + ".new", "w") as file:
        file.write(mode)
    os.rename(disk_file + ".new", disk_file)


def locked(path, flags=O_RDONLY):
    fd = os.open(path, flags)
    assert libc.flock(fd, LOCK_EX) == 0
    return fd


def written(path, flags, text):
    fd = os.open(path, flags)
    os.write(fd, text.encode())
    return fd


def write(fd, text):
    return "write", fd, text, len(text)


def read(fd):
    return "read", fd, ctypes.create_string_buffer(4096), 4096


def batch(name, n):
    return read(written("ctl", O_RDWR, "claim\n" + "".join(f"{name}{i}\n" for i in range(n))))


def idle_watch(ctl):
    fd = written(ctl, O_RDWR, "watch\n")
    assert os.read(fd, 4096).startswith(b"counts")
    return fd


def offer(key):
    return f"echo >submit/{key}; until [ -e recover/{key} ]; do sleep 0.01; done"


def has(path, text):
    return f'[ "$(<{path})" = {text} ]'


# How a call may react to a signal. Instead of these, a row can have a command. The call then has no
# time limit, and must fail with EINTR. Only after that is the command run, which ends the wait.
WAITS, MAY_FAIL = object(), object()

# A row has a command that prepares the call, the call, its reaction, and a command that checks it.
EVERYWHERE = [
    ("", lambda: ("open", "keys/a", NEW, 0o644), MAY_FAIL, "test -e owned/a"),
    ("", lambda: ("open", "submit/b", NEW, 0o644), MAY_FAIL, ""),
    ("", lambda: ("mknod", "submit/c", 0o100644, ctypes.c_uint64(0)), MAY_FAIL, "test -e keys/c"),
    ("echo x >keys/.d", lambda: ("rename", "keys/.d", "keys/d"), MAY_FAIL, has("owned/d", "x")),
    ("echo x >submit/.e", lambda: ("rename", "submit/.e", "submit/e"), WAITS, has("keys/e", "x")),
    ("", lambda: write(os.open("submit/f", NEW), "x"), WAITS, has("keys/f", "x")),
    ("", lambda: ("close", written("submit/g", NEW, "x")), WAITS, has("keys/g", "x")),
    ("", lambda: write(os.open("owned/a", O_WRONLY | O_APPEND), "xy"), WAITS, has("owned/a", "xy")),
    ("", lambda: ("truncate", "owned/a", ctypes.c_long(1)), WAITS, has("owned/a", "x")),
    ("", lambda: write(os.open("owned/a", O_WRONLY | O_TRUNC), "z"), WAITS, has("owned/a", "z")),
    ("", lambda: ("rename", "owned/a", "parked/a"), WAITS, "test -e parked/a"),
    ("", lambda: ("rename", "parked/a", "recover/a"), WAITS, "test ! -e parked/a"),
    ("", lambda: ("unlink", "keys/d"), WAITS, "test ! -e keys/d"),
    (offer("h"), lambda: ("rename", "recover/h", "owned/h"), WAITS, "test -e owned/h"),
    ("", lambda: ("rename", "owned/h", "done/h"), WAITS, "test -e done/h"),
    (offer("i"), lambda: ("flock", os.open("recover/i", O_RDONLY), LOCK_EX), WAITS, "test -e owned/i"),
    (offer("j"), lambda: ("flock", locked("recover/j"), LOCK_UN), WAITS, "test ! -e owned/j"),
    ("", lambda: write(os.open("ctl", O_WRONLY), "submit k\nsubmit l\n"), WAITS, "test -e keys/l"),
    ("", lambda: batch("short", 2), WAITS, "test -e owned/short1"),
    ("", lambda: batch("long", 4100), MAY_FAIL, "[ $(ls owned | grep -c long) = 4100 ]"),
    ("", lambda: ("fsync", os.open("status", O_RDONLY)), MAY_FAIL, ""),
]
HOLD = "touch {0}; exec 8<{0}; flock 8; while [ ! -e keys/{1} ]; do sleep 0.05; done &"
AT_TOP = [
    ("mkdir queues/w", lambda: read(idle_watch("queues/w/ctl")), "touch queues/w/submit/a", ""),
    ("", lambda: ("mkdir", "queues/r", 0o755), WAITS, "test -d queues/r"),
    ("", lambda: ("setxattr", "queues/r", "user.ring.paused", "1", 1, 0), WAITS, ""),
    ("", lambda: ("rmdir", "queues/r"), WAITS, "test ! -e queues/r"),
    ("", lambda: ("open", "leaders/a", NEW, 0o644), WAITS, "test -e leaders/a"),
    ("", lambda: ("unlink", "leaders/a"), WAITS, "test ! -e leaders/a"),
    ("", lambda: write(locked("leaders/b", O_RDWR | O_CREAT), "xy"), WAITS, "grep -q xy leaders/b"),
    ("", lambda: ("flock", locked("leaders/c", O_CREAT), LOCK_UN), WAITS, "flock -n leaders/c true"),
    ("", lambda: ("close", written("model/a", NEW, "x")), WAITS, has("model/a", "x")),
    ("echo x >model/.b", lambda: ("rename", "model/.b", "model/b"), WAITS, has("model/b", "x")),
    ("", lambda: ("unlink", "model/a"), WAITS, "test ! -e model/a"),
    ("", lambda: ("open", "events/a", NEW, 0o644), WAITS, "test -e events/a"),
    ("", lambda: write(os.open("events/a", O_WRONLY), "x\n"), WAITS, "[ $(wc -l <events/a) = 1 ]"),
    ("", lambda: ("setxattr", "events/a", "user.ring.retain", "9", 1, 0), WAITS, ""),
    ("", lambda: ("unlink", "events/a"), WAITS, "test ! -e events/a"),
    ("", lambda: read(os.open("queues/q/take", O_RDWR)), "touch queues/q/submit/a", "test -e queues/q/owned/a"),
    ("", lambda: ("open", "queues/q/next", O_RDWR), "touch queues/q/submit/b", "test -e queues/q/owned/b"),
    (HOLD.format("keys/m", "n"), lambda: ("flock", os.open("keys/m", O_RDONLY), LOCK_EX), "touch keys/n", ""),
    (HOLD.format("leaders/d", "o"), lambda: ("flock", os.open("leaders/d", O_RDONLY), LOCK_EX), "touch keys/o", ""),
    ("", lambda: ("open", "serve/a", O_RDWR), "until echo >call/a/k; do sleep 0.05; done 2>/dev/null &", ""),
]


def repeat(call, reaction):
    name, *arguments = call
    arguments = [a.encode() if isinstance(a, str) else a for a in arguments]
    while (result := getattr(libc, name)(*arguments)) < 0:
        error = ctypes.get_errno()
        assert error == errno.EINTR and reaction is not WAITS, os.strerror(error)
        if reaction is not MAY_FAIL:
            signal.setitimer(signal.ITIMER_REAL, 0)
            sh(reaction)
            reaction = MAY_FAIL
    assert reaction in (WAITS, MAY_FAIL), "the call did not wait"
    assert name != "write" or result == arguments[2], "short write"
    assert name != "read" or result > 0, "empty reply"


os.chdir(place)
signal.signal(signal.SIGALRM, lambda *_: None)
for prepare, make_call, reaction, check in EVERYWHERE + (AT_TOP if place == "." else []):
    sh(prepare)
    call = make_call()
    print(*call, flush=True)
    set_disk("delay 100")
    signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
    repeat(call, reaction)
    signal.setitimer(signal.ITIMER_REAL, 0)
    set_disk("ok")
    sh("sync status; " + check)
