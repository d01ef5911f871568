#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A producer for chaos.bash that handles signals, is killed, and repeats its calls.

producer.py run SEED MOUNT...   submits jobs until SIGTERM, and prints their results
producer.py check MOUNT         reads those results, and fails if a job is lost

A submission that is repeated, on any node, until it succeeds or gets EEXIST must leave a job
that is whole or parked. Nothing works on these jobs, so they all remain for the check.
"""
import collections
import contextlib
import ctypes
import errno
import os
import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

BURST = 4  # jobs that begin together on one node, so that they share commits
LIBC, PR_SET_PDEATHSIG = ctypes.CDLL(None), 1


def note_of(name):
    """The notes of every tenth burst are large enough to fill a slow link."""
    is_large = name.split("-")[2].endswith("9")
    return f"the whole note of {name}\n".encode().ljust(60000 if is_large else 0, b".")


def write_file(path, note, flags):
    """Python repeats open and write after EINTR. Like Node.js, ignore the EINTR of close."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flags, 0o644)
    try:
        os.write(fd, note[:9])
        os.write(fd, note[9:])
    finally:
        with contextlib.suppress(InterruptedError):
            os.close(fd)


def by_open(place, name):
    write_file(f"{place}/submit/{name}", note_of(name), os.O_TRUNC)


def by_exclusive_open(place, name):
    write_file(f"{place}/submit/{name}", note_of(name), os.O_EXCL)


def by_rename(place, name):
    scratch = f"{place}/submit/.{os.getpid()}"
    write_file(scratch, note_of(name), os.O_TRUNC)
    os.rename(scratch, f"{place}/submit/{name}")


def try_in_child(method, place, name):
    """Return 0, an errno, or a negative number if the child was killed."""
    parent, pid = os.getpid(), os.fork()
    if pid == 0:
        status = errno.EIO
        try:
            LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            if os.getppid() != parent:
                return status
            signal.setitimer(signal.ITIMER_REAL, 0.1, random.uniform(0.1, 0.5))
            method(place, name)
            status = 0
        except OSError as error:
            status = error.errno
        finally:
            os._exit(status)
    if random.random() < 0.3:
        time.sleep(random.uniform(0, 0.02))
        os.kill(pid, signal.SIGKILL)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def submit(mounts, mount, queue, name):
    """Print the last result, and the number of tries before it."""
    method = random.choice([by_open, by_exclusive_open, by_rename])
    n_failures = 0
    while (status := try_in_child(method, f"{mount}/{queue}", name)) not in (0, errno.EEXIST):
        n_failures += 1
        mount = random.choice([mount, random.choice(mounts)])
        time.sleep(random.choice([0, 0.05]))
    os.write(1, f"{queue} {name} {'EEXIST' if status else 'ok'} {n_failures}\n".encode())


def run(seed, *mounts):
    random.seed(seed)
    signal.signal(signal.SIGALRM, lambda *_: None)
    with ThreadPoolExecutor(BURST) as pool:
        for number in range(sys.maxsize):
            mount, queue = random.choice(mounts), random.choice([".", "queues/produced"])
            names = [f"job-{seed}-{number}-{i}" for i in range(BURST)]
            for job in [pool.submit(submit, mounts, mount, queue, name) for name in names]:
                job.result()
            time.sleep(random.uniform(0, 0.4))


def fate_of(place, name):
    if os.path.exists(f"{place}/parked/{name}"):
        return "parked"
    try:
        with open(f"{place}/keys/{name}", "rb") as file:
            note = file.read()
        return "whole" if note == note_of(name) else f"damaged to {note[:80]}"
    except FileNotFoundError:
        return "lost"


def check(mount):
    counts = collections.Counter()
    for queue, name, result, n_failures in map(str.split, sys.stdin):
        fate = fate_of(f"{mount}/{queue}", name)
        counts.update([result, fate], repeated=int(n_failures != "0"))
        if fate != "whole" and (fate, result) != ("parked", "EEXIST"):
            print(f"{queue}/{name} is {fate} after {n_failures} failures and {result}")
            counts["wrong"] += 1
    print("# jobs:", ", ".join(f"{n} {what}" for what, n in sorted(counts.items())))
    return 0 if counts["whole"] > 0 and counts["wrong"] == 0 else 1


if __name__ == "__main__":
    sys.exit({"run": run, "check": check}[sys.argv[1]](*sys.argv[2:]))
