# SPDX-License-Identifier: MIT
"""Usage: mode.py MOUNT

A producer that has set the mode of its file cannot set the times afterwards. If it could,
a "touch" of that name would succeed without submitting a job.
"""
import os
import sys
import time
import unittest

os.chdir(sys.argv[1])


def create(name, flags=0):
    return os.open(f"submit/{name}", os.O_WRONLY | os.O_CREAT | flags, 0o644)


def assert_touch_fails(name):
    with unittest.TestCase().assertRaises((FileExistsError, FileNotFoundError), msg=name):
        os.utime(f"submit/{name}", (1, 1))


def check(name):
    while not os.path.exists(f"recover/{name}"):
        time.sleep(0.01)
    assert_touch_fails(name)
    os.unlink(f"keys/{name}")
    assert_touch_fails(name)


# The daemon learns of the last close only after it has returned. The second descriptor
# delays that until the mode is set.
for name, flags in ("plain", 0), ("exclusive", os.O_EXCL):
    fd = create(name, flags)
    last = os.dup(fd)
    os.write(fd, b"note")
    os.close(fd)
    os.chmod(f"submit/{name}", 0o644)
    os.close(last)
    check(name)

fd = create("open")
os.write(fd, b"note")
os.fchmod(fd, 0o644)
os.close(fd)
check("open")
