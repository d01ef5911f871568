#!/usr/bin/env python3
# Usage: sessions.py DIR, where DIR is a queue with spread=even. Each session
# counts, and saves its count as a checkpoint. See ringfs-programming(7).
import os, signal, sys, threading, time

queue = sys.argv[1]

def serve(take, path):
    directory, key = os.path.split(path)
    with take:  # An exception closes it too, and ends only this session.
        with open(path) as note:
            count = int(note.read() or 0)
        while os.path.exists(path) and not os.path.exists(f"{queue}/release/{key}"):
            time.sleep(0.5)  # your work
            count += 1
            with open(f"{directory}/.tmp", "w") as note:
                note.write(f"{count}\n")
            os.rename(f"{directory}/.tmp", path)
            os.write(1, os.fsencode(f"{key} {count}\n"))

def start_session():
    take = open(f"{queue}/take", "r+b")
    path = f"{queue}/{os.fsdecode(take.read()[:-1])}"
    threading.Thread(target=serve, args=(take, path), daemon=True).start()

def accept():
    while True:
        try:
            start_session()
        except OSError as error:
            print(error, file=sys.stderr)
            time.sleep(1)

signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
for _ in range(64):  # This many sessions can move here at a time.
    threading.Thread(target=accept, daemon=True).start()
signal.pause()
