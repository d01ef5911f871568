# SPDX-License-Identifier: MIT
"""Write a file over a key with each common tool, in each directory of keys.

Usage: table.py ROOT DIRECTORY..., where ROOT is a mountpoint or a queue.

table.txt says which tools succeed, by directory and by the state of the key; "top" means
only at the top level. A tool that succeeds must change only the note, and one that fails
must change nothing.
"""
import os
import shutil
import subprocess
import sys

ROOT = sys.argv[1]
SUCCESSES = ("ok", "top") if os.path.isdir(f"{ROOT}/queues") else ("ok",)
OLD, NEW = "wrong\n", "right\n"
# By default, vim makes no backups below /tmp.
VIM = ["vim", "-N", "-u", "NONE", "-i", "NONE", "-es", "-c", "set backupskip=",
       "-c", "call setline(1, 'right')"]


def command(*words):
    def run(source, target):
        args = [source if word == "SOURCE" else word for word in words]
        subprocess.run(args + [target], check=True, stdin=subprocess.DEVNULL,
                       capture_output=True)
    return run


TOOLS = {
    ">": command("sh", "-c", 'echo right >"$0"'),
    "cp": command("cp", "SOURCE"),
    "cp-f": command("cp", "-f", "SOURCE"),
    "mv": command("mv", "SOURCE"),
    "install": command("install", "SOURCE"),
    "rsync": command("rsync", "-aI", "SOURCE"),
    "sed": command("sed", "-i", "s/wrong/right/"),
    ":w": command(*VIM, "-c", "w", "-c", "q!"),
    ":w!": command(*VIM, "-c", "w!", "-c", "q!"),
    "copy": shutil.copy,
    "copy2": shutil.copy2,
    "move": shutil.move,
}


def write(path, text):
    with open(path, "w") as file:
        file.write(text)


def prepare(name, state):
    if state == "none":
        return
    if state == "claimed":
        write(f"{ROOT}/keys/{name}", OLD)
        return
    with open(f"{ROOT}/ctl", "r+b", buffering=0) as ctl:
        ctl.write(f"records\nsubmit key={len(name)}:{name} "
                  f"note={len(OLD)}:{OLD}\n".encode())
        assert ctl.read(4096).startswith(b"ok")
    if state != "offered":
        os.rename(f"{ROOT}/recover/{name}", f"{ROOT}/owned/{name}")
    if state == "releasing":
        write(f"{ROOT}/ctl", f"cancel {name}\n")
    if state in ("parked", "done"):
        os.rename(f"{ROOT}/owned/{name}", f"{ROOT}/{state}/{name}")


def describe(name):
    for path in f"{ROOT}/keys/{name}", f"{ROOT}/done/{name}":
        if os.path.exists(path):
            facts = {fact: os.getxattr(path, f"user.ring.{fact}").decode()
                     for fact in ("id", "token", "state", "history")}
            with open(path) as file:
                return dict(facts, note=file.read())
    return None


def other_names(directory, name):
    return {*os.listdir(f"{ROOT}/keys"), *os.listdir(f"{ROOT}/{directory}")} - {name}


def try_tool(tool, directory, state):
    name = f"{directory}-{state}-{tool}"
    prepare(name, state)
    before, others = describe(name), other_names(directory, name)
    write("source", NEW)
    try:
        TOOLS[tool]("source", f"{ROOT}/{directory}/{name}")
        succeeded = True
    except (OSError, subprocess.CalledProcessError):
        succeeded = False
    after = describe(name)
    assert other_names(directory, name) == others, f"{name} left a file behind"
    if not succeeded:
        assert after == before and os.path.exists("source"), (name, before, after)
    elif before:
        assert after == dict(before, note=NEW), (name, before, after)
    else:
        created = "offered" if directory == "submit" else "held"
        assert after and (after["state"], after["note"]) == (created, NEW), (name, after)
    return succeeded


with open(os.path.join(os.path.dirname(__file__), "table.txt")) as table:
    header, *rows = (line.split() for line in table)
rows = [row for row in rows if row[0] in sys.argv[2:]]
assert rows, "no such directory in table.txt"
for directory, state, *cells in rows:
    for tool, cell in zip(header[2:], cells):
        succeeded = try_tool(tool, directory.rstrip("/"), state)
        assert succeeded == (cell in SUCCESSES), (directory, state, tool, succeeded)
