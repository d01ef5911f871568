#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Sends and handles requests during a run of chaos.bash, and checks that they are whole.

  requests.py run SEED MOUNT KEY...   call and serve until SIGTERM, and print a journal
  requests.py check                   read the journals of all nodes

A message begins with the checksum of the rest, which also is the ID of a request. A response
contains the checksum of what its handler has read. The lines of the journal:

  called MODE ID SIZE RESULT    RESULT is ok, wrong, abandoned or the name of an errno
  handled CMD ID SIZE RESULT    a handler has read to a clean end; RESULT is ok or wrong
"""
import collections
import contextlib
import errno
import hashlib
import os
import random
import signal
import sys
import threading
import time

MODES = {"read-only": os.O_RDONLY, "write-only": os.O_WRONLY,
         "read-write": os.O_RDWR, "duplex": os.O_RDWR | os.O_APPEND}
# Empty requests have their own command, because a cut request can be empty too.
COMMANDS = ["empty", "once", "repeatable"]
SIZES = {(16, 1000): 55, (60_000, 100_000): 40, (100_000, 600_000): 4, (10**6, 5 * 10**6): 1}
SUM_BYTES = 8
N_CALLERS = 3
FAULT_RATE = 0.05  # of each way in which a caller or a handler gives up

Entry = collections.namedtuple("Entry", "kind how id size result")


def checksum(data):
    return hashlib.blake2b(data, digest_size=SUM_BYTES).digest()


def make_message(prefix=b""):
    [limits] = random.choices(list(SIZES), SIZES.values())
    body = prefix + os.urandom(random.randrange(*limits))
    return checksum(body) + body


def is_whole(message):
    return message[:SUM_BYTES] == checksum(message[SUM_BYTES:])


def record(kind, how, request, result):
    line = f"{kind} {how} {request[:SUM_BYTES].hex() or '-'} {len(request)} {result}\n"
    os.write(sys.stdout.fileno(), line.encode())


def gives_up():
    return random.random() < FAULT_RATE


@contextlib.contextmanager
def opened(path, flags):
    fd = os.open(path, flags)
    try:
        yield fd
    finally:
        os.close(fd)


def write_all(fd, data):
    rest = memoryview(data)
    while rest:
        rest = rest[os.write(fd, rest[:1 << 17]):]


def read_all(fd):
    return b"".join(iter(lambda: os.read(fd, 1 << 17), b""))


def handle(fd, command):
    if gives_up():
        return
    os.setxattr(fd, "user.ring.status", b"-")
    if command == "repeatable":
        os.setxattr(fd, "user.ring.repeatable", b"1")
    request = read_all(fd)
    is_right = request == b"" if command == "empty" else is_whole(request)
    record("handled", command, request, "ok" if is_right else "wrong")
    response = make_message(checksum(request))
    if gives_up():
        write_all(fd, response[:random.choice([0, -1])])
        return
    write_all(fd, response)
    os.setxattr(fd, "user.ring.status", b"0")


def serve(mount, command):
    while True:
        try:
            with opened(f"{mount}/serve/{command}", os.O_RDWR) as fd:
                handle(fd, command)
        except OSError:
            time.sleep(0.1)


def call(fd, mode, request):
    if mode != "write-only" and gives_up():
        write_all(fd, request[:-1])
        return "abandoned"
    write_all(fd, request)
    if mode == "write-only":
        return "ok"
    if mode == "duplex":
        os.fsync(fd)
    response = read_all(fd)
    is_right = is_whole(response) and response.startswith(checksum(request), SUM_BYTES)
    return "ok" if is_right else "wrong"


def call_until(stop, mount, keys):
    while not stop.wait(random.uniform(0, 0.3)):
        mode = random.choice(list(MODES))
        commands = {"read-only": COMMANDS[:1], "write-only": COMMANDS[1:]}.get(mode, COMMANDS)
        command = random.choice(commands)
        request = b"" if command == "empty" else make_message()
        try:
            with opened(f"{mount}/call/{command}/{random.choice(keys)}", MODES[mode]) as fd:
                result = call(fd, mode, request)
        except OSError as error:
            result = errno.errorcode[error.errno]
        record("called", mode, request, result)


def run(seed, mount, *keys):
    """The process ends only when its calls have returned, so a call that hangs is noticed."""
    random.seed(seed)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    stop = threading.Event()
    for command in COMMANDS:
        threading.Thread(target=serve, args=(mount, command), daemon=True).start()
    for _ in range(N_CALLERS):
        threading.Thread(target=call_until, args=(stop, mount, keys)).start()
    signal.sigwait([signal.SIGTERM])
    stop.set()


def find_errors(entries):
    # The close of a one-way request ends it, even after a write has failed.
    exempt = {e.id for e in entries if e.how == "write-only" and e.result != "ok"}
    for e in entries:
        if e.result == "wrong" and e.id not in exempt:
            yield " ".join(e)
    runs = collections.Counter(e.id for e in entries if e.how == "once" and e.result == "ok")
    yield from (f"{id} was handled {n} times" for id, n in runs.items() if n > 1)
    if not any(e.kind == "called" and e.how != "write-only" and e.result == "ok" for e in entries):
        yield "no call was answered"


def check():
    entries = [Entry(*line.split()) for line in sys.stdin]
    results = collections.Counter(e.result for e in entries if e.kind == "called")
    print("# calls:", ", ".join(f"{n} {result}" for result, n in results.most_common()))
    sys.exit("\n".join(find_errors(entries)) or None)


if __name__ == "__main__":
    {"run": run, "check": check}[sys.argv[1]](*sys.argv[2:])
