# SPDX-License-Identifier: MIT
"""The processes that make the calls of the table. Each has its own session and user."""
import errno
import fcntl
import os
import select
import signal
import subprocess
import traceback
from multiprocessing import Pipe

RINGFS = os.path.abspath("ringfs")  # a copy that every user may run
UIDS = {"root": 0, "ann": 12346, "bob": 12347}
GROUP = 23456
PATIENCE_S = 10 * int(os.environ.get("PATIENCE", 1))

# The ways in which programs create a file that they will lock.
OPEN_MODES = (os.O_WRONLY | os.O_TRUNC, os.O_WRONLY | os.O_EXCL, os.O_WRONLY | os.O_APPEND,
              os.O_RDWR)


class Mismatch(Exception):
    """The mount does not do what the table says."""


class Program:
    """What runs inside a caller. It has at most one file open between two calls."""

    def __init__(self):
        self.fd = None
        self.attempt = None

    def lock(self, fd):
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def write(self, path, note):
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
        try:
            os.write(fd, note)
        finally:
            os.close(fd)

    def touch(self, path):
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NONBLOCK, 0o644)
        os.utime(fd)
        os.close(fd)

    def flock(self, path, keeps):
        """Like flock(1), which creates a missing file. Only keys/ allows that."""
        fd = os.open(path, os.O_RDONLY | (os.O_CREAT if "/keys/" in path else 0), 0o644)
        try:
            self.lock(fd)
        except OSError:
            os.close(fd)
            raise
        if keeps:
            self.fd = fd
        else:
            fcntl.flock(fd, fcntl.LOCK_UN)
            os.close(fd)

    def finish(self, options, place, name):
        mount, _, queue = place.partition("/queues/")
        if "T" in options:
            options[-1] = os.getxattr(f"{place}/keys/{name}", "user.ring.token").decode()
        status = subprocess.call([RINGFS, "finish", *options, "-m", mount,
                                  *(["-Q", queue] if queue else []), name],
                                 stderr=subprocess.DEVNULL)
        return {0: None, os.EX_NOPERM: "EPERM"}.get(status, f"status {status}")

    def run(self, call, place, name, note, variant, keeps, attempt):
        """Make the call. A read of `take` returns the name of its key, and `finish` its error."""
        def path(word):
            if word in ("ATTEMPT", "OLD"):
                return attempt
            return f"{place}/{word.lstrip('>').removesuffix('K')}{name}"

        match call.split():
            case ["touch", word]:
                self.touch(path(word))
            case ["echo", word]:
                self.write(path(word), note)
            case ["open", word]:
                flags = os.O_CREAT | OPEN_MODES[variant % len(OPEN_MODES)]
                self.fd = os.open(path(word), flags, 0o644)
            case ["flock", "FD"]:
                self.lock(self.fd)
            case ["flock", "-u", "FD"]:
                fcntl.flock(self.fd, fcntl.LOCK_UN)
            case ["flock", word]:
                self.flock(path(word), keeps)
            case ["close", "FD"]:
                os.close(self.fd)
            case ["read", "take"]:
                self.fd = os.open(f"{place}/take", os.O_RDWR)
                return os.path.basename(os.read(self.fd, 4096).decode().strip())
            case ["finish", *options, "K"]:
                return self.finish(options, place, name)
            case ["rm", word]:
                os.unlink(path(word))
            case ["mv", source, target]:
                os.rename(path(source), path(target))
            case _:
                assert call == "the backoff ends", call
                os.removexattr(path("keys/K"), "user.ring.at")

    def serve(self, pipe):
        while arguments := pipe.recv():
            try:
                pipe.send(self.run(**arguments) or "ok")
            except OSError as e:
                pipe.send("EWOULDBLOCK" if e.errno == errno.EAGAIN else errno.errorcode[e.errno])


class Caller:
    """A child that makes the calls that it is sent."""

    def __init__(self, user):
        self.attempt = None  # the path of its attempt, if it is a worker
        self.pipe, childs = Pipe()
        self.pid = os.fork()
        if self.pid == 0:
            self.become(user, childs)
        childs.close()

    @staticmethod
    def become(user, pipe):
        try:
            os.setsid()
            os.closerange(3, pipe.fileno())
            os.closerange(pipe.fileno() + 1, 1 << 16)
            os.setgroups([GROUP])
            os.setgid(UIDS[user])
            os.setuid(UIDS[user])
            Program().serve(pipe)
        except (EOFError, ConnectionError):
            pass  # the driver has given up this key
        except BaseException:
            traceback.print_exc()
        os._exit(0)

    def begin(self, **arguments):
        self.pipe.send({**arguments, "attempt": self.attempt})

    def result(self):
        return self.pipe.recv() if self.pipe.poll(PATIENCE_S) else "no answer"

    def exit(self):
        if not self.pipe.closed:
            self.pipe.send(None)
            self.reap()

    def kill(self):
        os.kill(self.pid, signal.SIGKILL)
        self.reap()

    def reap(self):
        os.waitpid(self.pid, 0)
        self.pipe.close()


def start_ringfs(user, *arguments):
    with open("log/subcommands", "a") as log:
        return subprocess.Popen([RINGFS, *arguments], stdin=subprocess.DEVNULL, stdout=log,
                                stderr=log, start_new_session=True, user=UIDS[user],
                                group=UIDS[user], extra_groups=[GROUP])


class Work:
    """`ringfs work` for one job, whose command runs the shell code that it is sent."""

    def __init__(self, user, name, options):
        self.attempt = None
        self.fifo = os.path.abspath(f"command-of-{name}")
        self.fd = None
        os.mkfifo(self.fifo)
        os.chmod(self.fifo, 0o666)
        script = 'while read -r line; do eval "$line"; done <"$0"; exit 1'
        self.process = start_ringfs(user, "work", *options, "--", "sh", "-c", script, self.fifo)

    def has_begun(self):
        try:
            self.fd = os.open(self.fifo, os.O_WRONLY | os.O_NONBLOCK)
        except OSError as e:
            if e.errno != errno.ENXIO:
                raise
            return False
        os.unlink(self.fifo)
        self.process.terminate()  # it lets the command end, and takes no other key
        return True

    def is_running(self):
        poll = select.poll()
        poll.register(self.fd, 0)
        return not poll.poll(0)

    def begin(self, call, **_):
        line = call.replace("ATTEMPT", '"$RINGFS_NOTE"')
        os.write(self.fd, f"{line}\n".encode())

    def result(self):
        return "ok"

    def kill(self):
        self.process.kill()
        self.process.wait()

    def exit(self):
        self.kill()
        if self.fd is not None:
            os.close(self.fd)
