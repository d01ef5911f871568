/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/identify.h"

#include <errno.h>
#include <string.h>

#include "fs/callers/inspector.h"
#include "fs/workarounds/program.h"
#include "fs/workarounds/replace.h"

struct query {
	struct identity who; /* an unknown caller until is_complete is set */
	/* The request modifies a file, so a signal may fail it with EINTR. */
	bool is_change;
	bool is_complete;
};

static void inspect(void *facts, size_t size)
{
	struct query *q = facts;

	(void)size;
	program_inspect(&q->who);
	q->is_complete = true;
}

/* Return the errno with which h must fail, or 0 to dispatch it again.
 *
 * A request fails if it depends on the calling program and the inspection did not
 * complete. Otherwise install(1) could be mistaken for rm(1), and its unlink would end
 * a job. The exception is a read-only request, which must not fail because of a signal. */
static int error_after_inspection(const struct held *h, const struct query *q)
{
	const struct tree *t = fuse_req_userdata(h->req);

	if (q->is_complete)
		return 0;
	if (t->draining)
		return EROFS;
	if (held_is_interrupted(h))
		return q->is_change ? EINTR : 0;
	return EAGAIN;
}

static void on_inspected(struct held *h, const void *facts)
{
	const struct query *q = facts;
	int error = error_after_inspection(h, q);

	program_set_current(&q->who);
	if (error == 0)
		held_redispatch(h);
	else
		held_fail(h, error);
	program_set_current(NULL);
}

static bool is_change(const struct request *r)
{
	if (r->type == REQUEST_OPEN)
		return (r->flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY;
	return r->type == REQUEST_CREATE || r->type == REQUEST_MKNOD ||
	       r->type == REQUEST_UNLINK;
}

/* Return whether the reply to r depends on which program the thread tid runs. */
static bool needs_program(struct tree *t, const struct request *r, pid_t tid)
{
	if (r->type == REQUEST_SETATTR || r->type == REQUEST_RENAME ||
	    r->type == REQUEST_MKDIR || r->type == REQUEST_RMDIR)
		return false;
	return replace_needs_program(t, r, tid);
}

bool identify_defers(fuse_req_t req, const struct request *r)
{
	struct tree *t = fuse_req_userdata(req);
	const struct fuse_ctx *caller = fuse_req_ctx(req);

	if (caller->pid == 0 || program_is_current(caller->pid) ||
	    (r->name != NULL && strlen(r->name) > RING_NAME_MAX) ||
	    !needs_program(t, r, caller->pid))
		return false;
	const struct query q = {.who.tid = caller->pid,
				.is_change = is_change(r)};

	inspector_ask(held_create(req), &q, sizeof(q), inspect, on_inspected);
	return true;
}
