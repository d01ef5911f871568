# SPDX-License-Identifier: MIT
"""Usage: resubmit.py METHOD PATH FIFO

Submit the empty job PATH, wait until FIFO is opened, and submit it again from the same
thread. Print a line before each try of the second submission. EEXIST is a failure.
"""

import errno
import os
import sys
import time


def exclusive(path):
    open(path, "x").close()


def touch(path):
    try:
        os.utime(path)
    except FileNotFoundError:
        open(path, "w").close()


def main(method, path, fifo):
    submit = {"exclusive": exclusive, "touch": touch}[method]
    submit(path)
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
