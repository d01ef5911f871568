# SPDX-License-Identifier: MIT
"""Three real nodes, their faults, and their inotify events.

The shell of life.bats owns the daemons. It runs each line that it gets through a FIFO."""
import contextlib
import ctypes
import fcntl
import os
import struct
import time
from collections import Counter

from callers import GROUP, PATIENCE_S, Mismatch, start_ringfs
from model import LOSSES, MAX_ATTEMPTS, N_NODES, OUTAGE, RETURN

IN_MOVED_FROM, IN_MOVED_TO, IN_CREATE, IN_DELETE = 0x40, 0x80, 0x100, 0x200
WATCHED = ("owned", "recover", "parked")  # these report every name
SHORT_LEASE_MS, LONG_LEASE_MS = 1500, 10000
OUTAGE_S = 2.5  # a node notices after up to 2 seconds that it is isolated
LIBC = ctypes.CDLL(None, use_errno=True)


def eventually(find_problem, extra_s=0):
    """Call the function until it returns nothing. An OSError is a problem, too."""
    end, pause = time.monotonic() + PATIENCE_S + extra_s, 0.001
    while True:
        try:
            problem = find_problem()
        except OSError as e:
            problem = str(e)
        if not problem:
            return
        if time.monotonic() > end:
            raise Mismatch(problem)
        time.sleep(pause)
        pause = min(1.5 * pause, 0.05)


class Events:
    def __init__(self):
        self.fd = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        self.watches = {}
        self.present = set()  # (node, directory, name) whose last event says that it is there
        self.n_created = Counter()

    def watch(self, node, place):
        """Begin to watch, and take what is listed by then as announced."""
        for directory in WATCHED:
            watch = LIBC.inotify_add_watch(self.fd, f"{place}/{directory}".encode(),
                                           IN_MOVED_FROM | IN_MOVED_TO | IN_CREATE | IN_DELETE)
            if watch < 0:
                raise OSError(ctypes.get_errno(), f"cannot watch {place}/{directory}")
            self.watches[watch] = node, directory
            self.present |= {(node, directory, name) for name in os.listdir(f"{place}/{directory}")}

    def forget(self, node, directories):
        self.read()
        self.present = {e for e in self.present if e[0] != node or e[1] not in directories}

    def read(self):
        while True:
            try:
                data = os.read(self.fd, 1 << 16)
            except BlockingIOError:
                return
            while data:
                watch, mask, _, size = struct.unpack_from("iIII", data)
                entry = (*self.watches[watch], data[16:16 + size].rstrip(b"\0").decode())
                data = data[16 + size:]
                if mask & (IN_CREATE | IN_MOVED_TO):
                    self.present.add(entry)
                else:
                    self.present.discard(entry)
                self.n_created[entry] += bool(mask & IN_CREATE)


class Cluster:
    def __init__(self):
        self.requests = open("requests", "w", buffering=1)
        self.replies = open("replies")
        self.links = ["up"] * N_NODES  # as in model.Step
        self.events = Events()
        self.anchor = None  # the name of a key that is locked during a fault
        self.unmounted = None  # the node whose machine has died
        self.fault_began = 0  # by time.monotonic()
        self.n_names = 0
        self.prepare(None)

    def shell(self, *words):
        print(*words, file=self.requests)
        if self.replies.readline() != "ok\n":
            raise SystemExit(f"failed: {words}")

    def mount(self, node):
        return os.path.abspath(f"n{node + 1}/mnt")

    def place(self, node, queue):
        return self.mount(node) + (f"/queues/{queue}" if queue else "")

    def healthy(self):
        return [node for node in range(N_NODES) if self.links[node] == "up"]

    def sync(self):
        """Return when each healthy node has seen all earlier changes."""
        for node in self.healthy():
            fd = os.open(f"{self.mount(node)}/status", os.O_RDONLY)
            try:
                os.fsync(fd)
            finally:
                os.close(fd)

    def settle(self):
        def find_problem():
            for node in self.healthy():
                with open(f"{self.mount(node)}/status/state") as file:
                    if (state := file.read().strip()) != "ready":
                        return f"n{node + 1} is {state}"
            return self.sync()
        eventually(find_problem, 15)

    def prepare(self, queue):
        """Set the policy of a queue or the top level, and watch it. No backoff ends by itself."""
        place = self.place(0, queue)
        if queue:
            os.mkdir(place)
        os.setxattr(place, "user.ring.attempts", b"%d" % (MAX_ATTEMPTS if queue else 0))
        os.setxattr(place, "user.ring.backoff", b"1h..1h")
        self.sync()
        for node in range(N_NODES):
            self.events.watch(node, self.place(node, queue))

    def new_name(self, owner):
        """Return an unused name whose ring owner is this node, if that has a share."""
        for _ in range(20):
            self.n_names += 1
            name = f"k{self.n_names}"
            if os.readlink(f"{self.mount(self.healthy()[0])}/route/{name}").endswith(f"n{owner + 1}"):
                break
        return name

    def options(self, node, queue):
        return ["-m", self.mount(node), *(["-Q", queue] if queue else [])]

    def remove(self, name):
        options = self.options(self.healthy()[0], None)
        start_ringfs("root", "finish", "--force", *options, name).wait()

    def succeed_on(self, node, queue):
        """Take and finish a key, so that the failures before it do not get the node barred."""
        place = self.place(node, queue)
        owned = f"{place}/owned/success"
        os.close(os.open(f"{place}/keys/success", os.O_WRONLY | os.O_CREAT, 0o644))
        if not queue:  # where the success of a claim does not count
            attempt = os.getxattr(owned, "user.ring.path").decode()
            os.rename(f"{place}/{attempt}", f"{place}/submit/success")
            try:
                os.rename(f"{place}/recover/success", owned)
            except FileNotFoundError:  # the offer has moved, and a single failure bars nobody
                return self.remove("success")
        return os.unlink(owned)

    def cut(self, node):
        others = [other + 1 for other in range(N_NODES) if other != node]
        self.shell("isolate", node + 1, *others)
        self.links[node] = "isolated"

    def stop(self, node, how):
        self.shell(how, f"n{node + 1}")
        self.links[node] = "dead"
        # The next daemon announces its offers again, and not what has ended meanwhile.
        self.events.forget(node, ["recover"])

    def bring_back(self):
        for node, link in enumerate(self.links):
            if link != "up":
                self.shell(*(("back", node + 1, "--group", GROUP) if link == "dead" else ["heal"]))
                self.links[node] = "up"
                self.settle()
            if node == self.unmounted:
                self.unmounted = None
                self.events.forget(node, WATCHED)
                for queue in (None, *os.listdir(f"{self.mount(node)}/queues")):
                    self.events.watch(node, self.place(node, queue))

    def lock_anchor(self, node):
        """Lock a key on the node, and return its descriptor. The cluster waits for a crashed
        daemon only if there is such a key."""
        self.anchor = self.new_name(node)
        fd = os.open(f"{self.mount(node)}/keys/{self.anchor}", os.O_RDONLY | os.O_CREAT, 0o644)
        fcntl.flock(fd, fcntl.LOCK_EX)
        return fd

    def await_loss(self, node):
        def find_problem():
            path = f"{self.mount(self.healthy()[0])}/keys/{self.anchor}"
            return os.getxattr(path, "user.ring.state") == b"held" and f"n{node + 1} keeps its keys"
        eventually(find_problem, 15)
        self.settle()

    def set_lease(self, lease_ms, node):
        """Return when the node has been granted most of it."""
        def find_problem():
            with open(f"{self.mount(node)}/status/lease") as file:
                left_ms = int(dict(line.split() for line in file)["left_ms"])
            return left_ms < 0.8 * lease_ms and f"the lease has {left_ms} ms left"

        os.setxattr(self.mount(node), "user.ring.lease", f"{lease_ms}ms".encode())
        eventually(find_problem)

    @contextlib.contextmanager
    def fault(self, fault, node, while_stopping):
        """The body runs just after the fault has begun, so in a restart no daemon runs."""
        if fault != RETURN:
            self.set_lease(SHORT_LEASE_MS if fault in LOSSES else LONG_LEASE_MS, node)
            fd = self.lock_anchor(node)
        self.fault_began = time.monotonic()
        match fault:
            case "ringfs upgrade":
                self.shell("ringfs", "upgrade", "-m", self.mount(node))
            case "the daemon restarts":
                self.shell("begin_to_stop", f"n{node + 1}")
                while_stopping()
                self.stop(node, "stop_node")  # its second signal ends the wait for workers
            case "a planned restart":
                self.stop(node, "stop_for_restart")
            case "the daemon crashes and returns":
                self.stop(node, "kill_node")
            case "the node dies":
                self.stop(node, "cut_power")
                self.unmounted = node
            case "the node is cut off" | "a short outage":
                self.cut(node)
        yield
        if fault == OUTAGE:
            time.sleep(OUTAGE_S)
        if fault in LOSSES:
            self.await_loss(node)
        else:
            self.bring_back()
            self.settle()
        if fault != RETURN:
            self.remove(self.anchor)
            with contextlib.suppress(OSError):  # its mount can be gone
                os.close(fd)
