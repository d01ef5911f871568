/* SPDX-License-Identifier: MIT */
/* Decides what a signal does to a call that waits (fuse 2).
 *
 * Programs repeat a call after EINTR, so a call fails with EINTR only if that is
 * safe. Any other call keeps waiting for its result, and must have a time limit.
 *
 * A killed caller should not wait that long, but it cannot exit before it has a
 * reply. The kernel reports only the first signal of a request, and does not say
 * which one it is. So /proc is polled for a fatal signal until the call ends.
 *
 * Thread: the loop. */
#ifndef FS_VFS_INTERRUPT_H
#define FS_VFS_INTERRUPT_H

#include <stdint.h>

struct call;

typedef void (*interrupt_leave_cb)(struct call *c, int error);

/* Return the time from the first signal of c until interrupt_handle() is due. */
uint32_t interrupt_grace_ms(const struct call *c);

/* Call this when held.h has cancelled the wait of c with HELD_SIGNAL. Either leave() is
 * called, which may free c, or c waits again. In that case, leave() is called later if
 * the caller turns out to be killed. */
void interrupt_handle(struct call *c, interrupt_leave_cb leave);

/* Call this before c is freed. */
void interrupt_finish(struct call *c);

#endif
