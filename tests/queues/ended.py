# SPDX-License-Identifier: MIT
"""Usage: ended.py ROOT CHECK

Submit jobs and end them, then use their names in submit/ from the same thread, while the
kernel still has their entries. ROOT is the mount or a queue.
"""
import contextlib
import ctypes
import os
import subprocess
import sys
import threading
import time
import unittest

AT_FDCWD, RENAME_NOREPLACE = -100, 1
raises = unittest.TestCase().assertRaises


def finish(name):
    deadline = time.monotonic() + 60
    while not os.path.exists(f"recover/{name}"):
        assert time.monotonic() < deadline, f"{name} was not submitted"
        time.sleep(0.01)
    os.unlink(f"recover/{name}")


def ended(name, note="note"):
    """Return the path of a job that this thread has submitted, and that has ended."""
    with open(f"submit/{name}", "w") as file:
        file.write(note)
    finish(name)
    return f"submit/{name}"


def check_create():
    def write(path):
        open(path, "w").close()

    def exclusive(path):
        open(path, "x").close()

    def read_only(path):
        os.close(os.open(path, os.O_RDONLY | os.O_CREAT))

    def rename(path):
        write("submit/.new")
        renameat2 = ctypes.CDLL(None).renameat2
        assert renameat2(AT_FDCWD, b"submit/.new", AT_FDCWD, path.encode(), RENAME_NOREPLACE) == 0

    def replace(path):
        with raises(FileNotFoundError):
            os.unlink(path)
        write(path)

    def other_process(path):
        subprocess.run(["cp", "/dev/null", path], check=True)

    for submit in write, exclusive, read_only, rename, os.mknod, replace, other_process:
        submit(ended(submit.__name__))
        finish(submit.__name__)


def check_absent():
    assert not os.access(ended("access"), os.F_OK)
    for n, call in enumerate([
        os.stat,
        lambda path: os.open(path, os.O_RDONLY),
        lambda path: os.open(path, os.O_WRONLY),
        lambda path: os.truncate(path, 0),
        lambda path: os.getxattr(path, "user.ring.id"),
    ]):
        path = ended(f"absent{n}")
        with raises(FileNotFoundError, msg=n):
            call(path)


def check_touch():
    for note in "", "note":
        for n, get_time in enumerate([time.time, lambda: int(time.time()), lambda: None]):
            path = ended(f"touch{n}", note)
            now = get_time()
            with raises(FileNotFoundError, msg=n):
                os.utime(path, now and (now, now))


def check_copy():
    for note in "", "note":
        before = time.time() - 0.001
        path = ended("copy", note)
        os.utime(path, (time.time(), before))
        with contextlib.suppress(OSError):
            os.setxattr(path, "user.other", b"1")
        os.chmod(path, 0o600)
    errors = []

    def set_mode():
        try:
            os.chmod(path, 0o600)
        except FileNotFoundError as error:
            errors.append(error)

    thread = threading.Thread(target=set_mode)
    thread.start()
    thread.join()
    assert errors, "another thread has set the mode"


def check_upgrade():
    path = ended("upgrade")
    began = time.monotonic()
    subprocess.run([os.environ["RINGFS_BIN"], "upgrade"], check=True)
    try:
        os.chmod(path, 0o600)
    except FileNotFoundError:
        assert time.monotonic() - began > 5, "the creator was forgotten"
    open(path, "w").close()
    finish("upgrade")


os.chdir(sys.argv[1])
globals()[f"check_{sys.argv[2]}"]()
