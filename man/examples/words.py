#!/usr/bin/env python3
"""A job queue without a client library: each job counts the words of a text.

Usage: words.py ask KEY <TEXT    submit a job, and print its result
       words.py work             work on jobs, one at a time

The queue is $RINGFS/queues/words. A note has at most 64 KiB, so the texts are
files in $TEXTS, a folder that all machines share. words.mjs does the same.
"""
import json
import os
import sys
import time
import uuid

QUEUE = os.environ["RINGFS"] + "/queues/words"
TEXTS = os.environ["TEXTS"]


def count_words(job):
    with open(f"{TEXTS}/{job['text']}", encoding="utf-8") as text:
        words = text.read().split()
    if not words:
        raise ValueError("the text is empty")
    return len(words)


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


def load(path):
    with open(path) as note:
        return json.load(note)


def result_of(key):
    while os.path.exists(f"{QUEUE}/keys/{key}"):
        if os.path.exists(f"{QUEUE}/parked/{key}"):
            sys.exit(f"{key}: {load(f'{QUEUE}/parked/{key}').get('error', 'parked')}")
        time.sleep(0.1)
    return load(f"{QUEUE}/done/{key}")["result"]


def work_on(path):
    directory, key = os.path.split(path)
    job = load(path)
    try:
        job["result"], end = count_words(job), "done"
    except Exception as error:
        job["error"], end = f"{type(error).__name__}: {error}", "recover"
    # The note keeps the job: if we die now, it can be repeated.
    with open(f"{directory}/.tmp", "w") as note:
        json.dump(job, note)
    os.rename(f"{directory}/.tmp", path)
    os.rename(path, f"{QUEUE}/{end}/{key}")


if sys.argv[1:] == ["work"]:
    while True:
        with open(f"{QUEUE}/take", "r+b") as take:
            path = f"{QUEUE}/{os.fsdecode(take.read()[:-1])}"
            try:
                work_on(path)
            except Exception as error:  # for example, the key was reassigned
                print(error, file=sys.stderr)
elif len(sys.argv) == 3 and sys.argv[1] == "ask":
    submit(sys.argv[2], sys.stdin.buffer.read())
    print(result_of(sys.argv[2]))
else:
    sys.exit(__doc__)
