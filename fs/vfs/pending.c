/* SPDX-License-Identifier: MIT */
#include "fs/vfs/pending.h"

#include <stdlib.h>
#include <string.h>

#include "gossip/base/buf.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

struct pending {
	void *req;
	unsigned n_holds;
	UT_hash_handle hh;
	size_t len;
	char message[];
};

static struct pending *all; /* by req, oldest first */

/* The request that is being dispatched. Most are answered at once, and need no
 * copy. */
static struct {
	fuse_req_t req;
	unsigned n_holds;
} current;

static struct pending *find(void *req)
{
	struct pending *p = NULL;

	HASH_FIND_PTR(all, &req, p);
	return p;
}

void pending_dispatch(struct fuse_session *session,
		      const struct fuse_buf *message)
{
	current.n_holds = 0;
	fuse_session_process_buf(session, message);
	if (current.n_holds == 0)
		return;
	struct pending *p = xmalloc(sizeof(*p) + message->size);

	p->req = current.req;
	p->n_holds = current.n_holds;
	p->len = message->size;
	memcpy(p->message, message->mem, message->size);
	HASH_ADD_PTR(all, req, p);
}

void pending_hold(fuse_req_t req)
{
	struct pending *p = find(req);

	if (p != NULL) {
		p->n_holds++;
	} else {
		current.req = req;
		current.n_holds++;
	}
}

void pending_release(fuse_req_t req)
{
	struct pending *p = find(req);

	if (p == NULL) {
		current.n_holds--;
	} else if (--p->n_holds == 0) {
		HASH_DEL(all, p);
		free(p);
	}
}

bool pending_is_empty(void)
{
	return all == NULL;
}

void pending_save(struct buf *out)
{
	buf_u32(out, HASH_COUNT(all));
	for (const struct pending *p = all; p != NULL; p = p->hh.next)
		buf_chunk(out, p->message, p->len);
}
