/* SPDX-License-Identifier: MIT */
/* Standard error and output for a process that must not wait for their readers:
 * one queue, and a thread that writes it. Whoever adds much must look at relay_backlog(), and
 * hold back.
 *
 * Thread: the main one. */
#ifndef FS_CLI_RUN_RELAY_H
#define FS_CLI_RUN_RELAY_H

#include <stdbool.h>
#include <stddef.h>

/* From now on, what is printed to the stream stderr is queued. Descriptor 2
 * stays as it is. A child that was forked must call this again. */
void relay_start(void);

/* Queue bytes for fd, which is 1 or 2; or for stderr. */
void relay_put_to(int fd, const char *bytes, size_t n);
void relay_put(const char *bytes, size_t n);

/* Return the number of bytes that are not written yet. */
size_t relay_backlog(void);

/* Return a descriptor that becomes readable when more of them are written.
 * Call this before relay_backlog(), so that no progress is missed. */
int relay_listen(void);

/* Wait until all is written. If the reader takes nothing for a second, the rest
 * is dropped; but not before the descriptor hurry is readable, unless it is
 * -1. */
void relay_flush(int hurry);

#endif
