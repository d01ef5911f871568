# SPDX-License-Identifier: MIT
"""Usage: splice.py MOUNT watch|call|serve unread|drained|busybox

Splices from a stream into a pipe. With O_DIRECT, a splice bypasses the page cache on
every kernel, as it does for all files of the mount in Linux 7.4.
"""
import errno
import fcntl
import os
import select
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

ALL = 1 << 24  # what BusyBox's cat asks for
PATIENCE = int(os.environ.get("PATIENCE", 1))


def watch():
    fd = os.open("ctl", os.O_RDWR)
    os.write(fd, b"watch\n")
    os.read(fd, ALL)
    return fd, lambda: os.write(fd, b"ask key=1:k\n")


def conversation():
    """Return both ends of a full-duplex request."""
    with ThreadPoolExecutor() as pool:
        opened = pool.submit(os.open, "serve/own", os.O_RDWR)
        while True:
            caller = os.open("call/own/k", os.O_RDWR | os.O_APPEND)
            try:
                os.write(caller, b"hello")
                handler = opened.result(1)
                break
            except (OSError, TimeoutError):  # not served yet
                os.close(caller)
                time.sleep(0.01)
    os.read(handler, ALL)
    return caller, handler


def call():
    caller, handler = conversation()
    return caller, lambda: os.write(handler, b"answer")


def serve():
    caller, handler = conversation()
    return handler, lambda: os.write(caller, b"request")


def splice(n=ALL):
    return os.splice(stream, pipe_in, n)


def unread():
    feed()
    n = splice()
    try:
        splice()
        sys.exit("a splice without new bytes succeeds")
    except OSError as e:
        assert e.errno == errno.EINVAL, e
    first = os.read(pipe_out, ALL)
    assert len(first) == n
    feed()
    assert os.read(stream, ALL) == first


def when_fed(read):
    threading.Timer(0.2, feed).start()
    return read()


def drained():
    for n in (ALL, ALL, 1000):
        assert when_fed(lambda: splice(n)) == len(os.read(pipe_out, ALL))
    for n in (ALL, os.sysconf("SC_PAGESIZE")):
        assert when_fed(lambda: os.read(stream, n))


def busybox():
    cat = subprocess.Popen(["busybox", "cat"], stdin=stream, stdout=pipe_in)
    try:
        for _ in range(2):
            feed()
            select.select([pipe_out], [], [])
            time.sleep(0.2)  # cat waits for more
            # Only the end of cat would interrupt a read of the locked pipe.
            reader = threading.Thread(target=os.read, args=(pipe_out, ALL), daemon=True)
            reader.start()
            reader.join(5 * PATIENCE)
            assert not reader.is_alive(), "the pipe is locked"
    finally:
        cat.kill()
        cat.wait()


os.chdir(sys.argv[1])
signal.alarm(20 * PATIENCE)
stream, feed = globals()[sys.argv[2]]()
fcntl.fcntl(stream, fcntl.F_SETFL, fcntl.fcntl(stream, fcntl.F_GETFL) | os.O_DIRECT)
pipe_out, pipe_in = os.pipe()
globals()[sys.argv[3]]()
