#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Usage: driver.py short SEED | driver.py long SEED | driver.py replay STEPS

Make random calls and faults on the cluster of life.bats, and compare each result with
table.md. A long run has each fault once. A run fails if it has not used every row."""
import platform
import re
import subprocess
import sys
import time
from collections import defaultdict
from itertools import product
from random import Random

import model
import progress
from callers import RINGFS, Mismatch
from cluster import Cluster
from model import (CRASH, FAULTS, LOSSES, N_NODES, OUTAGE, PLANNED, RESTARTS, RETURN, STOP, USERS,
                   WORKER, Key, Step)
from subject import Subject
from table import OWNED, ROWS, STATES, WORKING

SHORT_CALLS, LONG_CALLS = 12, 100  # random calls between two faults
N_ACTIVE, N_RESTING = 6, 3  # keys between two faults
SHRINK_S = 120
BRIEF_WAIT_S = 3  # of a call that names no kept key
CAN_WAIT = [*map(int, re.findall(r"\d+", platform.release())[:2])] >= [6, 9]
FAULT_OF_LINK = {"outage": OUTAGE, "stopping": STOP, "down": STOP}  # for a replay
[EXCUSED, COUNTED] = [row for row in ROWS if any("kept" in c for c in row.conditions)]


class Failure(Exception):
    def __init__(self, subject, mismatch):
        super().__init__(f"{subject.name}: {mismatch}")
        self.subject = subject


class World:
    """The cluster, and the keys that are under test."""

    def __init__(self):
        self.cluster = Cluster()
        self.subjects = []
        self.used = set()
        self.faults = []
        self.n_steps = 0

    def add(self, is_in_queue, home):
        self.subjects.append(Subject(self.cluster, is_in_queue, home))
        return self.subjects[-1]

    def drop(self, subject):
        self.subjects.remove(subject)
        subject.abandon()

    def clear(self):
        self.cluster.bring_back()
        for subject in list(self.subjects):
            self.drop(subject)

    def check(self, subject, action=lambda: None):
        try:
            action()
            subject.compare()
        except Mismatch as mismatch:
            raise Failure(subject, mismatch) from None
        self.used |= subject.used

    def call(self, subject, step):
        self.check(subject, lambda: self.end(subject, step, subject.begin(step)))

    def end(self, subject, step, caller):
        self.n_steps += 1
        result = caller.result() if caller else "ok"
        taken = next((s for s in self.subjects if s.name == result), None)
        if taken in (None, subject):
            subject.end(step, caller, "ok" if taken else result)
            return
        # `take` has returned another of the node's offers.
        subject.history.pop()
        taken.record(step)
        if not model.can_move(taken.key) or taken.key.state != "offered":
            raise Failure(taken, f"take has returned it, although it is {taken.key.state}")
        self.check(taken, lambda: taken.end(step, caller, "ok"))

    def end_after(self, fault, subject, step, caller, is_slow):
        """End a call that has waited through the fault. A slow restart can make it fail."""
        subject.advance(fault)
        if step.link == "down" and subject.waiter_node == step.node:
            subject.ask_again()  # it can miss the outcome while it reconnects
        if step.link == "down" and subject.key.state == "none" and is_slow:
            result = caller.result()
            return caller.exit() if result == "ENOTCONN" else subject.end(step, caller, result)
        return self.end(subject, step, caller)

    def fault(self, fault, node, calls=()):
        """The calls, which are pairs of a subject and a step, are made during the fault."""
        step = Step(fault, node)
        self.faults.append(f"n{node + 1}: {fault}")
        others = [s for s in self.subjects if s not in dict(calls)]
        for subject in others:
            subject.record(step)
        late = [(s, call) for s, call in calls if call.link == "outage" or model.waits(s.key, call)]
        answered = []

        def call_at_once(link):
            for subject, call in calls:
                if call.link == link and (subject, call) not in late:
                    caller = subject.begin(call)
                    answered.append((subject, call, caller, caller.result()))

        with self.cluster.fault(fault, node, lambda: call_at_once("stopping")):
            call_at_once("down")
            begun = [(subject, call, subject.begin(call)) for subject, call in late]
        is_slow = time.monotonic() > self.cluster.fault_began + BRIEF_WAIT_S
        for subject, call, caller, result in answered:
            self.check(subject, lambda: (subject.end(call, caller, result), subject.advance(step)))
        for subject, call, caller in begun:
            self.check(subject, lambda: self.end_after(step, subject, call, caller, is_slow))
        for subject in others:
            self.check(subject, lambda: subject.advance(step))

    def place(self, step, node):
        return step._replace(node=node, link=self.cluster.links[node])


# ---- Choosing the steps ----

class Run:
    """A short run leaves out what mostly waits, as far as no row needs it."""

    def __init__(self, world, seed, is_long):
        self.is_long = is_long
        self.world = world
        self.random = Random(seed)
        self.rows = [row for row in ROWS if (is_long or row is not COUNTED) and
                     (CAN_WAIT or row.call != model.WAIT)]  # those that it must use

    def call_at_random(self, subject):
        """Choose a row first, so that the many calls that fail do not crowd out the others."""
        steps, weights = defaultdict(list), {}
        for step, rows, after in model.moves(subject.key, tuple(self.world.cluster.healthy())):
            kind = step.call, *rows
            steps[kind].append(step)
            weights[kind] = (1 if after == subject.key else 8) * (
                1 if self.world.used.issuperset(rows) else 10)
        [kind] = self.random.choices(list(weights), list(weights.values()))
        self.world.call(subject, self.random.choice(steps[kind]))

    def call_many(self, n_calls):
        """Some keys rest, so that the next fault finds them as the last one has left them."""
        world = self.world
        self.random.shuffle(world.subjects)
        resting = ([s for s in world.subjects if s.key.is_kept] + world.subjects)[:N_RESTING]
        active = [s for s in world.subjects if s not in resting]
        for subject in active:
            self.call_at_random(subject)
        for subject in active[N_ACTIVE:]:
            world.drop(subject)
        del active[N_ACTIVE:]
        while len(active) < N_ACTIVE:
            active.append(world.add(self.random.random() < 0.4, self.random.randrange(N_NODES)))
        for _ in range(n_calls):
            self.call_at_random(self.random.choice(active))

    def steer(self, is_in_queue, is_goal, node):
        """Return a new key that calls have brought to the goal, or None."""
        user = self.random.choice(USERS)
        if model.way_to(Key(is_in_queue), is_goal, node, user, self.random) is None:
            return None
        subject = self.world.add(is_in_queue, node)
        for _ in range(20):  # the cluster can move an offer, so look for the way each time
            way = model.way_to(subject.key, is_goal, node, user, self.random)
            if not way:
                return subject if way == [] else None
            self.world.call(subject, way[0])
        return None

    def use(self, row, subject):
        """Use the row on the key, if a single call can."""
        steps = [step for step, rows, _ in model.moves(subject.key) if row in rows]
        if steps and row not in self.world.used:
            self.world.call(subject, self.random.choice(steps))

    def use_on_new_key(self, row):
        def can_use(key):
            return any(row in rows for _, rows, _ in model.moves(key, users=("ann", "bob")))

        # A search in vain is slow, so begin where the row is more likely to apply.
        is_for_queue = not row.conditions.isdisjoint({"in a queue", "last attempt"})
        for is_in_queue in (is_for_queue, not is_for_queue):
            if subject := self.steer(is_in_queue, can_use, self.random.randrange(N_NODES)):
                self.use(row, subject)
                return

    def try_refusals(self, subject, nodes=tuple(range(N_NODES)), users=USERS):
        """Make each call that changes nothing in this state, under each set of conditions."""
        state, options = subject.key.state, model.moves(subject.key, nodes, users)
        steps = {(step.call, step.user == WORKER,
                  *(holds(subject.key, step) for holds in model.CONDITIONS.values())): step
                 for step, _, after in self.random.sample(options, len(options))
                 if after == subject.key}
        for step in steps.values():
            if subject.key.state == state:  # a call can succeed, if an offer has moved
                self.world.call(subject, step)

    def prepare_fault(self, node, states):
        """Give the node a key in each of these states, in which a fault can change it."""
        for is_in_queue, state in product((False, True), states):
            failures = self.random.choice((0, 0, 1, 2)) if is_in_queue else 0
            self.steer(is_in_queue, lambda key: (key.state, key.node) == (state, node) and
                       (key.failures == failures or state == "open"), node)
        self.steer(False, lambda key: (key.state, key.node) == ("locked", node), node)
        self.steer(False, lambda key: (key.state, key.node, key.lost_on) == ("locked", node, node),
                   node)

    def calls_in_outage(self, node):
        """Choose a change for most of the keys that the node holds."""
        calls = []
        for subject in self.world.subjects:
            steps = [step._replace(link="outage")
                     for step, rows, _ in model.moves(subject.key, (node,)) if rows[0].effects]
            steps = [step for step in steps if model.is_possible(subject.key, step)]
            if steps:
                calls.append((subject, self.random.choice(steps)))
        return self.random.sample(calls, len(calls) * 3 // 4)

    def calls_in_restart(self, fault, node):
        """Make a key for each row on calls in a restart. Only a planned restart is sure to leave
        the cluster a leader, which new keys need."""
        def steer(state, call, user, link="down"):
            subject = self.steer(False, lambda key: key.state == state and key.node in (node, None),
                                 node)
            return [(subject, Step(call, node, user, link))] if subject else []

        calls = []
        if self.is_long or fault == CRASH:
            calls += steer("locked", "flock -u FD", WORKER) + steer("held", "rm owned/K", "root")
        for call in self.random.sample(model.WAITING["locked"] * CAN_WAIT,
                                       (4 if self.is_long else 1) * CAN_WAIT):
            calls += steer("locked", call, WORKER)
        new = {STOP: product(sorted(model.WHILE_STOPPING), ["stopping"]),
               PLANNED: product(model.WAITING["none"] * CAN_WAIT, ["down"])}
        for call, link in new.get(fault, ()):
            calls += steer("none", call, self.random.choice(USERS), link)
        return calls

    def end_kept_worker(self, row):
        for subject in [s for s in self.world.subjects if s.key.is_kept]:
            if row is COUNTED and row not in self.world.used:
                time.sleep(max(0, subject.excuse_ends[1] - time.monotonic()))
                subject.note_time()
            self.use(row, subject)

    def cause(self, fault, node):
        world = self.world
        self.prepare_fault(node, ["held"] if fault == PLANNED else sorted(OWNED))
        if fault == PLANNED:  # the daemon would wait for these
            for subject in [s for s in world.subjects if s.key.state in WORKING | {"open"} and
                            s.key.node == node and (s.queue or s.key.state != "locked")]:
                world.drop(subject)
        if fault == CRASH and not self.is_long:  # these would be reserved for 6 seconds
            for subject in [s for s in world.subjects if s.key.state == "running"]:
                world.drop(subject)
        calls = self.calls_in_restart(fault, node) if fault in (STOP, PLANNED, CRASH) else ()
        world.fault(fault, node, self.calls_in_outage(node) if fault == OUTAGE else calls)
        self.end_kept_worker(EXCUSED)
        if fault in RESTARTS and self.is_long:  # the daemon must remember who the worker is
            for subject in [s for s in world.subjects if s.key.state in WORKING]:
                self.try_refusals(subject, (subject.node(),), ("root",))
        if fault not in LOSSES:
            return
        spare = world.add(False, node)
        for call in sorted(model.WHILE_ISOLATED):
            step = world.place(Step(call, node), node)
            if model.is_possible(spare.key, step):
                world.call(spare, step)
        for subject in list(world.subjects):
            self.call_at_random(subject)
        world.fault(RETURN, node)

    def run(self):
        """No node crashes twice, because the cluster would treat it as flapping."""
        a, b, c = self.random.sample(range(N_NODES), N_NODES)
        faults = [*zip(LOSSES, (a, b)), (OUTAGE, self.random.randrange(N_NODES)),
                  *((fault, c) for fault in RESTARTS)]
        self.random.shuffle(faults)
        if not self.is_long:
            faults.remove(("the node dies", a))
            # A loss needs a short lease, and lowering the lease takes time.
            faults.sort(key=lambda fault: fault[0] not in LOSSES)
        n_calls = LONG_CALLS if self.is_long else SHORT_CALLS
        for fault, node in faults:
            if self.is_long or fault != PLANNED:
                self.call_many(n_calls)
            self.cause(fault, node)
            if self.is_long:
                self.end_kept_worker(COUNTED)
        self.call_many(n_calls)
        for subject in [s for s in self.world.subjects if s.key.state in WORKING]:
            self.world.call(subject, Step("kill -9 WORKER", subject.node(), WORKER))
        for is_in_queue, state in product((False, True), sorted(STATES) if self.is_long else ()):
            subject = self.steer(is_in_queue, lambda key: key.state == state, a)
            self.try_refusals(subject)
            self.world.drop(subject)
        for row in self.rows * 5:  # a call can miss its row, if an offer has moved
            if row not in self.world.used:
                self.use_on_new_key(row)


# ---- Repeating a failure ----

def format_steps(is_in_queue, steps):
    lines = (", ".join(map(str, step[:3] if step.link == "up" else step)) for step in steps)
    return "; ".join(["queue" if is_in_queue else "top level", *lines])


def parse_steps(text):
    place, *lines = (line.split(", ") for line in text.split("; "))
    return place == ["queue"], [Step(call, int(node), *rest) for call, node, *rest in lines]


def replay(world, is_in_queue, steps):
    """Make those of the steps that are possible on a new key. Return its failure, or None."""
    world.clear()
    subject = world.add(is_in_queue, 0)
    try:
        for step in steps:
            node = (subject.node() + step.node) % N_NODES
            is_whole = len(world.cluster.healthy()) == N_NODES
            if step.link in FAULT_OF_LINK:
                if is_whole and model.is_possible(subject.key, step._replace(node=node)):
                    world.fault(FAULT_OF_LINK[step.link], node,
                                [(subject, step._replace(node=node))])
                continue
            step = world.place(step, node)
            if step.call == RETURN or (step.call in FAULTS and is_whole):
                world.fault(step.call, step.node)
            elif step.call not in FAULTS and model.is_possible(subject.key, step):
                world.call(subject, step)
    except Failure as failure:
        return failure
    return None


def shrink(world, subject):
    """Return a short list of steps that fails like the subject's, or None."""
    is_in_queue, steps, row = subject.key.is_in_queue, subject.history, subject.last_row
    end = time.monotonic() + SHRINK_S

    def fails(steps):
        failure = replay(world, is_in_queue, steps)
        return failure and failure.subject.last_row is row

    without_faults = [step for step in steps if step.call not in (*FAULTS, RETURN)]
    if fails(without_faults):
        steps = without_faults
    elif not fails(steps):
        return None
    size = len(steps)
    while size > 1:
        size = (size + 1) // 2
        for i in reversed(range(0, len(steps) - 1, size)):
            shorter = steps[:i] + steps[min(i + size, len(steps) - 1):]
            if time.monotonic() < end and fails(shorter):
                steps = shorter
    return steps


def report(world, failure):
    subject = failure.subject
    print(f"{failure}\nits steps: {format_steps(subject.key.is_in_queue, subject.history)}",
          flush=True)
    print("the faults:", *world.faults, sep="\n  ", flush=True)
    for node in world.cluster.healthy():
        subprocess.run([RINGFS, "show", *subject.options(node), subject.name])
    if steps := shrink(world, subject):
        print(f"repeat it with: STEPS='{format_steps(subject.key.is_in_queue, steps)}' "
              "bats -f 'given steps' tests/model/life.bats")
    else:
        print("these steps alone do not repeat it, so use the seed")


def main(world, mode, argument):
    if mode == "replay":
        return replay(world, *parse_steps(argument))
    print(f"SEED={argument}", flush=True)
    run = Run(world, int(argument), mode == "long")
    try:
        run.run()
    except Failure as failure:
        report(world, failure)
        return 1
    if unused := [str(row) for row in run.rows if row not in world.used]:
        return "\n".join(["these rows were never used:", *unused])
    print(f"{world.n_steps} calls have used all {len(run.rows)} rows")
    world.clear()
    progress.check(world.cluster, Random(argument))
    return 0


if __name__ == "__main__":
    the_world = World()
    try:
        status = main(the_world, *sys.argv[1:])
    finally:
        the_world.clear()
    sys.exit(status)
