#!/usr/bin/env python3
"""A job queue without a client library: each job counts the words of a text.

Usage: words.py ask KEY <TEXT    submit a job, and print its result
       words.py work             work on jobs, one at a time

The queue is $RINGFS/queues/words. A note has at most 64 KiB, so the texts are
files in $TEXTS, a folder that all machines share. words.mjs does the same.
"""
import json
import os
import re
import sys
import uuid

QUEUE = os.environ["RINGFS"] + "/queues/words"
TEXTS = os.environ["TEXTS"]


def count_words(job):
    with open(f"{TEXTS}/{job['text']}", encoding="utf-8") as text:
        words = text.read().split()
    if not words:
        raise ValueError("the text is empty")
    return len(words)


def record(word, **fields):
    """Encode a record for ctl."""
    values = {name.encode(): str(v).encode() for name, v in fields.items()}
    encoded = (b" %s=%d:%s" % (name, len(v), v) for name, v in values.items())
    return word.encode() + b"".join(encoded) + b"\n"


def read_record(ctl):
    """Wait for the next record, and return its word and its fields."""
    def until(ends):
        text = b""
        while (byte := ctl.read(1)) not in ends:
            text += byte
        return text.decode(), byte

    fields = {}
    word, end = until(b" \n")
    while end == b" ":
        name, _ = until(b"=")
        fields[name] = ctl.read(int(until(b":")[0])).decode(errors="replace")
        end = ctl.read(1)
    return word, fields


def submit(key, text):
    """Nothing is submitted before the rename, however this process ends."""
    if not key or key.startswith(".") or "/" in key:
        sys.exit(f"{key}: a key is a file name and must not begin with a dot")
    name = uuid.uuid4().hex
    with open(f"{TEXTS}/{name}", "xb") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    scratch = f"{QUEUE}/submit/.{name}"
    try:
        with open(scratch, "x") as note:
            json.dump({"text": name}, note)
        os.rename(scratch, f"{QUEUE}/submit/{key}")
    except FileExistsError:  # the job already exists: use its result
        os.remove(f"{TEXTS}/{name}")
    finally:
        if os.path.exists(scratch):
            os.remove(scratch)


def result_of(key):
    with open(os.open(f"{QUEUE}/ctl", os.O_RDWR), "rb") as ctl:
        os.write(ctl.fileno(), b"watch\n" + record("ask", key=key))
        while True:
            word, news = read_record(ctl)
            if word in ("missed", "removed"):
                os.write(ctl.fileno(), record("ask", key=key))
            if news.get("key") != key or news["state"] == "pending":
                continue
            if news["state"] != "done":
                sys.exit(f"{key}: {news.get('error', news['state'])}")
            with open(f"{QUEUE}/done/{key}") as note:
                return json.load(note)["result"]


def tell(word, **fields):
    with open(f"{QUEUE}/ctl", "r+b", buffering=0) as ctl:
        ctl.write(b"records\n" + record(word, **fields))
        answer = ctl.read()
    if not answer.startswith(b"ok "):  # for example, the key was reassigned
        print(word, answer.decode().rstrip("\0"), file=sys.stderr)


def work_on(note):
    key, token = (os.getxattr(note.fileno(), "user.ring." + name).decode()
                  for name in ("key", "token"))
    try:
        job = json.load(note)
        job["result"] = count_words(job)
        # One write, which keeps the job: if we die now, it can be repeated.
        size = os.fstat(note.fileno()).st_size
        os.pwrite(note.fileno(), json.dumps(job).encode().ljust(size), 0)
    except Exception as error:
        why = re.sub(r"[\0\s]+", " ", f"{type(error).__name__}: {error}")
        why = why.encode(errors="replace")[:256].decode(errors="ignore")
        tell("give", key=key, token=token, why=why)
    else:
        tell("keep", key=key, token=token)


if sys.argv[1:] == ["work"]:
    while True:
        with open(f"{QUEUE}/next", "r+b", buffering=0) as taken:
            work_on(taken)
elif len(sys.argv) == 3 and sys.argv[1] == "ask":
    submit(sys.argv[2], sys.stdin.buffer.read())
    print(result_of(sys.argv[2]))
else:
    sys.exit(__doc__)
