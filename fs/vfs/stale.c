/* SPDX-License-Identifier: MIT */
#include "fs/vfs/stale.h"

#include <stdlib.h>

#include "gossip/base/util.h"

#define N_TIDS (1 << 22) /* the kernel's PID_MAX_LIMIT; each has one bit */

void stale_init(struct tree *t)
{
	t->stale_tids = xcalloc(N_TIDS / 8, 1);
}

void stale_finish(struct tree *t)
{
	free(t->stale_tids);
}

/* Threads outside our pid namespace all have the id 0. */
static bool is_tracked(const struct tree *t, pid_t tid)
{
	return t->stale_tids != NULL && tid > 0 && tid < N_TIDS;
}

void stale_reply_error(fuse_req_t req, int error)
{
	const struct tree *t = fuse_req_userdata(req);
	pid_t tid = fuse_req_ctx(req)->pid;

	if (error == ESTALE && is_tracked(t, tid))
		t->stale_tids[tid / 8] |= 1U << tid % 8;
	fuse_reply_err(req, error);
}

bool stale_renew(struct tree *t, pid_t tid)
{
	if (!is_tracked(t, tid))
		return false;
	bool is_spent = t->stale_tids[tid / 8] & 1U << tid % 8;

	t->stale_tids[tid / 8] &= ~(1U << tid % 8);
	return !is_spent;
}
