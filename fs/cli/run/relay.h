/* SPDX-License-Identifier: MIT */
/* Non-blocking stdout and stderr: output is queued, and a thread writes it.
 * Callers with a lot of output must throttle themselves with relay_backlog().
 *
 * Thread: the main one. */
#ifndef FS_CLI_RUN_RELAY_H
#define FS_CLI_RUN_RELAY_H

#include <stddef.h>

/* Redirect the stdio stream stderr to the queue. Descriptor 2 is not changed. A
 * forked child must call this again. */
void relay_start(void);

/* Queue bytes for fd, which is 1 or 2. relay_put() uses stderr. */
void relay_put_to(int fd, const char *bytes, size_t n);
void relay_put(const char *bytes, size_t n);

/* Return the number of bytes that are not written yet. */
size_t relay_backlog(void);

/* Reset and return a descriptor that becomes readable when the backlog shrinks.
 * Call this before relay_backlog(), so that no progress is missed. */
int relay_progress_fd(void);

/* Wait until the queue is written. If the reader stalls for a second, drop the
 * rest. Unless hurry is -1, nothing is dropped before that descriptor is
 * readable. */
void relay_flush(int hurry);

#endif
