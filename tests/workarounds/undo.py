# SPDX-License-Identifier: MIT
"""Overwrite jobs with programs that the daemon does not recognize.

Usage: undo.py RINGFS QUEUE GROUP [outside], the last if the daemon cannot see our pid.
"""
import os
import shutil
import subprocess
import sys
from pathlib import Path

RINGFS, QUEUE, GROUP = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
IS_OUTSIDE = len(sys.argv) > 4
KEY, PARKED = QUEUE / "keys/k", QUEUE / "parked/k"
TAR = 'tar -xf k.tar -C "${0%/*}"'
VIM = "vim -N -u NONE -i NONE -es -c s/wrong/right/ -c w! -c q! $0 </dev/null"
SCRIPT = """perl -e 'unlink $ARGV[0]; open F, ">", $ARGV[0] or die; print F "right\n"' $0"""


def succeeds(script, path, uid=0):
    return subprocess.call(["setpriv", f"--reuid={uid}", f"--regid={GROUP}",
                            "--clear-groups", "sh", "-c", script, path]) == 0


def get(name):
    return os.getxattr(KEY, f"user.ring.{name}").decode()


def submit(state):
    KEY.unlink(missing_ok=True)
    after = "--after first" if state == "blocked" else ""
    options = f"-Q {QUEUE.name} --note wrong --priority 7 --group g {after}"
    assert succeeds(f"$0 submit {options} k", "./ringfs", 12346)
    if state == "parked":
        subprocess.check_call([RINGFS, "cancel", "-Q", QUEUE.name, "k"])


def expect(state, note):
    found = [*map(get, ("state", "submitter", "priority", "group")), KEY.read_text()]
    assert found == [state, "12346", "7", "g", note], found


shutil.copy(RINGFS, "ringfs")  # where other users can run it
Path("k").write_text("right\n")
subprocess.check_call(["tar", "-cf", "k.tar", "k"])
shutil.copy2("k", QUEUE / "submit/first")
assert not succeeds("touch -d yesterday $0", QUEUE / "submit/first")

for tool in TAR, SCRIPT, VIM, "cp k copy && mv copy $0":
    submit("parked")
    assert succeeds(tool, PARKED), tool
    expect("parked", "right\n")

for tool in TAR, SCRIPT, VIM:
    submit("offered")
    assert not succeeds(tool, QUEUE / "recover/k")
    expect("offered", "wrong")

# vim's save may be refused in keys/, but never becomes a claim.
for save in "w", "w!":
    submit("offered")
    is_saved = succeeds(VIM.replace("-c w!", f"-c 'set backupskip=' -c {save}"), KEY)
    expect("offered", "right\n" if is_saved else "wrong")
    assert sorted(os.listdir(KEY.parent)) == ["first", "k"]
    subprocess.check_call([RINGFS, "finish", "-Q", QUEUE.name, "k"])

# Only the user who removed the job gets it back, also after an upgrade.
submit("parked")
PARKED.unlink()
assert not succeeds("echo other >$0", PARKED, 12347)
if not IS_OUTSIDE:
    subprocess.check_call([RINGFS, "upgrade"])
PARKED.write_text("right")
PARKED.rename(QUEUE / "recover/k")
expect("offered", "right")

# A newer job is left alone.
submit("parked")
PARKED.unlink()
submit("offered")
try:
    PARKED.write_text("right")
    sys.exit("a newer job was overwritten")
except PermissionError:
    expect("offered", "wrong")

# In keys/, the create is a claim, and its caller keeps it.
for mode in "awx":
    submit("offered")
    KEY.unlink()
    with KEY.open(mode) as file:
        file.write("claimed")
    (QUEUE / "owned/k").write_text("mine")
    assert get("state") == "held"

# The job also comes back if the claim is refused.
os.setxattr(QUEUE, "user.ring.paused", b"1")
for state in "offered", "blocked", "parked":
    submit(state)
    assert not succeeds(TAR if IS_OUTSIDE else SCRIPT, KEY)
    expect(state, "wrong")
