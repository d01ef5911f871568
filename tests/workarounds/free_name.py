# SPDX-License-Identifier: MIT
"""Usage: free_name.py ROOT

Submit a job as the cp of uutils does, and finish it. The thread can still open the name,
but calls that need a free name must submit a new job. ROOT is the mount or a queue.
"""
import ctypes
import os
import sys
import time

AT_FDCWD, RENAME_NOREPLACE, SYS_OPENAT2 = -100, 1, 437


def exclusive(path):
    open(path, "x").close()


def openat2(path, flags=os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode=0o644):
    how = (ctypes.c_uint64 * 3)(flags, mode)
    syscall = ctypes.CDLL(None, use_errno=True).syscall
    fd = syscall(SYS_OPENAT2, AT_FDCWD, path.encode(), how, ctypes.c_size_t(ctypes.sizeof(how)))
    assert fd >= 0, os.strerror(ctypes.get_errno())
    os.close(fd)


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
for submit in exclusive, openat2, rename, os.mknod:
    name = submit.__name__
    path = f"submit/{name}"
    for _ in range(2):
        assert not os.path.exists(path)
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600))
    finish(name)
    os.chmod(path, 0o644)
    open(path).close()
    openat2(path, os.O_RDONLY, 0)
    submit(path)
    finish(name)
