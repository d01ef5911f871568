/* SPDX-License-Identifier: MIT */
#include "fs/vfs/interrupt.h"

#include <stdlib.h>

#include "fs/callers/inspector.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

/* The time for a commit on a slow disk. Two kinds of calls wait this long after a signal:
 *
 * - A revocable call. Each repetition may need a new commit, so with less time it would
 *   never finish under frequent signals.
 * - That of a caller that /proc does not show, and that may have been killed. */
#define SLOW_COMMIT_MS 1000

/* An inspection in progress, which can outlive its call. */
struct kill_check {
	struct call *call; /* NULL once the call is freed */
	interrupt_leave_cb leave;
};

struct query {
	int (*has_fatal_signal)(pid_t tid);
	pid_t tid;
	int rc;
};

static void inspect(void *payload, size_t size)
{
	struct query *q = payload;

	(void)size;
	q->rc = q->has_fatal_signal != NULL ? q->has_fatal_signal(q->tid) : 1;
}

/* The error matters, because the caller may survive, for example in a debugger. */
static void on_inspected(void *kill_check, const void *payload)
{
	const struct query *q = payload;
	const struct kill_check check = *(struct kill_check *)kill_check;
	struct call *c = check.call;
	int rc = q != NULL ? q->rc : -ETIMEDOUT;

	free(kill_check);
	if (c == NULL)
		return;
	c->kill_check = NULL;
	if (!c->waits || c->req == NULL)
		return;
	if (rc == 2 && c->on_killed != NULL)
		c->on_killed(c);
	if (rc > 0 || (rc < 0 && c->interrupted_ms >= SLOW_COMMIT_MS))
		check.leave(c, c->is_revocable ? EINTR : ETIMEDOUT);
}

static void leave_if_killed(struct call *c, interrupt_leave_cb leave)
{
	const struct query q = {c->tree->has_fatal_signal, c->pid, 0};

	c->kill_check = xmalloc(sizeof(*c->kill_check));
	*c->kill_check = (struct kill_check){c, leave};
	inspector_start(c->tree->inspector,
			&(struct inspection){c->uid, &q, sizeof(q), inspect,
					     on_inspected, c->kill_check});
}

uint32_t interrupt_grace_ms(const struct call *c)
{
	if (c->is_close)
		return UINT32_MAX;
	return c->is_long ? 0 : c->interrupted_ms + HELD_GRACE_MS;
}

void interrupt_handle(struct call *c, interrupt_leave_cb leave)
{
	c->interrupted_ms = held_interrupted_ms(c->held);
	if ((c->may_repeat && !c->outlasts_signals) || c->is_interruptible ||
	    (c->is_revocable && c->interrupted_ms >= SLOW_COMMIT_MS)) {
		leave(c, EINTR);
		return;
	}
	struct held_wait wait = c->held->wait;

	wait.grace_ms = interrupt_grace_ms(c);
	held_wait(c->held, &wait);
	if (c->kill_check == NULL)
		leave_if_killed(c, leave);
}

void interrupt_finish(struct call *c)
{
	if (c->kill_check != NULL)
		c->kill_check->call = NULL;
}
