# SPDX-License-Identifier: MIT
"""Usage: times.py ROOT [again]

A producer that sets the times of a name in submit/, and creates the file only if that
fails, submits a job each time. Copies of an empty file can still set their times.
ROOT is the mount or a queue. With "again", it has that policy.
"""
import os
import shutil
import subprocess
import sys
import threading
import time

root = sys.argv[1]
open("empty", "w").close()


def await_offer(name):
    while not os.path.exists(f"{root}/recover/{name}"):
        time.sleep(0.01)


def finish(name):
    await_offer(name)
    os.unlink(f"{root}/keys/{name}")


def close_in_thread(fd):
    thread = threading.Thread(target=os.close, args=[fd])
    thread.start()
    thread.join()


def touch(name, close=os.close):
    """Return whether the file was created."""
    try:
        os.utime(f"{root}/submit/{name}", (1, 1))
        return False
    except FileNotFoundError:
        close(os.open(f"{root}/submit/{name}", os.O_WRONLY | os.O_CREAT, 0o644))
        return True


for n, close in enumerate([os.close] * 4 + [close_in_thread] * 2):
    assert touch("k", close), f"submission {n} was lost"
    finish("k")

# Asking first makes the producer look like a copy, until it asks again.
for n in range(3):
    assert not os.path.exists(f"{root}/submit/asked")
    assert touch("asked"), f"submission {n} was lost after a stat"
    finish("asked")

# A job that still exists is not reported as submitted either.
if "again" not in sys.argv:
    assert touch("waits")
    await_offer("waits")
    try:
        touch("waits")
        sys.exit("the duplicate was accepted")
    except FileExistsError:
        finish("waits")

for _ in range(3):
    shutil.copy2("empty", f"{root}/submit/copy")
    finish("copy")
    # The kernel still has an entry for this name, and so looks it up once more.
    for n in range(2):
        assert touch("copy"), f"submission {n} was lost after a copy"
        finish("copy")

subprocess.check_call(["install", "-p", "empty", f"{root}/submit/installed"])
finish("installed")
