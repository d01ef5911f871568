/* SPDX-License-Identifier: MIT */
#include "fs/keys/queue_access.h"

#include <errno.h>
#include <stdlib.h>

#include "gossip/base/util.h"

enum {
	OWNER_READS = S_IRUSR | S_IXUSR,
	GROUP_READS = S_IRGRP | S_IXGRP,
	OTHERS_READ = S_IROTH | S_IXOTH,
	ALL_READ = OWNER_READS | GROUP_READS | OTHERS_READ,
};

/* The kernel has applied the umask to the mode. A umask of 027 or 007 is meant to share
 * files with a group, and must not lock out the mount's group. */
bool queue_access_is_private(const struct call *c)
{
	mode_t masked = fuse_req_ctx(c->req)->umask & OTHERS_READ;

	return ((c->mode | masked) & ALL_READ) != ALL_READ;
}

/* This node's copy of the queue may be out of date, so a change takes two requests: a
 * barrier, and then all operations in one commit. In separate commits, the mode would be
 * 0700 for a moment, which ends the workers of other users. */
struct access_change {
	struct call *call;
	uint32_t uid, gid, mode; /* RING_NONE: unchanged */
	struct ring_op ops[3];
	struct ring_request request;
};

static void abandon(void *change)
{
	struct access_change *a = change;

	ring_abandon(a->call->tree->ring, &a->request);
}

static void submit(struct access_change *a, size_t n_ops, ring_request_cb cb)
{
	a->request = (struct ring_request){
		.ops = a->ops, .n_ops = n_ops, .cb = cb, .data = a};
	ring_submit(a->call->tree->ring, boot_ms(), &a->request);
	call_wait(a->call, abandon, a);
}

static void finish(struct access_change *a, int rc)
{
	call_reply(a->call, rc);
	free(a);
}

static void on_changed(struct ring_request *request)
{
	struct access_change *a = request->data;
	int rc = request->rc;

	for (size_t i = 0; rc == 0 && i < request->n_ops; i++)
		rc = a->ops[i].rc;
	call_go_on(a->call);
	finish(a, rc);
}

static struct ring_op queue_op(struct call *c, enum ring_op_type type,
			       uint64_t id, uint64_t token)
{
	c->op = (struct ring_op){.name = c->name,
				 .id = id,
				 .token = token,
				 .args.queue = c->queue};
	call_set_op(c, type);
	return c->op;
}

/* `mkdir -m 750` is a mkdir(2) and a chmod(2) under some umasks, and only a mkdir(2) under
 * others. Both must give the same group. */
static bool is_from_creator(const struct call *c)
{
	const struct caller *caller = caller_find(c->tree, c->pid);

	return caller != NULL && caller->made_queue == c->queue;
}

/* Return whether a asks for something that q, which is not private, cannot enforce. If
 * so, complete a with what stat(2) has shown for q. Unless a gives the group some access
 * after the creation, the group becomes the creator's, as with the policy `private`. */
static bool needs_privacy(struct access_change *a, const struct ring_queue *q)
{
	const struct tree *t = a->call->tree;
	uint32_t mode = a->mode != RING_NONE ? a->mode : t->write_mode;

	if ((mode & ALL_READ) == ALL_READ &&
	    (a->uid == RING_NONE || a->uid == q->uid) &&
	    (a->gid == RING_NONE || a->gid == t->gid))
		return false;
	a->mode = mode;
	if (a->gid == RING_NONE && mode & S_IRWXG && !is_from_creator(a->call))
		a->gid = t->gid;
	return true;
}

static void on_caught_up(struct ring_request *request)
{
	struct access_change *a = request->data;
	struct call *c = a->call;
	const struct ring_queue *q = ring_queue_id(c->tree->ring, c->queue);
	size_t n = 0;

	call_go_on(c);
	if (request->rc != 0 || c->req == NULL || q == NULL) {
		finish(a, request->rc != 0 ? request->rc : -ENOENT);
		return;
	}
	if (!ring_queue_is_private(q)) {
		if (!needs_privacy(a, q)) {
			finish(a, 0);
			return;
		}
		a->ops[n++] =
			queue_op(c, RING_SET_POLICY, RING_POLICY_PRIVATE, 1);
	}
	if (a->mode != RING_NONE)
		a->ops[n++] =
			queue_op(c, RING_MARK_QUEUE, a->mode, RING_MARK_MODE);
	if (a->uid != RING_NONE || a->gid != RING_NONE)
		a->ops[n++] =
			queue_op(c, RING_MARK_QUEUE, ring_pair(a->uid, a->gid),
				 RING_MARK_OWNER);
	submit(a, n, on_changed);
}

void queue_access_change(struct call *c, const struct stat *st, int to_set)
{
	const struct access_change wish = {
		.call = c,
		.uid = to_set & FUSE_SET_ATTR_UID ? st->st_uid : RING_NONE,
		.gid = to_set & FUSE_SET_ATTR_GID ? st->st_gid : RING_NONE,
		.mode = to_set & FUSE_SET_ATTR_MODE ? st->st_mode & ACCESSPERMS
						    : RING_NONE,
		.ops = {call_barrier()},
	};

	if ((wish.uid & wish.gid & wish.mode) == RING_NONE) {
		call_reply(c, 0);
		return;
	}
	struct access_change *a = xmalloc(sizeof(*a));

	*a = wish;
	submit(a, 1, on_caught_up);
}
