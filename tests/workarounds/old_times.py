# SPDX-License-Identifier: MIT
"""Usage: old_times.py ROOT

Copies of old, empty files into submit/ succeed. A producer that causes the same
requests, but has tried to set the times first, submits a job each time.
"""
import os
import shutil
import sys
import time

root = sys.argv[1]


def finish(name):
    while not os.path.exists(f"{root}/recover/{name}"):
        time.sleep(0.01)
    os.unlink(f"{root}/keys/{name}")


open(f"{root}/submit/plain", "w").close()
for n, copy in enumerate([shutil.copy2, shutil.move] * 5):
    open(f"old{n}", "w").close()
    os.utime(f"old{n}", (1, 1))
    copy(f"old{n}", f"{root}/submit/")
    finish(f"old{n}")

# The later names come after the daemon has stopped inspecting this thread.
for name in "aaabcdefghiii":
    path = f"{root}/submit/{name}"
    try:
        os.utime(path, (1, 1))
        sys.exit(f"a submission of {name} was lost")
    except FileNotFoundError:
        assert not os.path.exists(path)
        open(path, "w").close()
    finish(name)
