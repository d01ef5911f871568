# SPDX-License-Identifier: MIT
"""What the table says about one key. This file does no I/O."""
from collections import namedtuple
from dataclasses import dataclass, replace
from functools import cache

from table import FAILED, OWNED, ROWS, WORKING

N_NODES = 3
# In a queue. The top level gets no limit, because the workers of other keys can make a last
# attempt there wait for another node.
MAX_ATTEMPTS = 3
USERS = ("root", "ann", "bob")
WORKER = "worker"  # in the place of a user: the process that has the key open, or its command
LOST = "lost worker"  # likewise: an earlier worker that has not succeeded, and has its file open

LOSSES = ("the node dies", "the node is cut off")  # these last until RETURN
RETURN = "the node returns"
OUTAGE = "a short outage"
CRASH = "the daemon crashes and returns"
STOP = "the daemon restarts"
PLANNED = "a planned restart"
RESTARTS = ("ringfs upgrade", STOP, PLANNED, CRASH)
FAULTS = (*LOSSES, OUTAGE, *RESTARTS)
FAILURE = "an attempt fails"  # not a step, but a consequence
WAIT = "a call waits for the next daemon"  # likewise
BACKOFF = "the backoff ends"
EXCUSED_S = 10

# The calls that only the worker can make, and the states in which it can.
BY_WORKER = {
    "flock FD": {"open"},
    "flock -u FD": {"locked"},
    "close FD": {"open", "locked", "taken"},
    "kill -9 WORKER": WORKING | {"open"},
    "exit 0": {"running"},
    "exit 1": {"running"},
    "rm ATTEMPT": WORKING,
    "mv ATTEMPT submit/": {"locked", "taken"},
}
BY_OLD_WORKER = ("close OLD", "rm OLD")
FORCES = ("finish --force K", "finish --force --token T K")
TAKES = ("read take", "ringfs work")  # would wait if the node had no offer
WHILE_ISOLATED = {row.call for row in ROWS if "isolated" in row.conditions}
WHILE_STOPPING = {row.call for row in ROWS if "stopping" in row.conditions}
WITHOUT_DAEMON = {(row.call, state) for row in ROWS for state in row.states
                  if "no daemon runs" in row.conditions}
# The calls with which the driver tries the wait for the next daemon.
WAITING = {"none": ("touch keys/K", "echo >submit/K"),
           "locked": ("rm keys/K", "rm owned/K", "rm ATTEMPT", "mv ATTEMPT submit/",
                      "mv owned/K done/", "mv owned/K parked/", "mv owned/K recover/",
                      "echo >owned/K")}

# The names under which one row covers several calls.
KINDS = {
    "any fault": FAULTS,
    "the node dies or is cut off": LOSSES,
    "its process is killed": ("kill -9 WORKER",),
    "the worker ends": ("close FD", "flock -u FD", "kill -9 WORKER"),
    "mv DIR/K DIR/": [row.call for row in ROWS if row.call.startswith("mv") and "/K" in row.call],
}
CALLS = sorted({*BY_WORKER, *(row.call for row in ROWS)} - {*FAULTS, FAILURE, WAIT, *KINDS})


@dataclass(frozen=True)
class Key:
    is_in_queue: bool
    state: str = "none"
    node: int | None = None  # its holder; for an offer, the driver looks it up
    failures: int = 0
    submitter: str | None = None
    user: str | None = None  # who has claimed or last taken it
    is_submitted: bool = False
    is_first_claim: bool = False
    is_kept: bool = False  # its lock has outlasted a daemon
    is_excused: bool = False  # that was in the last EXCUSED_S
    result: str | None = None  # for `ringfs wait`: pending, succeeded or failed
    old_worker: str | None = None  # the state in which a process that still lives has lost it
    lost_on: int | None = None  # the node of that process, if it is a lost worker


# `link` is the state of the caller's node: "up", "isolated", "dead", "outage",
# "stopping", or "down" between two daemons.
Step = namedtuple("Step", "call node user link", defaults=["root", "up"])


def can_move(key):
    """The cluster decides where a top-level key waits, and can change that at any time."""
    return key.state in ("offered", "delayed") and not key.is_in_queue


def directories(key, node):
    """Return the directories of a healthy node that list the key."""
    if key.state in ("none", "done"):
        return {key.state} - {"none"}
    if key.state == "parked":
        return {"keys", "parked"}
    if key.state == "delayed" or key.node not in (node, None):
        return {"keys"}
    return {"keys", "recover" if key.state == "offered" else "owned"}


def directory_of(call):
    """Return the directory in which the call names the key."""
    return call.split("/K")[0].split()[-1].lstrip(">") if "/K" in call else None


def is_other_user(key, user):
    if user in ("root", WORKER, LOST) or key.state == "none":
        return False
    return user != key.user and (key.state in OWNED or user != key.submitter)


CONDITIONS = {
    "at the top level": lambda key, step: not key.is_in_queue,
    "in a queue": lambda key, step: key.is_in_queue,
    "on another node": lambda key, step: key.node not in (step.node, None),
    "not listed": lambda key, step: directory_of(step.call) not in directories(key, step.node),
    "by another user": lambda key, step: is_other_user(key, step.user),
    "not by its worker": lambda key, step: step.user != WORKER,
    "by its worker": lambda key, step: step.user == WORKER,
    "first attempt of a claim": lambda key, step: key.is_first_claim,
    "by a lost worker": lambda key, step: step.user == LOST,
    "claimed": lambda key, step: not key.is_submitted,
    "last attempt": lambda key, step: key.is_in_queue and key.failures >= MAX_ATTEMPTS,
    "first failure": lambda key, step: key.failures == 1,
    "kept in the last 10 s": lambda key, step: key.is_excused,
    "kept earlier": lambda key, step: key.is_kept,
    "stopping": lambda key, step: step.link == "stopping",
    "no daemon runs": lambda key, step: step.link == "down",
    "isolated": lambda key, step: step.link == "isolated",
}


def waits(key, step):
    """Return whether the next daemon carries out the call."""
    return (step.link == "down" and step.call in WAITING.get(key.state, ()) and
            not key.is_in_queue and (key.state == "none" or step.user == WORKER))


def is_possible(key, step):
    if step.call in FAULTS:
        return step.link == "up"
    if step.link == "dead":
        return False
    if step.link == "stopping" and (step.call not in WHILE_STOPPING or key.state != "none"):
        return False
    if step.link == "down" and (key.node not in (step.node, None) or not (
            waits(key, step) or (step.call, key.state) in WITHOUT_DAEMON)):
        return False
    if step.link == "isolated" and (step.call not in WHILE_ISOLATED or key.state != "none"):
        return False
    if step.link == "outage" and (key.state not in OWNED or step.node != key.node):
        return False
    if step.call in FORCES and (step.link == "outage" or
                                ("--token" in step.call and key.state not in OWNED)):
        return False
    if step.user == LOST:
        return (key.state in OWNED and step.node == key.node == key.lost_on and
                (step.call == "rm keys/K" or directory_of(step.call) == "owned"))
    if step.user == WORKER:
        states = BY_WORKER.get(step.call, {"open", "locked", "taken"})
        return (key.state in states and step.node == key.node and
                (step.call in (*BY_WORKER, *FORCES) or
                 directory_of(step.call) in ("keys", "owned")))
    if step.call in TAKES:
        return "recover" in directories(key, step.node)
    if step.call == BACKOFF:
        return key.state == "delayed" and not is_other_user(key, step.user)
    if step.call == "rm OLD":
        return key.old_worker in ("locked", "taken")
    if step.call == "close OLD":
        return key.old_worker is not None
    return step.call not in BY_WORKER


@cache
def rows_of(call):
    return [row for row in ROWS if call == row.call or call in KINDS.get(row.call, ())]


def find_row(key, step):
    for row in rows_of(step.call):
        if key.state in row.states and all(CONDITIONS[c](key, step) for c in row.conditions):
            return row
    raise LookupError(f"the table has no row for {step} and {key}")


def enter(key, step, state):
    """Return the key in its next state."""
    user = key.user if step.user == WORKER else step.user
    if key.state == "none":
        key = replace(key, submitter=user, is_submitted=state == "offered")
    has_ended = step.call in ("close FD", "kill -9 WORKER")
    if key.state in ("open", "locked", "taken") and step.call != "flock FD" and not has_ended:
        is_lost = (key.state != "open" and state not in ("finished", "done") and
                   step.call != "the node dies")  # its mount is gone
        key = replace(key, old_worker=key.state, lost_on=key.node if is_lost else None)
    if state in ("finished", "discarded", "none"):
        result = {"finished": "succeeded", "discarded": "failed", "none": key.result}[state]
        return Key(key.is_in_queue, result=result, old_worker=key.old_worker, lost_on=key.lost_on)
    is_first_claim = state in OWNED and key.state in ("none", "open")
    key = replace(key, state=state, failures=key.failures + (state in FAILED), is_kept=False,
                  is_excused=False, is_first_claim=is_first_claim,
                  result={"done": "succeeded", "parked": "failed"}.get(state, "pending"))
    if state in OWNED:
        return replace(key, node=step.node, user=user)
    if key.is_in_queue or state in ("parked", "done"):
        return replace(key, node=None)
    return replace(key, node=step.node if key.node is None else key.node)


def apply(key, step):
    """Return the rows that the step uses, and the key after it."""
    if waits(key, step):
        rows, after = apply(key, step._replace(link="up"))
        return [*rows, find_row(key, step._replace(call=WAIT))], after
    row = find_row(key, step)
    if step.call == "close OLD":
        key = replace(key, old_worker=None, lost_on=None)
    if step.call == "the node dies" and step.node == key.lost_on:
        key = replace(key, lost_on=None)
    for effect in row.effects:
        if effect == "count reset":
            key = replace(key, failures=0)
        elif effect == "kept":
            key = replace(key, is_kept=True, is_excused=True, is_first_claim=False)
        elif effect != "new note":
            key = enter(key, step, effect)
    if key.state not in FAILED:
        return [row], key
    rows, key = apply(key, step._replace(call=FAILURE))
    return [row, *rows], key


@cache
def moves(key, nodes=tuple(range(N_NODES)), users=USERS):
    """Return each call that these users can make on these nodes, with its rows and the key
    after it."""
    steps = (Step(call, node, user) for call in CALLS for node in nodes
             for user in (*users, WORKER, LOST))
    return [(step, *apply(key, step)) for step in steps if is_possible(key, step)]


def way_to(key, is_goal, node, user, random):
    """Return a shortest list of the user's calls after which the key is as wanted, or None.
    They are made on the key's node, or else on the given one."""
    ways, seen = [(key, [])], {key}
    for key, way in ways:
        if is_goal(key):
            return way
        options = moves(key, (node if key.node is None else key.node,), (user,))
        for step, _, after in random.sample(options, len(options)):
            if after not in seen and after.failures <= MAX_ATTEMPTS:
                seen.add(after)
                ways.append((after, [*way, step]))
    return None
