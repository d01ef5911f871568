#!/usr/bin/env python3
# Usage: sessions.py DIR, where DIR is a queue with spread=even. Each session
# counts, and saves its count as a checkpoint. See ringfs-programming(7).
import os, select, signal, sys, threading, time

queue, stopping = sys.argv[1], threading.Event()

def serve(take, path):
    directory, key = os.path.split(path)
    with take:  # An exception closes it too, and ends only this session.
        with open(path) as note:
            count = int(note.read() or 0)
        while os.path.exists(path) and not os.path.exists(f"{queue}/release/{key}"):
            if stopping.is_set():
                return os.rename(path, f"{queue}/submit/{key}")
            time.sleep(0.5)  # your work
            count += 1
            with open(f"{directory}/.tmp", "w") as note:
                note.write(f"{count}\n")
            os.rename(f"{directory}/.tmp", path)
            os.write(1, os.fsencode(f"{key} {count}\n"))

def start_session():
    take = open(f"{queue}/take", "r+b")
    poller = select.poll()
    poller.register(take, select.POLLIN)
    poller.poll()  # Unlike a read, this only reserves a key.
    if stopping.is_set():
        return take.close()
    path = f"{queue}/{os.fsdecode(take.read()[:-1])}"
    threading.Thread(target=serve, args=(take, path), daemon=False).start()

def accept():
    while not stopping.is_set():
        try:
            start_session()
        except OSError as error:
            print(error, file=sys.stderr)
            time.sleep(1)

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
for _ in range(64):  # This many sessions can move here at a time.
    threading.Thread(target=accept, daemon=True).start()
try:
    signal.pause()
finally:
    stopping.set()  # Python exits when the last session has ended.
