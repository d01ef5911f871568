# SPDX-License-Identifier: MIT
# The job that recipes.bats puts into worker.py. Like the main function of a command, it
# reports errors with sys.exit(), and cleans up when it is interrupted.
import os, signal, sys

def ship(job):
    # Block signals until the child is known, so that it is always stopped.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    child = os.posix_spawnp("ship", ["ship", job], os.environ, setsid=True, setsigmask=mask)
    try:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        _, status = os.waitpid(child, 0)
    except BaseException:
        os.killpg(child, signal.SIGTERM)
        raise
    if status != 0:
        sys.exit(2)
