# SPDX-License-Identifier: MIT
"""Usage: copies.py ROOT

Copies that set attributes by path after their close. ROOT is the mount or a queue.
"""
import os
import shutil
import sys
import tempfile
import time

os.chdir(sys.argv[1])
os.umask(0o022)


def await_offer(name):
    while not os.path.exists(f"recover/{name}"):
        time.sleep(0.01)


def finish(name):
    await_offer(name)
    os.rename(f"recover/{name}", f"owned/{name}")
    os.unlink(f"owned/{name}")


def create(path, mode):
    assert not os.path.exists(path) and not os.path.lexists(path), path
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    os.write(fd, b"note")
    os.close(fd)


# The cp of uutils examines and opens its copy, which needs the job.
create("submit/private", 0o600)
os.chmod("submit/private", 0o644)
os.lstat("submit/private")
os.lchown("submit/private", os.getuid(), os.getgid())
with open("submit/private") as f:
    os.utime(f.fileno(), (1, 1))
finish("private")

# After a copy, the name is free as soon as the job has finished.
with tempfile.NamedTemporaryFile() as source:
    source.write(b"note")
    source.flush()
    for umask in (0o022, 0o077):
        os.umask(umask)
        shutil.copy(source.name, f"submit/copy{umask}")
        finish(f"copy{umask}")
        assert not os.path.exists(f"submit/copy{umask}"), umask
        with open(f"submit/copy{umask}", "xb") as f:
            f.write(b"again")
        await_offer(f"copy{umask}")
