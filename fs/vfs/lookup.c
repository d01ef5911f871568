/* SPDX-License-Identifier: MIT */
/* Lookups: names to node ids, and the kernel's references to these. */
#include "fs/vfs/ops.h"

#include <errno.h>
#include <string.h>

#include "fs/posix/scratch.h"
#include "fs/rpc/turns.h"
#include "fs/keys/worker.h"

static void lookup_in_root(fuse_req_t req, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct fuse_entry_param e = {0};
	unsigned i = 0;

	while (i < TREE_N_DIRS && strcmp(t->dirs[i]->name, name) != 0)
		i++;
	if (i == TREE_N_DIRS || !tree_is_shown(t->dirs[i])) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	const struct dir *d = t->dirs[i];

	if (d->flags & DIR_IS_FILE) {
		tree_entry(t, d, ++t->last_serial, &e);
	} else {
		tree_attr_dir(t, d, &e.attr);
		e.ino = e.attr.st_ino;
		e.attr_timeout = e.entry_timeout = CACHED_S;
	}
	fuse_reply_entry(req, &e);
}

static int find_name(struct tree *t, const struct node *n, const char *name,
		     struct fuse_entry_param *e)
{
	const struct dir *d = n->dir;
	uint64_t id;

	if (scratch_is_name(d, name))
		return scratch_lookup(t, d, name, &id) != 0
			       ? -ENOENT
			       : tree_entry(t, &dir_scratch, id, e);
	return tree_find(t, d, name, e);
}

/* Reply with ENOENT, which the kernel must not cache, because the name may
 * appear at any moment. Exception: see worker_is_late(). */
static void refuse_lookup(fuse_req_t req, const struct node *n,
			  const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct fuse_entry_param e;

	if (n->dir != &dir_recover ||
	    !worker_is_late(t, name, fuse_req_ctx(req)->pid)) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	tree_entry(t, &dir_recover, WORKER_LATE_ID, &e);
	fuse_reply_entry(req, &e);
}

/* The kernel sends a FORGET only for a reply that it has accepted. It accepts
 * none for a request that was interrupted: then libfuse returns ENOENT. */
static void refer_to(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, parent);
	struct fuse_entry_param e;
	uint64_t id;
	int rc = n.dir->refer(t, n.id, name, fuse_req_ctx(req)->uid, &id);

	if (rc != 0) {
		fuse_reply_err(req, -rc);
		return;
	}
	tree_entry(t, n.dir, id, &e);
	if (fuse_reply_entry(req, &e) == -ENOENT)
		n.dir->forget(t, id, 1);
}

void tree_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, parent);
	struct fuse_entry_param e;

	if (strlen(name) > RING_NAME_MAX) {
		fuse_reply_err(req, ENAMETOOLONG);
	} else if (n.root) {
		lookup_in_root(req, name);
	} else if (n.dir == NULL) {
		fuse_reply_err(req, ENOTDIR);
	} else if (announce_asks(t, req)) {
		announce_lookup(req, n.dir, name);
	} else if (n.dir->refer != NULL) {
		if (n.dir->below != NULL ||
		    turns_begin(req, parent, name, refer_to))
			refer_to(req, parent, name);
	} else if (find_name(t, &n, name, &e) != 0) {
		refuse_lookup(req, &n, name);
	} else {
		fuse_reply_entry(req, &e);
	}
}

static void forget(struct tree *t, fuse_ino_t ino, uint64_t nlookup)
{
	const struct dir *d = tree_dir_of(t, ino);

	if (d != NULL && d->forget != NULL)
		d->forget(t, tree_node(t, ino).id, nlookup);
}

void tree_forget_refs(fuse_req_t req, fuse_ino_t ino, uint64_t nlookup)
{
	forget(fuse_req_userdata(req), ino, nlookup);
	fuse_reply_none(req);
}

void tree_forget_batch(fuse_req_t req, size_t n,
		       struct fuse_forget_data *forgets)
{
	for (size_t i = 0; i < n; i++)
		forget(fuse_req_userdata(req), forgets[i].ino,
		       forgets[i].nlookup);
	fuse_reply_none(req);
}
