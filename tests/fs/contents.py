#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Usage: contents.py MOUNT KIND SEED ROUNDS

Make random calls on a file of this kind, and the same ones on a local file in the current
directory. The offsets after each call must be equal, and so must the bytes at the end.
"""
import fcntl
import os
import random
import sys
import time
from os import O_APPEND, O_CREAT, O_RDWR, O_TRUNC, O_WRONLY


class Description:
    """What open(2) has made, and dup(2) shares."""

    def __init__(self, has_truncated):
        self.has_truncated = has_truncated
        self.has_rival = False  # another has truncated too, and this one has not written yet


class File:
    def __init__(self, fds, description):
        self.fds = fds  # in the mount, and local
        self.description = description

    def both(self, call, *args):
        return [call(fd, *args) for fd in self.fds]

    def appends(self):
        return fcntl.fcntl(self.fds[1], fcntl.F_GETFL) & O_APPEND


class Round:
    """A note: any number of files may be open."""

    def __init__(self, rng, path, result=None):
        self.rng, self.paths, self.result = rng, (path, "local"), result or path
        self.files, self.calls = [], []
        self.modes = rng.choice([[O_WRONLY], [O_WRONLY, O_RDWR]])

    def log(self, *words):
        self.calls.append(" ".join(map(str, words)))

    def check(self, what, ours, local):
        if ours != local:
            sys.exit("\n".join([*self.calls, f"{what}: {ours!r}, and locally {local!r}"]))

    def data(self):
        return bytes(self.rng.choices(b"abcdefgh", k=self.rng.randint(1, 12)))

    def begin(self):
        old = self.data().upper() * 3
        self.log("old", old)
        for path in self.paths:
            with open(path, "wb") as f:
                f.write(old)

    def may_open(self):
        return True

    def truncators(self):
        return [f for f in self.files if f.description.has_truncated]

    def before_emptying(self, description):
        pass

    def may_write(self, f):
        """If two `>` overlap, each replaces the note, where a local file gets a mixture."""
        return not f.description.has_rival or f.appends() or os.lseek(f.fds[1], 0, os.SEEK_CUR)

    def open(self):
        flags = O_CREAT | self.rng.choice(self.modes)
        flags |= self.rng.choice([0, O_TRUNC, O_TRUNC, O_APPEND, O_TRUNC | O_APPEND])
        if flags & O_TRUNC:
            self.before_emptying(None)
        f = File([os.open(path, flags) for path in self.paths], Description(flags & O_TRUNC))
        self.log("open", oct(flags), "=", f.fds[0])
        self.files.append(f)
        if flags & O_TRUNC and len(self.truncators()) > 1:
            for other in self.truncators():
                other.description.has_rival = True

    def dup(self, f):
        self.files.append(File(f.both(os.dup), f.description))
        self.log("=", self.files[-1].fds[0])

    def fcntl(self, f):
        f.both(fcntl.fcntl, fcntl.F_SETFL, f.appends() ^ O_APPEND)

    def seek(self, f):
        where = self.rng.choice([(0, os.SEEK_END), (0, os.SEEK_END), (0, os.SEEK_SET),
                                 (self.rng.randint(0, 20), os.SEEK_SET), (2, os.SEEK_CUR)])
        self.log(" ", *where)
        f.both(os.lseek, *where)

    def write(self, f):
        if not self.may_write(f):
            return
        data = self.data()
        self.log(" ", data)
        f.both(os.write, data)
        f.description.has_rival = False
        # The kernel derives this offset from its cached size, which follows the readers.
        if f.appends() and O_RDWR in self.modes:
            f.both(os.lseek, 0, os.SEEK_END)

    def truncate(self, f):
        size = self.rng.choice([0, self.rng.randint(1, 20)])
        if size == 0:
            self.before_emptying(f.description)
        self.log(" ", size)
        f.both(os.ftruncate, size)

    def stat(self, _):
        os.stat(self.paths[0])

    def close(self, f):
        f.both(os.close)
        self.files.remove(f)

    def call(self, name, f):
        self.log(name, f.fds[0])
        getattr(self, name)(f)
        if f in self.files:
            self.check("offset", *f.both(os.lseek, 0, os.SEEK_CUR))

    def read_result(self):
        with open(self.result, "rb") as f:
            return f.read()

    def run(self):
        self.begin()
        self.open()
        for _ in range(self.rng.randint(1, 25)):
            name = self.rng.choice(["open", "open", "dup", "fcntl", "seek", "seek", "write",
                                    "write", "write", "truncate", "stat", "close"])
            if name != "open" and self.files:
                self.call(name, self.rng.choice(self.files))
            elif self.may_open():
                self.open()
        while self.files:
            self.call("close", self.rng.choice(self.files))
        with open("local", "rb") as f:
            self.check("contents", self.read_result(), f.read())


class ValueRound(Round):
    """Each file that empties a value has its own copy, and only such a copy takes appends."""

    def before_emptying(self, description):
        for f in self.truncators():
            if f.description is not description:
                self.call("close", f)
        if description is not None:
            description.has_truncated = True

    def may_write(self, f):
        return not f.appends() or self.truncators()


class SubmissionRound(Round):
    """A submission is opened only once."""

    def begin(self):
        open("local", "wb").close()

    def may_open(self):
        return False

    def read_result(self):
        """An empty submission may be committed after its last close has returned."""
        deadline = time.monotonic() + 60
        while not os.path.exists(self.result) and time.monotonic() < deadline:
            time.sleep(0.01)
        return super().read_result()


def make_round(mount, kind, rng, name):
    if kind == "note":
        open(f"{mount}/keys/{name}", "wb").close()
        return Round(rng, f"{mount}/owned/{name}")
    if kind == "value":
        return ValueRound(rng, f"{mount}/model/{name}")
    return SubmissionRound(rng, f"{mount}/submit/{name}", f"{mount}/keys/{name}")


def main(mount, kind, seed, n_rounds):
    print("SEED", seed, sep="=", flush=True)
    for i in range(int(n_rounds)):
        make_round(mount, kind, random.Random(f"{seed} {i}"), f"r{seed}-{i}").run()


main(*sys.argv[1:])
