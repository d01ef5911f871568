/* SPDX-License-Identifier: MIT */
/* Notices that a verb's daemon hangs, and decides when the verb gives up.
 *
 * A thread of the user's process asks the daemon now and then. A silence of some
 * seconds is reported on stderr, once. The verb waits on, since the daemon may
 * continue; it gives up only if it is also meant to end, because its time is over
 * or a signal says so. The process that waits for it (front.h, or the supervisor)
 * then gets SIGCHLD, and finds the verdict here.
 *
 * Thread: any, also of a child of the user's process. */
#ifndef FS_FRONT_SILENCE_H
#define FS_FRONT_SILENCE_H

#include <stdbool.h>
#include <stdint.h>

/* Begin to watch the daemon of the mount at dir, unless this process does so
 * already. name is for messages, and must be printable; NULL: print none. Both
 * are copied. */
void silence_watch(const char *name, const char *dir);

/* No front waits for this process, so a signal may not end it while the daemon
 * hangs. The report of a silence says so. */
void silence_lacks_front(void);

/* From end_ms on, as boot_ms() counts, a silent daemon ends the verb: for the
 * signal signo, or with 0 because its time is over. This replaces the former
 * order. UINT64_MAX: never. */
void silence_ends_at(uint64_t end_ms, int signo);

/* Return whether the verb has given up. If so, *signo is that of the order, and
 * the user has been told. */
bool silence_has_ended(int *signo);

/* A process that hangs with the daemon keeps its files open even after SIGKILL,
 * and whoever reads a pipe among them waits. So a child that needs the caller's
 * own streams calls this: a thread closes them if the verb gives up. */
void silence_guard_streams(void);

/* Close the caller's streams in this process now. */
void silence_drop_streams(void);

#endif
