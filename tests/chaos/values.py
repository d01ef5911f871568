#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Changes values during a run of chaos.bash, and checks that the changes survive.

  values.py write NODE DIR JOURNAL   change values in DIR until SIGTERM
  values.py check JOURNAL DIR...     compare each DIR with the journal

The lines of the journal, with times in seconds since 1970:

  change NODE BEGIN END NAME VALUE   END is inf if the call failed; VALUE - is a removal
  lost NODE BEGIN END                the node has lost what it stored in this period
"""
import collections
import math
import pathlib
import random
import signal
import sys
import time

REMOVED = "-"
BARRIER = "barrier"
RESOLUTION_S = 0.01  # changes that are closer together may be ordered either way

Change = collections.namedtuple("Change", "node begin end value")


def choose_name():
    """Names go out of use, so that later writes do not hide a loss."""
    return f"{int(time.time() - random.expovariate(0.3))}-{random.randrange(3)}"


def may_remove(node, path):
    """A node's own new value may be removed before it counts as a change."""
    try:
        return not path.read_text().startswith(f"{node}:")
    except OSError:
        return False


def remove(node, path):
    """A removal is on disk when a later write to the same daemon has returned."""
    with open(path.with_name(BARRIER), "w") as barrier:
        path.unlink()
        barrier.write(f"{node}:{time.time()}")


def change(node, path):
    is_removal = random.random() < 0.5 and may_remove(node, path)
    begin = time.time()
    value = REMOVED if is_removal else f"{node}:{begin}"
    try:
        if is_removal:
            remove(node, path)
        else:
            path.write_text(value)
        end = time.time()
    except OSError:
        end = math.inf
    return f"change {node} {begin} {end} {path.name} {value}\n"


def write(node, folder, journal):
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with open(journal, "a", buffering=1) as out:
        while signal.sigtimedwait([signal.SIGTERM], 0.2) is None:
            out.write(change(node, pathlib.Path(folder, choose_name())))


def read_journal(journal):
    changes, losses = collections.defaultdict(list), collections.defaultdict(list)
    for line in pathlib.Path(journal).read_text().splitlines():
        kind, node, begin, end, *rest = line.split()
        if kind == "lost":
            losses[node].append((float(begin), float(end)))
        else:
            changes[rest[0]].append(Change(node, float(begin), float(end), rest[1]))
    return changes, losses


def is_durable(c, losses):
    return c.end < math.inf and not any(
        begin <= c.end and c.begin <= end for begin, end in losses[c.node])


def allowed_values(changes, losses):
    """A change may be the last one unless a durable change began after it."""
    latest = max((c.begin for c in changes if is_durable(c, losses)), default=0)
    allowed = {c.value for c in changes if c.end + RESOLUTION_S >= latest}
    return allowed if latest > 0 else allowed | {REMOVED}


def check(journal, *folders):
    changes, losses = read_journal(journal)
    nodes = [{p.name: p.read_text() for p in pathlib.Path(f).iterdir()} for f in folders]
    if not any(c.end < math.inf for of_name in changes.values() for c in of_name):
        sys.exit("no change was acknowledged")
    for name in sorted(set(changes).union(*nodes) - {BARRIER}):
        found = [values.get(name, REMOVED) for values in nodes]
        # The attacker of siege.bash keeps no journal, so the nodes need only agree.
        allowed = found if name.startswith("siege-") else allowed_values(changes[name], losses)
        if len(set(found)) > 1 or found[0] not in allowed:
            sys.exit(f"model/{name} is {found!s:.400}, but all should have one of {allowed!s:.400}")


if __name__ == "__main__":
    {"write": write, "check": check}[sys.argv[1]](*sys.argv[2:])
