/* SPDX-License-Identifier: MIT */
#include "fs/fuse/quiet.h"

#include <linux/fuse.h>

#include "fs/fuse/ops.h"
#include "fs/vfs/sharing.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

enum {
	/* For the request that follows a lookup, such as that of getxattr(2). */
	QUIET_MS = 50,
	/* A file that has been open for longer, such as a log, may never be closed. */
	RECENT_MS = 1000,
};

static bool has_recent_file(const struct quiet *q, const struct tree *t)
{
	for (const struct handle *h = t->handles; h != NULL; h = h->hh.next)
		if (h->worker == NULL && h->opened_ms >= q->opened_ms)
			return true;
	return false;
}

/* A retry needs its lookups, so those are answered until the last one has ended. */
bool quiet_run(struct quiet *q, struct tree *t, bool awaits_files)
{
	uint64_t now_ms = boot_ms();

	sharing_pause(t);
	if (q->request_ms == 0 && !sharing_is_busy(t))
		*q = (struct quiet){now_ms, now_ms - least(now_ms, RECENT_MS)};
	return q->request_ms != 0 && now_ms >= q->request_ms + QUIET_MS &&
	       !tree_is_busy(t) && !(awaits_files && has_recent_file(q, t));
}

static bool tells_liveness(const struct dir *d)
{
	return d != NULL &&
	       (d->which == TREE_STATUS || d->which == TREE_LEADING);
}

bool quiet_defers(struct quiet *q, const struct tree *t,
		  const struct fuse_in_header *in)
{
	if (q->request_ms == 0 ||
	    (t->herald != NULL && herald_is(t->herald, (pid_t)in->pid)))
		return false;
	const struct node n = tree_node(t, in->nodeid);

	if (tells_liveness(n.dir) || tells_liveness(n.in))
		return false;
	/* In a subdirectory, such as that of an attempt, a call has begun already. */
	if (in->opcode == FUSE_LOOKUP && (n.root || n.in == NULL))
		return true;
	q->request_ms = boot_ms();
	return false;
}
