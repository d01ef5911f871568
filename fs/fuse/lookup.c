/* SPDX-License-Identifier: MIT */
/* Lookups: names to node ids, and the kernel's references to these. */
#include "fs/fuse/requests.h"

#include <errno.h>
#include <string.h>

#include "fs/posix/scratch.h"
#include "fs/vfs/turns.h"

static void lookup_in_root(fuse_req_t req, uint32_t queue, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct fuse_entry_param e = {0};
	unsigned i = 0;

	while (i < TREE_N_DIRS && (strcmp(t->dirs[i]->name, name) != 0 ||
				   !tree_is_shown(t->dirs[i], queue)))
		i++;
	if (i == TREE_N_DIRS) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	const struct dir *d = t->dirs[i];

	if (d->flags & DIR_IS_FILE) {
		tree_entry(t, d, tree_serial(t, queue), &e);
	} else {
		tree_attr_dir(t, d, queue, &e.attr);
		e.ino = e.attr.st_ino;
		e.attr_timeout = e.entry_timeout = CACHED_S;
	}
	fuse_reply_entry(req, &e);
}

/* The kernel must not cache an ENOENT: the name may appear at any moment. */
static void find_name(fuse_req_t req, const struct node *n, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct fuse_entry_param e;
	uint64_t id;
	int rc = -ENOENT;

	if (!scratch_is_name(n->dir, name))
		rc = tree_find(t, n, name, &e);
	else if (scratch_lookup(t, n, name, &id) == 0)
		rc = tree_entry(t, &dir_scratch, id, &e);
	if (rc != 0 && n->dir->lookup_late != NULL &&
	    n->dir->lookup_late(t, name, fuse_req_ctx(req)->pid, &id))
		rc = tree_entry(t, n->dir, id, &e);
	if (rc != 0)
		fuse_reply_err(req, ENOENT);
	else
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

	if (strlen(name) > RING_NAME_MAX) {
		fuse_reply_err(req, ENAMETOOLONG);
	} else if (n.root) {
		lookup_in_root(req, n.queue, name);
	} else if (n.dir == NULL) {
		fuse_reply_err(req, ENOTDIR);
	} else if (announce_asks(t, req)) {
		announce_lookup(req, &n, name);
	} else if (n.dir->refer != NULL) {
		if (!(n.dir->flags & DIR_TAKES_TURNS) ||
		    turns_begin(req, parent, name, refer_to))
			refer_to(req, parent, name);
	} else {
		find_name(req, &n, name);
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
