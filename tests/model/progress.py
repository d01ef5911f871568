# SPDX-License-Identifier: MIT
"""The rule of progress: with a worker present, each key ends or is parked."""
import fcntl
import os

from callers import start_ringfs
from cluster import eventually
from model import N_NODES

N_JOBS = 6
COMMAND = 'case $0 in bad-*) exit 1; esac'


def hold(place, name, random):
    """Hold a key in one of the ways that do not make its node run other keys."""
    fd = os.open(f"{place}/keys/{name}", os.O_RDONLY | os.O_CREAT, 0o644)
    if random.random() < 0.5:
        fcntl.flock(fd, fcntl.LOCK_EX)
    return fd


def check_place(cluster, queue, random):
    if queue:
        cluster.prepare(queue)
    places = [cluster.place(node, queue) for node in range(N_NODES)]
    os.setxattr(places[0], "user.ring.backoff", b"10ms..10ms")
    os.setxattr(places[0], "user.ring.attempts", b"5")
    nodes = random.sample(range(N_NODES), N_NODES)
    held = {f"held-{node}" for node in nodes}
    files = [hold(places[node], f"held-{node}", random) for node in nodes]
    bad = {f"bad-{i}" for i in range(N_JOBS // 2)}
    for name in sorted(bad) + [f"good-{i}" for i in range(N_JOBS // 2)]:
        with open(f"{random.choice(places)}/submit/{name}", "w"):
            pass
    workers = [start_ringfs("root", "work", *cluster.options(node, queue), "--attempts", "2",
                            "--", "sh", "-c", COMMAND)
               for node in nodes[:random.randint(1, N_NODES - 1)]]

    def find_problem():
        parked = set(os.listdir(f"{places[0]}/parked"))
        if stuck := set(os.listdir(f"{places[0]}/keys")) - parked - held:
            return f"{sorted(stuck)} in {queue or 'the top level'} neither end nor are parked"
        return parked != bad and f"{sorted(parked)} are parked, not {sorted(bad)}"

    try:
        cluster.sync()
        eventually(find_problem, 20)
    finally:
        for worker in workers:
            worker.terminate()
            worker.wait()
        for fd in files:
            os.close(fd)


def check(cluster, random):
    """The cluster must have no keys at the top level."""
    for queue in ("progress", None):
        check_place(cluster, queue, random)
