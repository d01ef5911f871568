# SPDX-License-Identifier: MIT
"""Usage: reads.py MOUNT table|changes|holders|renames|mappings|hidden|upgrade

Reads files of the mount with each system call that can. reads.bats prepares them.
"""
import errno
import fcntl
import io
import mmap
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time

os.chdir(sys.argv[1])
LONG = b"".join(b"%d\n" % i for i in range(1, 10001))  # seq 10000
OUTPUT = b"".join(b"%d\n" % i for i in range(1, 100001))
failures = []


def expect(is_true, *what):
    if not is_true:
        failures.append(" ".join(map(str, what)))


def put(path, data):
    with open(path, "wb") as f:
        f.write(data)


# Each method returns the next bytes of fd, at most n.
def through_pipe(move):
    def method(fd, n):
        r, w = os.pipe()
        try:
            return os.read(r, n) if move(fd, w, n) > 0 else b""
        finally:
            os.close(r)
            os.close(w)

    return method


def through_file(move, folder):
    def method(fd, n):
        with tempfile.NamedTemporaryFile(dir=folder, prefix=".") as out:
            return os.pread(out.fileno(), move(fd, out.fileno(), n), 0)

    return method


def sendfile(fd, out, n):
    return os.sendfile(out, fd, None, n)


METHODS = {
    "read": os.read,
    "splice": through_pipe(os.splice),
    "sendfile to a pipe": through_pipe(sendfile),
    "sendfile to a file": through_file(sendfile, None),
    # The kernel refuses this call between filesystems.
    "copy_file_range": through_file(os.copy_file_range, "owned"),
}


def read_on(fd, method, n=60000):
    """Return the bytes up to the end or an error, and that error or 0."""
    data = b""
    try:
        while piece := method(fd, n):
            data += piece
    except OSError as e:
        return data, e.errno
    return data, 0


def check(label, fd, method, want, may_refuse, start=b"", end_error=0):
    """After a refusal, read(2) must return the rest, as programs expect."""
    data, error = read_on(fd, method)
    # The kernel itself refuses some calls for a file that cannot seek.
    may_refuse = may_refuse and (HAS_CACHED_SPLICE or not io.FileIO(fd, closefd=False).seekable())
    if may_refuse and method is not os.read and error in (errno.EINVAL, errno.ESPIPE):
        rest, error = read_on(fd, os.read)
        data += rest
    data = start + data
    expect(error == end_error, label, "ends with errno", error)
    expect(want(data) if callable(want) else data == want, label, "gives", len(data), "bytes")


def probe_splice():
    """Return whether splice(2) uses the page cache. A read from the start gets the
    current note, but the kernel keeps the pages of keys/K when owned/K is written."""
    put("keys/probe", b"old")
    with open("keys/probe", "rb", 0) as f:
        expect(METHODS["splice"](f.fileno(), 3) == b"old", "the probe is not spliced")
        put("owned/probe", b"the new note")
        f.seek(0)
        is_cached = read_on(f.fileno(), METHODS["splice"]) != (b"the new note", 0)
    os.unlink("owned/probe")
    return is_cached


# ---- The table ----


def plain(path, flags=os.O_RDONLY):
    return lambda: os.open(path, flags)


def asking(path, request, flags=0):
    def opener():
        fd = os.open(path, os.O_RDWR | flags)
        os.write(fd, request)
        if flags & os.O_APPEND:
            os.fsync(fd)
        return fd

    return opener


def next_key():
    put(tempfile.mktemp(dir="queues/jobs/submit"), LONG)
    return os.open("queues/jobs/next", os.O_RDWR)


def submission(folder):
    def opener():
        fd, _ = tempfile.mkstemp(dir=folder)
        os.pwrite(fd, LONG, 0)
        return fd

    return opener


def request():
    def ask():
        with open("call/own/k", "r+b", 0) as f:
            f.write(LONG)
            return read_on(f.fileno(), os.read)[1]

    def ask_when_served():
        while ask() == errno.EOPNOTSUPP:
            time.sleep(0.01)

    threading.Thread(target=ask_when_served, daemon=True).start()
    fd = os.open("serve/own", os.O_RDWR)
    expect(os.getxattr(fd, "user.ring.key") == b"k", "the key of a request")
    return fd


def contents(path):
    with open(path, "rb") as f:
        return f.read()


def shaped_like(path):
    """For files with counters and clocks: the same lines, and the same end."""
    model = contents(path)
    return lambda data: data.count(b"\n") >= model.count(b"\n") and data[-1:] == model[-1:]


def rows():
    """Yield (name, opener, contents, may_refuse)."""
    for path in ("keys/held", "owned/held", "recover/offered", "parked/failed", "done/finished",
                 "owned/.scratch", "queues/out/recover/waiting", "model/value"):
        yield path, plain(path), LONG, False
    yield "owned/held, read-write", plain("owned/held", os.O_RDWR), LONG, False
    attempt = os.getxattr("owned/held", "user.ring.path").decode()
    yield "the path of an attempt", plain(attempt), LONG, False
    yield "an empty note", plain("keys/empty"), b"", False
    for path in ("events/topic", "leaders/lock", "ctl", "queues/out/ctl"):
        expect(contents(path), path, "is empty")
        # The lock has got its value while its holder had it open.
        yield path, plain(path), contents(path), path == "leaders/lock"
    for folder in ("status", "peers", "leading", "queues/cancel/release", "queues/out/status"):
        expect(os.listdir(folder), folder, "is empty")
        for name in os.listdir(folder):
            path = f"{folder}/{name}"
            yield path, plain(path), shaped_like(path), folder != "status"
    for folder in ("submit", "queues/out/submit"):
        yield folder, submission(folder), LONG, True
    yield "next", next_key, LONG, False
    yield "next, read-only", plain("queues/jobs/next"), b"", False
    yield "output", plain("queues/out/output/long"), OUTPUT, True
    yield "short output", plain("queues/out/output/short"), b"1\n", True
    yield "call", plain("call/get/k"), OUTPUT, True
    yield "call with a request", asking("call/echo/k", LONG), LONG, True
    yield "call, full duplex", asking("call/echo/k", b"hello", os.O_APPEND), b"hello", True
    yield "serve", request, LONG, True
    yield "serve, read-only", plain("serve/own"), b"", True
    yield "a batch of ctl", asking("ctl", b"finish nothing\n"), lambda d: b"nothing" in d, True


def table():
    for name, opener, want, may_refuse in rows():
        for how, method in METHODS.items():
            for uses_fstat in (False, True):
                label = f"{name}, {how}{', after fstat' * uses_fstat}:"
                fd = opener()
                is_stream = name.startswith(("call", "serve", "a batch"))
                if uses_fstat and not callable(want):
                    size = os.fstat(fd).st_size
                    expect(size == (0 if is_stream else len(want)), label, "has size", size)
                elif uses_fstat:
                    os.fstat(fd)
                # Output has a size only after fstat(2).
                is_sized = uses_fstat and "output" in name
                check(label, fd, method, want, may_refuse and not is_sized)
                os.close(fd)
    for path, want in (("keys/held", LONG), ("model/value", LONG), ("queues/out/output/long", OUTPUT)):
        with open(path, "rb") as f, mmap.mmap(f.fileno(), 0, mmap.MAP_PRIVATE) as m:
            expect(m[:] == want, path, "differs in mmap")
    # Output that lacks its middle ends with an error.
    with open("queues/out/output/cut", "rb") as f:
        want, error = read_on(f.fileno(), os.read)
    expect(error == errno.EFBIG, "the output was not cut")
    for how, method in METHODS.items():
        with open("queues/out/output/cut", "rb") as f:
            os.fstat(f.fileno())
            check(f"cut output, {how}:", f.fileno(), method, want, True, end_error=error)


# ---- Contents that change while the file is open ----


def replace(path, data):
    """Write in place. O_TRUNC would make the kernel reset its cached size."""
    with open(path, "r+b") as f:
        f.write(data)
        f.truncate()


def changed_value(label, method, new, head):
    """A reader keeps the value that it opened, and a later one gets the new one."""
    put("model/value", LONG)
    with open("model/value", "rb") as first:
        start = method(first.fileno(), head) if head else b""
        replace("model/value", new)
        expect(os.stat("model/value").st_size == len(new), label, "stat shows an old size")
        with open("model/value", "rb") as second:
            check(label + " second reader", second.fileno(), method, new, True)
            check(label, first.fileno(), method, LONG, True, start)
            expect(second.seek(0, os.SEEK_END) == len(new), label, "seeks to an old size")
    with open("model/value", "rb") as later:
        check(label + " later reader", later.fileno(), method, new, False)


def grown_after_lookup():
    """An O_PATH descriptor holds the moment between a lookup and an open."""
    for _ in range(40):  # the herald's lookup often corrects the cached size
        put("owned/held", b"short")
        path = os.open("keys/held", os.O_PATH)
        put("owned/held", LONG)
        for method in (METHODS["splice"], os.read):
            fd = os.open(f"/proc/self/fd/{path}", os.O_RDONLY)
            check("a note that grew after its lookup:", fd, method, LONG, True)
            os.close(fd)
            os.stat("keys/held")  # the release is sent before this lookup
        os.close(path)


def waiting_in_pipe():
    """A pipe holds the cache's own pages, which later readers must not alter."""
    for path, target in (("model/value", "model/value"), ("keys/held", "owned/held")):
        for new in (None, b"short", LONG):
            put(target, LONG[:3000])
            r, w = os.pipe()
            with open(path, "rb") as f:
                expect(os.splice(f.fileno(), w, 4096) == 3000, path, "is not spliced")
            if new:
                rename_to(target, new)
            contents(path)
            expect(os.read(r, 4096) == LONG[:3000], path, "changes in a pipe")
            os.close(r)
            os.close(w)


def shrunk_after_lookup():
    """The kernel has the old size, and a rename could make it miss the correction."""
    put("model/value", LONG)
    path = os.open("model/value", os.O_PATH)
    put("model/.new", b"short")
    os.rename("model/.new", "model/value")
    fd = os.open(f"/proc/self/fd/{path}", os.O_RDONLY)
    if HAS_CACHED_SPLICE:
        expect(read_on(fd, METHODS["splice"]) == (b"", errno.EINVAL), "an unsure size is used")
    os.fstat(fd)
    check("a value that shrank after its lookup:", fd, METHODS["splice"], b"short", False)
    os.close(fd)
    os.close(path)


def continued_by_read():
    """The reader takes pages, which it or another file has requested, and then uses read(2)."""
    for asks_itself in (True, False):
        put("owned/held", LONG)
        with open("owned/held", "rb", 0) as f, open("owned/held", "rb", 0) as other:
            if not asks_itself:
                METHODS["splice"](other.fileno(), 60000)
            start = METHODS["splice"](f.fileno(), 5000)
            put("owned/.new", LONG[::-1])
            os.rename("owned/.new", "owned/held")
            with open("owned/held", "rb", 0) as later:
                expect(os.pread(later.fileno(), 9, 1) == LONG[::-1][1:10], "a later reader is stale")
            check("a note that is replaced after a splice:", f.fileno(), os.read, LONG, False, start)
            expect(os.pread(f.fileno(), 9, 1) == LONG[::-1][1:10], "a seek finds the old note")
    put("owned/held", LONG)
    with open("owned/held", "rb", 0) as f:
        start = f.read(5000)
        put("owned/held", LONG[::-1])
        expect_sent("owned/held", LONG[::-1], "beside a reader that uses read(2)")
        check("a note that another reader splices:", f.fileno(), os.read, LONG, False, start)
    with open("owned/held", "r+b", 0) as f:
        METHODS["splice"](f.fileno(), 5000)
        os.pwrite(f.fileno(), b"new", 1)
        expect(os.pread(f.fileno(), 3, 1) == b"new", "a writer does not read its own write")


def racing(holds_lock):
    """The kernel drops a size if another reply overtakes it, so many callers ask."""
    notes = [b"a" * 100, b"b" * 3000, b"c" * 700, b"d" * 1500]

    def write_notes():
        for note in notes * 100:
            put("owned/.new", note)
            os.rename("owned/.new", "owned/held")

    def examine():
        while writer.is_alive():
            os.stat("keys/held")

    def read_notes():
        while writer.is_alive():
            with open("keys/held", "rb") as f:
                if holds_lock:
                    fcntl.flock(f, fcntl.LOCK_SH)
                    time.sleep(0.0005)
                data, error = read_on(f.fileno(), METHODS["splice"])
            if not error and data not in notes:
                sys.exit(f"splice gives {len(data)} bytes of a note that is changing")

    put("owned/held", notes[-1])
    writer = threading.Thread(target=write_notes, daemon=True)
    writer.start()
    for _ in range(3):
        threading.Thread(target=examine, daemon=True).start()
    read_notes()


def mapped_after_readahead():
    """If the daemon took this request for a splice, it would keep the old size."""
    put("owned/held", b"short")
    with descriptor("keys/held") as f:
        os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_WILLNEED)
        contents("keys/held")  # an open waits for the page
        put("owned/held", LONG)
        with mapping("keys/held") as m:
            expect(m[:] == LONG, "a note differs in mmap after readahead")


def changes():
    grown_after_lookup()
    waiting_in_pipe()
    shrunk_after_lookup()
    continued_by_read()
    if HAS_CACHED_SPLICE:  # else it is like read(2), which sees each new note
        racing(holds_lock=False)
        racing(holds_lock=True)
    else:
        mapped_after_readahead()
    for how, method in METHODS.items():
        for new in (b"", b"short", LONG[::-1], LONG + b"more"):
            for head in (0, 4096):
                changed_value(f"{how}, {len(new)} new bytes after {head}:", method, new, head)
        # Another lookup must not reset the size of output.
        with open("queues/out/output/long", "rb") as f:
            os.fstat(f.fileno())
            start = method(f.fileno(), 4096)
            os.access("queues/out/output/long", os.R_OK)
            check(f"{how}, output:", f.fileno(), method, OUTPUT, False, start)
        # A process that keeps a note locked does not stop others from getting pages.
        with open("owned/held", "rb") as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            for note in (LONG, b"short", LONG[::-1]):
                put("owned/held", note)
                with open("owned/held", "rb") as f:
                    check(f"{how}, a note that is held open:", f.fileno(), method, note, False)
        # The kernel does not see this note grow, because it has another inode.
        put("owned/held", b"short")
        with open("keys/held", "rb") as f:
            put("owned/held", LONG)
            notes = [b"short", LONG]
            if how == "copy_file_range" and not HAS_CACHED_SPLICE:
                notes.append(LONG[:5])  # it asks as read(2) does, but only for the cached size
            check(f"{how}, longer note:", f.fileno(), method, lambda d: d in notes, True)
    put("model/value", LONG)
    with open("model/value", "rb") as f, tempfile.TemporaryFile() as out:
        put("model/value", b"short")
        shutil.copyfile(f"/proc/self/fd/{f.fileno()}", f"/proc/self/fd/{out.fileno()}")
        expect(out.read() == b"short", "shutil.copyfile gives another value")
        check("after O_TRUNC:", f.fileno(), METHODS["splice"], LONG, True)


# ---- Files that another process keeps open ----


def sent(fd):
    """Read as nginx and Java do, which have no fallback."""
    try:
        return METHODS["sendfile to a file"](fd, os.fstat(fd).st_size)
    except OSError as e:
        return e


def expect_sent(path, want, label):
    with open(path, "rb", 0) as f:
        got = sent(f.fileno())
    expect(got == want, path, label, "gives", repr(got)[:40])


def rename_to(path, data):
    scratch = os.path.join(os.path.dirname(path), ".new")
    put(scratch, data)
    os.rename(scratch, path)


def holders():
    with descriptor("queues/out/output/long"):
        for _ in range(2):
            expect_sent("queues/out/output/long", OUTPUT, "beside a reader")
    for new in (b"short", LONG[::-1], LONG + b"more"):
        for path, target in (("keys/held", "owned/held"), ("model/value", "model/value")):
            put(target, LONG)
            with descriptor(path):
                rename_to(target, new)
                expect_sent(path, new, "beside an earlier reader")
            # A busy server always has the file open.
            put(target, LONG)
            with descriptor(path) as first:
                expect(sent(first.fileno()) == LONG, path, "is not sent")
                put(target, new)
                second = descriptor(path)
            with second:
                expect_sent(path, new, "after the earlier reader has left")


def sized(fd):
    """Read as Node.js does."""
    size = os.fstat(fd).st_size
    return size, os.pread(fd, size, 0)


def is_locked(path):
    with descriptor(path) as f:
        try:
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def renames():
    """Each reader keeps the size of its value, and the value keeps its lock."""
    readers = {}
    for value in (b"workers = 1000", b"workers = 8", b"", LONG):
        rename_to("model/value", value)
        readers[value] = plain("model/value")()
        if len(readers) == 1:  # a later lock would renew its copy
            first = readers[value]
            expect(not is_locked("model/value"), "a value is locked by nobody")
            fcntl.flock(first, fcntl.LOCK_EX)
    rename_to("model/value", b"last")
    with descriptor(f"/proc/self/fd/{first}") as f:
        expect(sized(f.fileno()) == (14, b"workers = 1000"), "a late open gets another value")
    for when in ("before", "after"):
        for value, fd in readers.items():
            expect(sized(fd) == (len(value), value), when, "an upgrade, a reader lacks", value[:20])
        expect(contents("model/value") == b"last", when, "an upgrade, a new reader is stale")
        expect(is_locked("model/value"), when, "an upgrade, the lock is lost")
        if when == "before":
            run_upgrade()


# ---- Mappings. A refused page kills this program with SIGBUS. ----


def mapping(path, flags=0):
    with open(path, "rb") as f:
        return mmap.mmap(f.fileno(), 0, mmap.MAP_PRIVATE | flags)


def mapped_after_write():
    for note in (b"short", LONG):
        with open("owned/held", "w+b", 0) as f:
            f.write(note)
            with mmap.mmap(f.fileno(), 0, mmap.MAP_PRIVATE) as m:
                expect(m[:] == note, "a note differs in mmap after a write")


def mapped_beside(holder, path, target):
    """The contents grow, change and shrink while holder has the earlier ones."""
    put(target, b"short")
    for new, flags in ((LONG, 0), (LONG[::-1], mmap.MAP_POPULATE), (b"short", 0)):
        with holder(path):
            replace(target, new)
            with mapping(path, flags) as m:
                expect(m[:] == new, path, "differs in mmap beside", holder.__name__)


def descriptor(path):
    return open(path, "rb")


def used_mapping(path):
    m = mapping(path)
    expect(m[:] == contents(path), path, "differs in mmap")
    return m


def mapped_next():
    """The inode number of this file differs from its node id."""
    os.mkdir("queues/mapped")
    put("queues/mapped/submit/k", b"short")
    fd = os.open("queues/mapped/next", os.O_RDWR)
    put("queues/mapped/owned/k", LONG)
    with mmap.mmap(fd, 0, mmap.MAP_PRIVATE) as m:
        expect(m[:] == LONG, "next differs in mmap")
    os.close(fd)


def map_all():
    mapped_after_write()
    mapped_next()
    for holder in (descriptor, used_mapping):
        mapped_beside(holder, "keys/held", "owned/held")
        mapped_beside(holder, "model/value", "model/value")
    with descriptor("queues/out/output/long"), mapping("queues/out/output/long") as m:
        os.access("queues/out/output/long", os.R_OK)
        expect(m[:] == OUTPUT, "output differs in mmap beside another reader")
    # The kernel takes these pages inside write(2).
    put("owned/held", b"short")
    with descriptor("keys/held"), tempfile.TemporaryFile(buffering=0) as out:
        replace("owned/held", LONG)
        with mapping("keys/held") as m:
            expect(out.write(m) == len(LONG), "a mapping cannot be written")


def mappings():
    map_all()
    # A mapping of another file does not exempt a process from the rules.
    put("model/value", LONG)
    with mapping("keys/held"), descriptor("model/value") as first:
        replace("model/value", b"short")
        with descriptor("model/value"):
            if HAS_CACHED_SPLICE:
                refusal = read_on(first.fileno(), METHODS["splice"])
                expect(refusal == (b"", errno.EINVAL), "two values share pages")


def hidden():
    """The daemon cannot tell this program's page faults from its splices."""
    map_all()
    holders()
    for how, method in METHODS.items():
        with descriptor("queues/out/output/long") as f:
            check(f"{how}, output:", f.fileno(), method, OUTPUT, True)


def run_upgrade():
    subprocess.run([os.environ["RINGFS_BIN"], "upgrade"], check=True)


def upgrade():
    put("owned/held", LONG)
    put("model/value", LONG)
    files = {"serve": request(), "model": plain("model/value")(), "note": plain("keys/held")()}
    untouched = mapping("owned/held")
    run_upgrade()
    expect(untouched[:] == LONG, "a mapping differs after an upgrade")
    replace("model/value", b"")
    for name, fd in files.items():
        os.fstat(fd)
        check(f"{name}, after an upgrade:", fd, METHODS["splice"], LONG, True)
        os.close(fd)


HAS_CACHED_SPLICE = probe_splice()
PARTS = (table, changes, holders, renames, mappings, hidden, upgrade)
{f.__name__: f for f in PARTS}[sys.argv[2]]()
sys.exit("\n".join(failures) or None)
