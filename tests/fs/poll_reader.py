# SPDX-License-Identifier: MIT
"""Usage: poll_reader.py select|poll|epoll CTL REQUEST

Writes REQUEST to CTL and prints the records that follow. Exits with status 69
when the mount is dead, and with 1 if a readable file has nothing to read.
"""
import errno
import os
import select
import sys

how, path, request = sys.argv[1:]
fd = os.open(path, os.O_RDWR | os.O_NONBLOCK)
if how == "epoll":
    poller = select.epoll()
    poller.register(fd, select.EPOLLIN | select.EPOLLET)
else:
    poller = select.poll()
    poller.register(fd, select.POLLIN)
os.write(fd, request.encode())
try:
    while select.select([fd], [], []) if how == "select" else poller.poll():
        os.write(1, os.read(fd, 65536))
except OSError as error:
    if error.errno not in (errno.ENOTCONN, errno.ECONNABORTED):
        raise
    sys.exit(69)
