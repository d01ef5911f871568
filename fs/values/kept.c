/* SPDX-License-Identifier: MIT */
#include "fs/values/kept.h"

#include <errno.h>
#include <stdlib.h>

#include "gossip/base/util.h"

#include <utlist.h>

#define WAIT_MS 10000 /* a disk can be busy */

struct kept_waiter {
	struct call *c;
	uint64_t ticket; /* 0: already on disk */
	uint64_t not_before_ms, until_ms;
	void (*done)(struct call *c, int rc);
	struct kept_waiter *prev, *next; /* oldest first */
};

static struct call *free_waiter(struct kept_waiter *w)
{
	struct call *c = w->c;

	DL_DELETE(c->tree->kept_waiters, w);
	free(w);
	call_go_on(c);
	return c;
}

static void end_wait(struct kept_waiter *w, int rc)
{
	void (*done)(struct call * c, int rc) = w->done;

	done(free_waiter(w), rc);
}

/* The caller was interrupted, or the mount ends. There is nothing to undo. */
static void on_left(void *data)
{
	call_reply(free_waiter(data), 0);
}

void kept_wait(struct call *c, uint64_t ticket, uint64_t not_before_ms,
	       void (*done)(struct call *c, int rc))
{
	uint64_t now_ms = boot_ms();

	if (ticket == 0 && not_before_ms <= now_ms) {
		done(c, 0);
		return;
	}
	struct kept_waiter *w = xcalloc(1, sizeof(*w));

	w->c = c;
	w->ticket = ticket;
	w->not_before_ms = not_before_ms;
	w->until_ms =
		(not_before_ms > now_ms ? not_before_ms : now_ms) + WAIT_MS;
	w->done = done;
	DL_APPEND(c->tree->kept_waiters, w);
	call_wait(c, on_left, w);
}

/* A caller that need not pause is answered at once. By the next turn of the
 * loop, the herald would have been sent to announce the caller's own change. */
void tree_on_kept(struct tree *t, uint64_t ticket, int rc)
{
	struct kept_waiter *w = t->kept_waiters, *next;

	for (; w != NULL && w->ticket <= ticket; w = next) {
		next = w->next;
		w->ticket = 0;
		if (rc != 0 || w->not_before_ms == 0)
			end_wait(w, rc);
	}
}

/* Return when the waiting of w ends. A signal ends a pause at once, with
 * success: if the caller got EINTR instead, it would repeat what counts
 * already. */
static uint64_t due_of(const struct kept_waiter *w)
{
	if (w->ticket != 0)
		return w->until_ms;
	return call_is_interrupted(w->c) ? 0 : w->not_before_ms;
}

uint64_t kept_tick(struct tree *t, uint64_t now_ms)
{
	uint64_t due_ms = UINT64_MAX;
	struct kept_waiter *w = t->kept_waiters, *next;

	for (; w != NULL; w = next) {
		uint64_t at_ms = due_of(w);

		next = w->next;
		if (at_ms <= now_ms)
			end_wait(w, w->ticket == 0 ? 0 : -ETIMEDOUT);
		else if (at_ms < due_ms)
			due_ms = at_ms;
	}
	return due_ms;
}
