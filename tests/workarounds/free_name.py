# SPDX-License-Identifier: MIT
"""Usage: free_name.py ROOT

Submit a job as the cp of uutils does, and finish it. The thread can still open the name,
but calls that need a free name must submit a new job. ROOT is the mount or a queue.
"""
import ctypes
import os
import sys
import time

AT_FDCWD, RENAME_NOREPLACE = -100, 1


def exclusive(path):
    open(path, "x").close()


def rename(path):
    open("submit/.new", "w").close()
    renameat2 = ctypes.CDLL(None).renameat2
    assert renameat2(AT_FDCWD, b"submit/.new", AT_FDCWD, path.encode(), RENAME_NOREPLACE) == 0


def finish(name):
    while not os.path.exists(f"recover/{name}"):
        time.sleep(0.01)
    os.unlink(f"keys/{name}")


os.chdir(sys.argv[1])
os.umask(0o022)
for submit in exclusive, rename, os.mknod:
    name = submit.__name__
    path = f"submit/{name}"
    for _ in range(2):
        assert not os.path.exists(path)
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600))
    finish(name)
    os.chmod(path, 0o644)
    open(path).close()
    submit(path)
    finish(name)
