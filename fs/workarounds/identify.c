/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/identify.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/vfs/inspector.h"
#include "fs/vfs/pending.h"
#include "fs/workarounds/last_file.h"
#include "fs/workarounds/probes.h"
#include "fs/workarounds/program.h"
#include "fs/workarounds/replace.h"

struct deferred {
	fuse_req_t req;
	const struct fuse_lowlevel_ops *ops;
	struct request is;
	bool is_optional; /* it can be handled without a result */
	struct fuse_file_info fi;
	char name[RING_NAME_MAX + 1];
};

static void handle(struct deferred *d)
{
	const struct request *r = &d->is;

	switch (r->type) {
	case REQUEST_LOOKUP:
		d->ops->lookup(d->req, r->ino, d->name);
		break;
	case REQUEST_GETATTR:
		d->ops->getattr(d->req, r->ino, NULL);
		break;
	case REQUEST_ACCESS:
		d->ops->access(d->req, r->ino, (int)r->mode);
		break;
	case REQUEST_OPEN:
		d->ops->open(d->req, r->ino, &d->fi);
		break;
	case REQUEST_CREATE:
		d->ops->create(d->req, r->ino, d->name, r->mode, &d->fi);
		break;
	case REQUEST_MKNOD:
		d->ops->mknod(d->req, r->ino, d->name, r->mode, 0);
		break;
	case REQUEST_UNLINK:
		d->ops->unlink(d->req, r->ino, d->name);
		break;
	}
}

static void inspect(void *facts, size_t size)
{
	(void)size;
	program_inspect(facts);
}

/* Without a result the request fails: as that of an unknown program, the unlink of
 * install(1) would end a job. */
static void on_inspected(void *data, const void *facts)
{
	struct deferred *d = data;
	const struct tree *t = fuse_req_userdata(d->req);
	const struct identity hidden = {.tid = fuse_req_ctx(d->req)->pid,
					.system_call = -EACCES};

	if (facts == NULL && d->is_optional)
		facts = &hidden;
	program_set_current(facts);
	if (facts != NULL)
		handle(d);
	else
		fuse_reply_err(d->req, t->draining ? EROFS : EAGAIN);
	program_set_current(NULL);
	pending_release(d->req);
	free(d);
}

static bool is_needed(struct tree *t, const struct request *r, pid_t tid)
{
	return replace_needs_program(t, r, tid) ||
	       last_file_needs_program(t, r, tid);
}

/* Only what submit/ shows depends on the system call, which takes long to see. */
static bool depends_on_system_call(const struct tree *t,
				   const struct request *r)
{
	const struct node n = tree_node(t, r->ino);

	if (r->type == REQUEST_LOOKUP)
		return n.dir == t->dirs[TREE_SUBMIT];
	return r->type == REQUEST_GETATTR && n.in == t->dirs[TREE_SUBMIT];
}

static bool is_probe(const struct tree *t, const struct request *r)
{
	return r->type == REQUEST_LOOKUP && r->name[0] != '.' &&
	       depends_on_system_call(t, r);
}

bool identify_defers(fuse_req_t req, const struct request *r,
		     const struct fuse_lowlevel_ops *ops)
{
	struct tree *t = fuse_req_userdata(req);
	const struct fuse_ctx *caller = fuse_req_ctx(req);
	const char *name = r->name != NULL ? r->name : "";
	size_t len = strlen(name);

	if (caller->pid == 0 || program_is_current(caller->pid) ||
	    len > RING_NAME_MAX)
		return false;
	bool is_optional = !is_needed(t, r, caller->pid);

	if (is_optional &&
	    !(is_probe(t, r) && probes_take_inspection(caller->pid)))
		return false;
	const struct identity who = {
		.tid = caller->pid,
		.wants_program = !is_optional,
		.wants_system_call = depends_on_system_call(t, r),
	};
	struct deferred *d = xcalloc(1, sizeof(*d));

	d->req = req;
	d->ops = ops;
	d->is_optional = is_optional;
	pending_hold(req);
	d->is = (struct request){
		.type = r->type, .ino = r->ino, .mode = r->mode};
	if (r->fi != NULL)
		d->fi = *r->fi;
	memcpy(d->name, name, len + 1);
	inspector_start(t->inspector, &(struct inspection){.uid = caller->uid,
							   .facts = &who,
							   .size = sizeof(who),
							   .run = inspect,
							   .done = on_inspected,
							   .data = d});
	return true;
}
