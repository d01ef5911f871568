# SPDX-License-Identifier: MIT
"""One key under test: makes a step on the real key and on its model, and compares the two."""
import os
import time
from collections import Counter
from dataclasses import replace
from itertools import product

import model
from callers import Caller, Mismatch, Work, start_ringfs
from cluster import WATCHED, eventually
from model import LOST, N_NODES, WORKER
from table import OWNED, WORKING

DIRECTORIES = ("keys", "owned", "recover", "parked", "done")


def attribute(path, name):
    return os.getxattr(path, f"user.ring.{name}").decode()


def differs(what, got, want):
    return got != want and f"{what} is {got!r}, not {want!r}"


class Subject:
    """A key in a queue has the queue to itself, so that `take` and `work` get no other key."""

    def __init__(self, cluster, is_in_queue, home):
        self.cluster = cluster
        self.home = home
        self.name = cluster.new_name(home)
        self.queue = f"q-{self.name}" if is_in_queue else None
        self.key = model.Key(is_in_queue)
        self.note = b""
        self.token = 0
        self.worker = self.old_worker = None
        self.ended_work = None  # stays until it has reported its result
        self.waiter = self.waiter_node = None
        self.result = None  # the last that `ringfs wait` was asked for
        self.failed_on = None  # the node of an attempt that has just ended without a success
        self.last_row = None
        self.history = []  # the steps, each with its node's distance from the key
        self.used = set()  # of the table's rows
        self.listed = set()
        self.n_appeared = Counter()
        self.has_seen_fault = False
        self.excuse_ends = (0, 0)  # at the earliest and at the latest, by time.monotonic()
        if is_in_queue:
            cluster.prepare(self.queue)

    def node(self):
        return self.home if self.key.node is None else self.key.node

    def place(self, node):
        return self.cluster.place(node, self.queue)

    def options(self, node):
        return self.cluster.options(node, self.queue)

    def record(self, step):
        self.history.append(step._replace(node=(step.node - self.node()) % N_NODES))

    # ---- Making a step ----

    def note_time(self):
        if time.monotonic() >= self.excuse_ends[1]:
            self.key = replace(self.key, is_excused=False)

    def begin(self, step):
        """Start the call, and return the process that makes it, if it needs an answer."""
        self.record(step)
        self.note_time()
        if step.call == "ringfs work":
            only = [] if self.queue else ["--only", self.name]
            work = Work(step.user, self.name, self.options(step.node) + only)
            eventually(lambda: not work.has_begun() and "work does not start the command")
            return work
        if step.call == "kill -9 WORKER":
            self.worker.kill()
            return None
        if step.call == "close OLD":
            self.old_worker.exit()
            self.old_worker = None
            return None
        if step.call == "rm OLD" or step.user == LOST:
            caller = self.old_worker
        else:
            caller = self.worker if step.user == WORKER else Caller(step.user)
        here = replace(self.key, node=step.node) if model.can_move(self.key) else self.key
        keeps = "locked" in model.find_row(here, step).effects
        caller.begin(call=step.call, place=self.place(step.node), name=self.name,
                     note=self.next_note(), variant=len(self.history), keeps=keeps)
        return caller

    def next_note(self):
        return f"note {len(self.history)}\n".encode()

    def look_up_excuse(self, step):
        """If the worker has ended when its excuse did, take the daemon's word."""
        if (self.key.is_excused and step.call in model.KINDS["the worker ends"] and
                step.link != "down" and time.monotonic() > self.excuse_ends[0]):
            path = f"{self.place(step.node)}/keys/{self.name}"
            eventually(lambda: attribute(path, "state") == "held" and "the key stays held")
            self.key = replace(self.key,
                               is_excused=int(attribute(path, "attempts")) == self.key.failures)

    def end(self, step, caller, result):
        self.look_up_excuse(step)
        row = self.find_row(step, result)
        self.advance(step, caller if result == "ok" else None)
        if caller not in (None, self.worker, self.old_worker, self.ended_work):
            caller.exit()
        if result not in row.results:
            raise Mismatch(f"the result is {result}, against {row}")

    def find_row(self, step, result):
        """If the key has moved just before the call, the row for its new node counts. The first
        row then stays unused, so a wrong result cannot always pass as a move."""
        row = model.find_row(self.key, step)
        if result not in row.results and model.can_move(self.key):
            node = (step.node + (step.node == self.key.node)) % N_NODES
            moved = replace(self.key, node=node)
            if result in model.find_row(moved, step).results:
                self.key = moved
        return model.find_row(self.key, step)

    def advance(self, step, caller=None):
        if step.call == model.RETURN:
            return
        before = self.key
        rows, self.key = model.apply(before, step)
        self.used.update(rows)
        self.last_row = rows[0]
        if step.call in model.RESTARTS and self.key.is_excused and step.node == self.key.node:
            # An upgrade renews an excuse, but only one that has not ended.
            earliest = self.cluster.fault_began + model.EXCUSED_S
            self.excuse_ends = (earliest if "kept" in rows[0].effects else self.excuse_ends[0],
                                time.monotonic() + model.EXCUSED_S)
        if before.state in OWNED and self.key.state in ("delayed", "parked"):
            self.failed_on = before.node
        self.has_seen_fault |= step.call in model.FAULTS
        if "new note" in rows[0].effects or (before.state, self.key.state) == ("none", "offered"):
            self.note = self.next_note()
        elif self.key.state == "none":
            self.note = b""
        if self.key.state != before.state and step.call != "flock FD":
            self.change_worker(step, before, caller)

    def change_worker(self, step, before, caller):
        worker, self.worker = self.worker, caller if self.key.state in OWNED - {"held"} else None
        if before.state == "running":
            eventually(lambda: worker.is_running() and "the command of work is still running")
            self.ended_work = worker
        elif worker and step.call not in ("close FD", "kill -9 WORKER"):
            if self.old_worker:
                self.old_worker.exit()
            self.old_worker = worker

    # ---- Comparing ----

    def find_problem_in_state(self, node):
        key = self.key
        path = f"{self.place(node)}/{'done' if key.state == 'done' else 'keys'}/{self.name}"
        if key.state == "none":
            return None
        state = "held" if key.state in OWNED else "offered" if model.can_move(key) else key.state
        if problem := differs("the state", attribute(path, "state"), state):
            return problem
        with open(path, "rb") as file:
            return (differs("the note", file.read(), self.note) or
                    differs("the count of failures", int(attribute(path, "attempts")), key.failures))

    def locate(self, listings):
        """Look up where the key waits. Return the nodes that may offer it, too."""
        healthy = self.cluster.healthy()
        holder = attribute(f"{self.place(healthy[0])}/keys/{self.name}", "holder")
        offering = [node for node in healthy if "recover" in listings[node]]
        nodes = [int(holder[1:]) - 1] if holder else offering or healthy
        if self.key.node not in nodes:
            self.key = replace(self.key, node=nodes[0])
        return nodes if self.key.state == "offered" else []

    def find_problem_in_listings(self, listings):
        offering = self.locate(listings) if model.can_move(self.key) else []
        if self.key.node not in (None, *self.cluster.healthy()):
            return f"the key stays on n{self.key.node + 1}"
        for node, got in listings.items():
            want = model.directories(self.key, node) | ({"recover"} if node in offering else set())
            if self.cluster.links[node] == "isolated":
                want = got - {"owned", "recover"}
            if got != want:
                return f"n{node + 1} lists the key in {sorted(got)}, not in {sorted(want)}"
        return None

    def find_problem_in_events(self, listings):
        events = self.cluster.events
        events.read()
        for node, directory in product(self.cluster.healthy(), WATCHED):
            is_listed = directory in listings[node]
            if ((node, directory, self.name) in events.present) != is_listed:
                return f"n{node + 1}/{directory} raises no {'CREATE' if is_listed else 'DELETE'}"
        return None

    def find_problem(self):
        cluster = self.cluster
        cluster.sync()
        listings = {node: {d for d in DIRECTORIES
                           if self.name in os.listdir(f"{self.place(node)}/{d}")}
                    for node in range(N_NODES) if cluster.links[node] != "dead"}
        return (self.find_problem_in_listings(listings) or
                next(filter(None, map(self.find_problem_in_state, cluster.healthy())), None) or
                self.find_problem_in_events(listings))

    def check_events_are_single(self):
        """Without a fault, a name is announced once for each time that it appears. Offers at the
        top level are left out, because they can appear unnoticed."""
        listed = {(node, directory, self.name) for node in range(N_NODES)
                  for directory in model.directories(self.key, node)}
        self.n_appeared.update(listed - self.listed)
        self.listed = listed
        for entry in () if self.has_seen_fault else listed:
            if (self.cluster.events.n_created[entry] > self.n_appeared[entry] and
                    (self.queue or entry[1] != "recover")):
                raise Mismatch(f"n{entry[0] + 1}/{entry[1]} raises CREATE twice")

    def check_attempt(self):
        """An attempt keeps its path, and each new one has a higher token."""
        if self.key.state not in WORKING:
            return
        place = self.place(self.key.node)
        path = f"{place}/{attribute(f'{place}/owned/{self.name}', 'path')}"
        token = int(attribute(path, "token"))
        if self.worker.attempt not in (None, path):
            raise Mismatch(f"the path {self.worker.attempt} has become {path}")
        if token < self.token + (self.worker.attempt is None):
            raise Mismatch(f"the token {token} follows {self.token}")
        if self.key.state == "running" and not self.worker.is_running():
            raise Mismatch("the command of work was stopped")
        self.worker.attempt, self.token = path, token

    def check_wait(self):
        """One `ringfs wait` runs while the key is pending, and another asks after its end."""
        want = {"pending": None, "succeeded": 0, "failed": 1}.get(self.key.result)
        if want is not None and self.waiter:
            self.await_waiter(want)
        if self.key.result != self.result:
            self.result = self.key.result
            healthy = self.cluster.healthy()
            self.waiter_node = healthy[len(self.history) % len(healthy)]
            self.waiter = start_ringfs("root", "wait", *self.options(self.waiter_node), self.name)
        if self.waiter:
            self.await_waiter(want)

    def ask_again(self):
        """Have the next comparison start a new `ringfs wait`."""
        if self.waiter:
            self.waiter.kill()
            self.waiter.wait()
        self.waiter = self.result = None

    def await_waiter(self, want):
        if self.cluster.links[self.waiter_node] != "up" and want is not None:
            self.waiter.kill()
            self.waiter.wait()
        elif want is None:
            if self.waiter.poll() is not None:
                raise Mismatch(f"wait has exited with {self.waiter.returncode} for a pending key")
            return
        else:
            eventually(lambda: differs("the status of wait", self.waiter.poll(), want))
        self.waiter = None

    def compare(self):
        try:
            eventually(self.find_problem, 10 * (self.history[-1].call in model.FAULTS))
            if self.ended_work:
                self.ended_work.exit()
                self.ended_work = None
            if self.failed_on in self.cluster.healthy():
                self.cluster.succeed_on(self.failed_on, self.queue)
            self.failed_on = None
            self.check_events_are_single()
            self.check_attempt()
            self.check_wait()
        except (Mismatch, OSError) as e:
            raise Mismatch(f"{e}, after {self.last_row}") from None

    def abandon(self):
        """End the key's processes, in whatever state they are."""
        for process in (self.worker, self.old_worker, self.ended_work):
            if process:
                process.exit()
        self.ask_again()
        self.worker = self.old_worker = self.ended_work = None
        if not self.queue:  # where it could meet other keys
            self.cluster.remove(self.name)
