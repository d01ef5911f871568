/* SPDX-License-Identifier: MIT */
/* Tells whether a signal has killed a process, through a pidfd.
 *
 * A dying process loses its memory, then closes its files, and is later reaped by its
 * parent. Until then, /proc has its wait status, for those who may trace it. Afterwards the
 * pidfd has it, but only since Linux 6.15. A status that is not known counts as an exit.
 *
 * Thread: the loop, unless stated otherwise. */
#ifndef FS_CALLERS_FATE_H
#define FS_CALLERS_FATE_H

#include <stdint.h>
#include <sys/types.h>

struct fate_watch {
	pid_t pid; /* 0: no process is watched */
	int pidfd;
};

enum fate {
	FATE_ALIVE, /* it has not begun to close its files */
	FATE_DYING, /* it is not reaped yet; ask fate_read_status() */
	FATE_EXITED,
	FATE_KILLED,
};

/* Watch the process pid. Returns false if that is not possible. */
bool fate_watch_init(struct fate_watch *w, pid_t pid);
/* Does nothing if no process is watched. */
void fate_watch_finish(struct fate_watch *w);

/* Return a number that tells the process from a later one with the same pid. Before
 * Linux 6.9, all processes have the same. */
uint64_t fate_serial(const struct fate_watch *w);

enum fate fate_of(const struct fate_watch *w);

/* Return the wait status of the dying process pid, or 0 if that is not known.
 * Thread: an inspection (inspector.h). */
int fate_read_status(pid_t pid);
/* Return whether the process was killed, given what fate_read_status() has returned. */
bool fate_is_killed(const struct fate_watch *w, int status);

#endif
