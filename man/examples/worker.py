#!/usr/bin/env python3
# Usage: worker.py DIR, where DIR is a queue or the mount. See ringfs-programming(7).
import os, sys, time

queue = sys.argv[1]
while True:
    try:
        with open(f"{queue}/take", "r+b") as take:
            job = f"{queue}/{os.fsdecode(take.read()[:-1])}"
            with open(job) as note:
                print("shipping", note.read().strip(), flush=True)  # your work
            os.rename(job, f"{queue}/done/{os.path.basename(job)}")
    except Exception as error:
        print(error, file=sys.stderr)
        time.sleep(1)
