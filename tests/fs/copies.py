# SPDX-License-Identifier: MIT
"""Usage: copies.py ROOT

A copy that is created private, and gets its mode before its times, as from the cp of
uutils. ROOT is the mount or a queue. The calls must succeed even if a worker has
finished the job in the meantime, and other producers must not notice that.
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


def copy(name, finish_before):
    path, opened = f"submit/{name}", []
    steps = [
        lambda: os.chmod(path, 0o644),
        lambda: os.lstat(path),
        lambda: os.lchown(path, os.getuid(), os.getgid()),
        lambda: os.chmod(path, 0o644),
        lambda: opened.append(os.open(path, os.O_RDONLY)),
        lambda: os.utime(opened[0], (1, 1)),
        lambda: os.close(opened[0]),
        lambda: os.lstat(path),
        lambda: os.close(os.open(path, os.O_WRONLY)),
    ]
    create(path, 0o600)
    for i, step in enumerate(steps):
        if i == finish_before:
            finish(name)
        step()


for n in range(9):
    copy(f"private{n}", n)

# The same thread can submit that name again.
with open("submit/private8", "wb") as f:
    f.write(b"again")
await_offer("private8")

# Other copies set the times, the owner and the mode, in this order.
create("submit/public", 0o644)
finish("public")
os.utime("submit/public", (1, 1))
os.chown("submit/public", os.getuid(), os.getgid())
assert not os.path.exists("submit/public")
os.chmod("submit/public", 0o644)

# After other copies, the name is free as soon as the job has finished.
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
