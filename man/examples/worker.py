#!/usr/bin/env python3
# Usage: worker.py DIR, where DIR is a queue or the mount. See ringfs-programming(7).
import os, signal, sys, time

def work(take):
    job, end = f"{queue}/{os.fsdecode(take.read()[:-1])}", "submit"
    try:
        with open(job) as note:
            print("shipping", note.read().strip(), flush=True)  # your work
        end = "done"
    except Exception as error:
        take.write(repr(error).encode())
        end = "recover"
    finally:
        try:
            os.rename(job, f"{queue}/{end}/{os.path.basename(job)}")
        except OSError as error:  # It must not replace the SystemExit of SIGTERM.
            print(error, file=sys.stderr)

queue = sys.argv[1]
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
while True:
    try:
        with open(f"{queue}/take", "r+b", buffering=0) as take:
            work(take)
    except OSError as error:
        print(error, file=sys.stderr)
        time.sleep(1)
