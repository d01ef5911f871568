# SPDX-License-Identifier: MIT
"""Usage: resubmit.py METHOD PATH FIFO

Submit the empty job PATH, wait until FIFO is opened, and submit it again from the same
thread. Print a line before each try of the second submission. EEXIST is a failure.
"""

import errno
import os
import shutil
import sys
import time


def exclusive(path):
    open(path, "x").close()


def touch(path):
    try:
        os.utime(path)
    except FileNotFoundError:
        open(path, "w").close()


def private_copy(path):
    os.umask(0o077)
    shutil.copy("/dev/null", path)


def main(method, path, fifo):
    submit_first, submit = {
        "exclusive": (exclusive, exclusive),
        "touch": (touch, touch),
        "copy": (private_copy, exclusive),
    }[method]
    submit_first(path)
    open(fifo).close()
    while True:
        print("submitting", flush=True)
        try:
            return submit(path)
        except OSError as error:
            if error.errno not in (errno.EROFS, errno.ETIMEDOUT):
                raise
        time.sleep(0.1)


main(*sys.argv[1:])
