/* SPDX-License-Identifier: MIT */
/* Requests of the kernel that outlive their handler.
 *
 * Code that replies later stores a struct held instead of a fuse_req_t. This module then
 * ends its wait after a signal, at its deadline and at shutdown (fuse 2). It also keeps
 * the kernel's message, so that the request can be handled again from the start, by this
 * program or by the next one after an upgrade.
 *
 *   held_create() -> ACTIVE -- held_wait() --> WAITING -- signal, deadline, --> ENDING
 *                           <- held_resume() -            or shutdown
 *
 * If the kernel has a request timeout, every wait also has a deadline before that
 * (fuse 9). It counts from the arrival of the request, however many waits follow.
 *
 * Every request ends with one call of held_release(), held_fail() or held_redispatch().
 *
 * A process has one FUSE session, and so one set of requests. Thread: the loop. */
#ifndef FS_VFS_HELD_H
#define FS_VFS_HELD_H

#include <fuse_lowlevel.h>

/* How long a request keeps waiting after its caller gets a signal, even if it could
 * fail with EINTR. Most requests complete sooner, and return their result. */
#define HELD_GRACE_MS 45

struct buf;
struct held;

enum held_cause {
	HELD_SIGNAL,
	HELD_DEADLINE,
	HELD_SHUTDOWN,
};

struct held_wait {
	/* Called if a signal, the deadline or a shutdown cancels the wait. It must
	 * release, fail or redispatch h, or call held_wait() again. */
	void (*on_end)(struct held *h, enum held_cause cause);
	void *data;
	uint64_t until_ms; /* the deadline; 0: none */
	uint32_t grace_ms; /* the wait goes on for this long after a signal */
	bool may_repeat;   /* an upgrade need not wait for it */
	/* If set, h is in this list while it waits, oldest first. */
	struct held **queue;
};

struct held {
	fuse_req_t req;
	struct held_wait wait; /* the current or most recent wait */
	uint64_t limit_ms;     /* no wait goes beyond this; UINT64_MAX: none */

	/* Private. */
	enum held_state {
		HELD_ACTIVE,
		HELD_WAITING,
		HELD_ENDING,
		HELD_RELEASED,
	} state;
	struct fuse_buf message; /* borrowed until its handler returns */
	uint64_t signal_ms;	 /* when the first signal arrived, or 0 */
	uint64_t due_ms;	 /* when the wait ends */
	uint32_t heap_index;
	struct held *prev, *next;   /* in wait.queue */
	struct held *older, *newer; /* all requests */
};

/* ---- One request ---- */

/* Keep req, the request being dispatched, for a later reply. Call this at most once
 * per dispatch. */
struct held *held_create(fuse_req_t req);

/* Make h wait. *wait is copied. During a shutdown, on_end() is called before this
 * function returns. */
void held_wait(struct held *h, const struct held_wait *wait);
/* End the wait of h, if it has one. */
void held_resume(struct held *h);

/* Free h, after the reply to h->req. */
void held_release(struct held *h);
/* Reply with an errno, or with 0 for success, and free h. */
void held_fail(struct held *h, int error);
/* Free h, and pass its request to its handler again. The handler must not have
 * changed any state for it yet. */
void held_redispatch(struct held *h);

/* Return whether the caller has got a signal during a wait. */
static inline bool held_is_interrupted(const struct held *h)
{
	return h->signal_ms != 0;
}

/* Return the time since the first signal of h, which must be interrupted. */
uint32_t held_interrupted_ms(const struct held *h);

/* Return whether the request being dispatched was interrupted at least
 * HELD_GRACE_MS ago, or is close to the kernel's timeout, and so must not wait again. */
bool held_is_overdue(void);

/* ---- All requests ---- */

/* Read the kernel's request timeout. Call this before the first request. */
void held_read_timeout(void);
/* Return for how long a request may wait, in milliseconds; 0: there is no limit. */
uint64_t held_longest_ms(void);

/* Pass a message from /dev/fuse to libfuse, which calls its handler. One that comes from
 * held_save() or has waited in ringfs-holder is_old, and gets only a small part of the kernel's
 * timeout. */
void held_dispatch(struct fuse_session *session, const struct fuse_buf *message,
		   bool is_old);

/* Cancel the waits whose deadline or grace period has expired. Call this in each
 * loop iteration, and at held_due_ms(). */
void held_tick(uint64_t now_ms);
uint64_t held_due_ms(void);

/* End all waits. tree->draining must be set. */
void held_drain(void);

bool held_is_empty(void);

/* Return whether any waiting request blocks an upgrade, because it cannot be
 * repeated or was interrupted. */
bool held_is_busy(void);

/* Serialize the kernel's messages of all held requests for an upgrade: a u32 count,
 * then each message with its length, oldest first. */
void held_save(struct buf *out);

#endif
