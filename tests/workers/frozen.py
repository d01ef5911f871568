# SPDX-License-Identifier: MIT
# Usage: frozen.py read|select|epoll|inotify DIR
# Submits a job, and waits for it behind 64 requests that are never read. They would
# reserve it for over five minutes in turn. The exit status is the job's failure count.
import atexit, os, select, subprocess, sys

how, queue = sys.argv[1:]

def ask(take):
    try:
        return os.read(take, 4096)
    except BlockingIOError:
        return None

for _ in range(64 + 1):  # The last one is the live worker's.
    take = os.open(f"{queue}/take", os.O_RDWR | os.O_NONBLOCK)
    ask(take)

if how == "read":
    os.set_blocking(take, True)
elif how == "select":
    wait = lambda: select.select([take], [], [])
elif how == "epoll":
    poller = select.epoll()
    poller.register(take, select.EPOLLIN | select.EPOLLET)
    wait = poller.poll
else:
    watcher = subprocess.Popen(["inotifywait", "-m", "-e", "modify", f"{queue}/status"],
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    atexit.register(watcher.kill)
    wait = watcher.stdout.readline

open(f"{queue}/submit/job", "w").close()
while not (path := ask(take)):
    wait()
sys.exit(int(os.getxattr(f"{queue}/{path.decode()[:-1]}", "user.ring.attempts")))
