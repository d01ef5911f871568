# SPDX-License-Identifier: MIT
"""Usage: preempted.py MOUNT HERALD_PID

Appends to a note and sends it, while a real-time process keeps preempting the herald.
The herald's thread then often gets a reply long before it can process it.
"""
import errno
import os
import sys
import tempfile
import time

SECONDS = 2
BUSY_SECONDS = 0.01


def preempt(herald, end):
    cpus = {min(os.sched_getaffinity(0))}
    for thread in [0, *map(int, os.listdir(f"/proc/{herald}/task"))]:
        os.sched_setaffinity(thread, cpus)
    try:
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    except PermissionError:  # in some containers; the race is rarer then
        pass
    while (now := time.monotonic()) < end:
        while time.monotonic() < now + BUSY_SECONDS:
            pass
        time.sleep(BUSY_SECONDS / 20)


def send(path):
    with open(path, "rb", 0) as source, tempfile.TemporaryFile() as target:
        time.sleep(BUSY_SECONDS)  # the herald processes its reply
        try:
            return os.sendfile(target.fileno(), source.fileno(), None, 1 << 16)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            return len(source.read())


def main(mount, herald):
    end = time.monotonic() + SECONDS
    if os.fork() == 0:
        preempt(herald, end)
        return
    with open(f"{mount}/owned/k", "ab", 0) as note:
        size = 0
        while size == 0 or time.monotonic() < end:
            size += note.write(b"x")
            if (sent := send(f"{mount}/keys/k")) != size:
                print(f"{sent} of {size} bytes were sent")
    assert os.wait()[1] == 0


main(*sys.argv[1:])
