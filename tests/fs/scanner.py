# SPDX-License-Identifier: MIT
"""Usage: scanner.py MOUNT FOLDER

Submits jobs in FOLDER of the mount while acting as an on-access virus scanner.
fanotify(7) opens each file again when the scanner reads the event.
"""
import contextlib
import ctypes
import faulthandler
import os
import struct
import subprocess
import sys
import time

FAN_CLASS_CONTENT, FAN_MARK_ADD, FAN_ALLOW, AT_FDCWD = 4, 1, 1, -100
FAN_CLOSE_WRITE, FAN_OPEN_PERM, FAN_EVENT_ON_CHILD = 0x8, 0x10000, 0x8000000
libc = ctypes.CDLL(None, use_errno=True)


def watch(events, folder="submit"):
    group = libc.fanotify_init(FAN_CLASS_CONTENT, os.O_RDONLY)
    mask = ctypes.c_uint64(events | FAN_EVENT_ON_CHILD)
    if group < 0 or libc.fanotify_mark(group, FAN_MARK_ADD, mask, AT_FDCWD, folder.encode()) != 0:
        sys.exit("fanotify: " + os.strerror(ctypes.get_errno()))
    return group


def next_file(group):
    return struct.unpack_from("i", os.read(group, 24), 16)[0]


def submit(name):
    """Only the producer's death ends a deadlock with the scanner."""
    return subprocess.Popen(["timeout", "-sKILL", "100", "sh", "-c", f"echo note >submit/{name}"])


def finish(name):
    deadline = time.monotonic() + 60
    while not os.path.exists(f"recover/{name}") and time.monotonic() < deadline:
        time.sleep(0.02)
    with open(f"recover/{name}", "rb") as f:
        assert f.read() == b"note\n"
    os.unlink(f"recover/{name}")


def scan_at_open(name, keeps_file):
    """The scanner's descriptor neither completes the submission nor delays it."""
    group = watch(FAN_OPEN_PERM)
    producer = submit(name)
    fd = next_file(group)
    assert os.read(fd, 100) == b""
    os.fsync(fd)
    assert os.stat(f"submit/{name}").st_ino == os.fstat(fd).st_ino  # ClamAV uses the path
    if not keeps_file:
        os.close(fd)
    os.write(group, struct.pack("iI", fd, FAN_ALLOW))
    assert producer.wait() == 0
    os.close(group)
    finish(name)


def scan_late(name):
    group = watch(FAN_CLOSE_WRITE)
    assert submit(name).wait() == 0
    finish(name)
    next_file(group)
    os.close(group)


def submit_beside_scanned(name):
    """With again=1, another producer gets its own file."""
    with open(f"submit/{name}", "wb") as first, open(first.name, "wb") as second:
        for f in first, second:
            os.close(os.open(f"/proc/self/fd/{f.fileno()}", os.O_RDONLY))
        assert submit(name).wait() == 0


def scan_gone(path, remove=os.unlink):
    """Only a scanner can open a file that is gone."""
    group = watch(FAN_CLOSE_WRITE, os.path.dirname(path))
    with open(path, "wb") as f:
        f.write(b"note\n")
        inode = os.open(path, os.O_PATH)
    remove(path)
    with contextlib.suppress(OSError):
        while True:  # until the daemon has handled the last close
            os.close(os.open(f"/proc/self/fd/{inode}", os.O_RDONLY))
            time.sleep(0.02)
    fd = next_file(group)
    assert os.read(fd, 100) == b""
    os.fsync(fd)
    os.close(group)


faulthandler.dump_traceback_later(120, exit=True)  # a lost event would block for ever
os.chdir(os.path.join(sys.argv[1], sys.argv[2]))
scan_at_open("closed", keeps_file=False)
scan_at_open("kept", keeps_file=True)
scan_late("finished")
scan_gone("submit/.renamed", lambda path: os.rename(path, "submit/renamed"))
finish("renamed")
scan_gone("keys/claimed")
open("keys/held", "x").close()
scan_gone("owned/held")
if sys.argv[2] == ".":
    scan_gone("model/value")
    scan_gone("events/topic")
if sys.argv[2] == "queues/again":
    submit_beside_scanned("twice")
# Some of the scanner's files are still open.
subprocess.run([os.environ["RINGFS_BIN"], "upgrade", "-m", sys.argv[1]], check=True)
