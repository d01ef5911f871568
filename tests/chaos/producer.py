#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""A producer for chaos.bash that handles signals and repeats its calls.

producer.py run SEED MOUNT...   submits jobs until SIGTERM, and prints their results
producer.py check MOUNT         reads those results, and fails if a job is lost

A submission that is repeated, on any node, until it succeeds or gets EEXIST must leave a job
that is whole or parked. Nothing works on these jobs, so they all remain for the check.
"""
import collections
import contextlib
import errno
import os
import random
import signal
import sys
import time


def note_of(name):
    return f"the whole note of {name}\n".encode()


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


def submit(mounts, queue, name):
    """Return the last result, and the number of tries before it."""
    method = random.choice([by_open, by_exclusive_open, by_rename])
    mount = random.choice(mounts)
    n_failures = 0
    while True:
        try:
            method(f"{mount}/{queue}", name)
            return "ok", n_failures
        except OSError as error:
            if error.errno == errno.EEXIST:
                return "EEXIST", n_failures
        n_failures += 1
        mount = random.choice([mount, random.choice(mounts)])
        time.sleep(random.choice([0, 0.05]))


def run(seed, *mounts):
    random.seed(seed)
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.1, random.uniform(0.1, 0.5))
    for number in range(sys.maxsize):
        queue, name = random.choice([".", "queues/produced"]), f"job-{seed}-{number}"
        result, n_failures = submit(mounts, queue, name)
        os.write(1, f"{queue} {name} {result} {n_failures}\n".encode())
        time.sleep(random.uniform(0, 0.1))


def fate_of(place, name):
    if os.path.exists(f"{place}/parked/{name}"):
        return "parked"
    try:
        with open(f"{place}/keys/{name}", "rb") as file:
            note = file.read()
        return "whole" if note == note_of(name) else f"damaged to {note}"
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
