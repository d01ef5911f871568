/* SPDX-License-Identifier: MIT */
/* Recognizes the requests of a system call that the kernel retries for sharing.c. The
 * caller waits in the last lookup before the directory lock. Later lookups are answered so
 * that the kernel repeats the original change. */
#include "fs/vfs/sharing_impl.h"

#include <string.h>

#include "fs/callers/inspector.h"

/* ---- Finding the last lookup ----
 *
 * A rename resolves its source first. The change must not be submitted at that
 * point if the target path is resolved next, because that could still fail. But
 * `mv K dir/` passes the target directory as a descriptor, and so the lookup of
 * the source is the last one. Only /proc tells the two cases apart. */

/* A lookup of the source directory, while its caller is inspected. */
struct source_lookup {
	bool (*renames_into)(pid_t tid, const char *dir);
	pid_t tid;
	fuse_ino_t source;
	const struct dir *to;
	sharing_reply_cb reply_dir;
	bool is_last;
};

/* Check in /proc whether the rename names its target directory by descriptor, in
 * which case no lookup of that directory follows. Thread: a helper. */
static void inspect_rename_target(void *payload, size_t size)
{
	struct source_lookup *lookup = payload;

	(void)size;
	lookup->is_last =
		lookup->renames_into(lookup->tid, tree_dir_name(lookup->to));
}

static void on_inspected(struct held *h, const void *payload)
{
	const struct source_lookup *lookup = payload;
	struct retry *r = retry_find(fuse_req_userdata(h->req), lookup->tid);

	if (r != NULL && lookup->is_last) {
		retry_wait_in_lookup(r, h);
	} else {
		lookup->reply_dir(h->req, lookup->source);
		held_release(h);
	}
}

static void inspect_rename(const struct retry *r, fuse_req_t req)
{
	const struct call *c = r->call;
	const struct source_lookup lookup = {
		.renames_into = c->tree->sharing->renames_into,
		.tid = r->tid,
		.source = r->change.ino,
		.to = c->to,
		.reply_dir = r->reply_dir,
	};

	inspector_ask(held_create(req), &lookup, sizeof(lookup),
		      inspect_rename_target, on_inspected);
}

/* Hold req, the lookup of the key's directory, if it may be the last lookup
 * before the lock. Returns whether it is held. A thread whose previous rename
 * looked up the target directory is assumed to do so again, and is not inspected. */
static bool hold_source_lookup(struct retry *r, fuse_req_t req)
{
	struct caller *caller = caller_of(r->call->tree, r->tid);

	r->last_dir = r->change.ino;
	if (r->call->to == NULL || is_renaming(r)) {
		retry_wait_in_lookup(r, held_create(req));
	} else if (caller->names_target) {
		caller->names_target = false;
		return false;
	} else {
		inspect_rename(r, req);
	}
	return true;
}

/* Hold req, the lookup of a rename's target directory, until the change is
 * committed. Returns whether req is held. */
static bool hold_target_lookup(struct retry *r, fuse_req_t req)
{
	/* A symbolic link may have led the retry to another source. */
	if (r->last_dir != r->change.ino)
		return false;
	r->last_dir = r->change.new_parent;
	caller_of(r->call->tree, r->tid)->names_target = true;
	retry_wait_in_lookup(r, held_create(req));
	return true;
}

/* Handle a retrying thread's lookup of name in the root directory of the key's
 * queue. Returns whether req is held for a later reply. */
static bool on_root_lookup(struct retry *r, fuse_req_t req, const char *name)
{
	const struct call *c = r->call;
	const struct dir *attempts = c->tree->dirs[TREE_ATTEMPTS];

	if (c->to != NULL && !is_renaming(r) &&
	    strcmp(name, tree_dir_name(c->to)) == 0)
		return hold_target_lookup(r, req);
	if (!is_in_attempt(c))
		return strcmp(name, tree_dir_name(c->dir)) == 0 &&
		       hold_source_lookup(r, req);
	if (strcmp(name, tree_dir_name(attempts)) == 0)
		r->last_dir = tree_ino_of_dir(attempts, c->queue);
	return false;
}

/* Handle a retrying thread's lookup of name in .attempts/. Returns whether req is
 * held for a later reply. These entries are never cached, so the lookup belongs to
 * the retry only if the thread has just looked up .attempts/ itself. */
static bool on_attempt_lookup(struct retry *r, fuse_req_t req,
			      fuse_ino_t parent, const char *name)
{
	struct tree *t = r->call->tree;
	const struct node at = tree_node(t, parent);
	struct fuse_entry_param e;

	if (r->last_dir == parent && tree_find(t, &at, name, &e) == 0 &&
	    e.ino == r->change.ino)
		return hold_source_lookup(r, req);
	retry_remove(t, r);
	return false;
}

/* ---- The lookups under the lock ---- */

/* Return the file that name in parent was at the first request, or 0. */
static fuse_ino_t original_file(const struct retry *r, fuse_ino_t parent,
				const char *name)
{
	if (is_renaming(r))
		return strcmp(name, r->name) == 0 ? r->renaming.source
						  : r->renaming.target;
	if (r->change.flags & O_CREAT || parent == r->change.new_parent)
		return 0;
	return tree_ino_of(tree_node(r->tree, parent).dir->which, r->file_id);
}

/* Return whether to replay the lookup of name in parent. A rename that has not run yet
 * needs no replay, because it starts over. */
static bool is_replayed(const struct retry *r, fuse_ino_t parent,
			const char *name)
{
	if (parent != r->change.ino && parent != r->change.new_parent)
		return false;
	if (!is_renaming(r))
		return strcmp(name, r->name) == 0;
	return r->state == DECIDED && (strcmp(name, r->name) == 0 ||
				       strcmp(name, r->renaming.new_name) == 0);
}

/* Show the name as it was at the first request, so that the kernel repeats that
 * request. Otherwise the caller's own change would cause EEXIST or ENOENT. */
static void replay_original_lookup(fuse_req_t req, fuse_ino_t ino)
{
	struct tree *t = fuse_req_userdata(req);
	struct fuse_entry_param e;

	if (ino == 0) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	if (tree_entry(t, tree_dir_of(t, ino), tree_node(t, ino).id, &e) != 0) {
		tree_attr_default(t, &e.attr);
		e.attr.st_ino = e.ino;
	}
	e.attr_timeout = 0;
	pages_reply_entry(req, &e);
}

static bool is_key_directory(const struct dir *d)
{
	return d != NULL &&
	       (d->flags & (DIR_VIEW | DIR_SHARES_RENAMES) ||
		d->which == TREE_ATTEMPT || d->which == TREE_LEADERS);
}

/* Return whether another caller has made the election of r first. The kernel must then
 * see that file. It opens it, or reports EEXIST, and raises no second event. */
static bool has_lost_election_race(const struct retry *r)
{
	return r->state == DECIDED && r->rc == -EEXIST && r->call != NULL &&
	       is_election(r->call);
}

/* Fail the lookups of a retry from the previous daemon. Returns
 * whether req was answered. r is kept, because the kernel repeats a failed lookup
 * of a cached name. */
static bool fail_inherited_lookup(fuse_req_t req, struct retry *r,
				  fuse_ino_t parent, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	const struct dir *d = tree_node(t, parent).dir;
	bool is_key = is_key_directory(d) && strcmp(name, r->name) == 0;

	if (!is_key && d != t->dirs[TREE_ATTEMPTS])
		return false;
	fuse_reply_err(req, -r->rc);
	r->age++;
	return true;
}

/* Handle any LOOKUP by a thread that has a retry. Returns whether req was
 * answered or is held. */
static bool on_retry_lookup(fuse_req_t req, struct retry *r, fuse_ino_t parent,
			    const char *name, sharing_reply_cb reply_dir)
{
	struct tree *t = fuse_req_userdata(req);

	if (r->state == INHERITED)
		return fail_inherited_lookup(req, r, parent, name);
	if (parent == r->change.ino && has_lost_election_race(r)) {
		retry_remove(t, r);
		return false;
	}
	if (r->state == PREPARED && !retry_are_dirs_cached(r->call)) {
		/* The queue was removed, or has become private. */
		retry_remove(t, r);
		return false;
	}
	const struct node at = tree_node(t, parent);

	r->reply_dir = reply_dir;
	if (r->state == PREPARED && at.root && at.queue == r->call->queue)
		return on_root_lookup(r, req, name);
	if (r->state == PREPARED && at.dir == t->dirs[TREE_ATTEMPTS])
		return on_attempt_lookup(r, req, parent, name);
	if (is_replayed(r, parent, name)) {
		replay_original_lookup(req, original_file(r, parent, name));
		return true;
	}
	if (r->state == PREPARED && is_key_directory(at.dir))
		retry_remove(t, r); /* its path leads elsewhere now */
	return false;
}

/* ---- All requests ---- */

/* Find the retry of the thread that has sent req. */
static struct retry *retry_of(struct tree *t, fuse_req_t req)
{
	const struct fuse_ctx *caller = fuse_req_ctx(req);
	struct retry *r = retry_find(t, caller->pid);

	if (r == NULL || r->state == INHERITED ||
	    (r->uid == caller->uid && !is_waiting_in_lookup(r)))
		return r;
	retry_remove(t, r); /* the thread id was reused */
	return NULL;
}

/* No retry opens an existing file, so the thread has begun another call, such as the take of
 * its next job. The lookups of that job's attempt must not fail. */
static void drop_inherited(struct tree *t, pid_t tid)
{
	struct retry *r = retry_find(t, tid);

	if (r != NULL && r->state == INHERITED)
		retry_remove(t, r);
}

bool sharing_takes(fuse_req_t req, const struct request *request,
		   sharing_reply_cb reply_dir)
{
	bool is_change = request->type == REQUEST_CREATE ||
			 request->type == REQUEST_UNLINK ||
			 request->type == REQUEST_RENAME;

	if (request->type == REQUEST_OPEN)
		drop_inherited(fuse_req_userdata(req), fuse_req_ctx(req)->pid);
	if (!is_change && request->type != REQUEST_LOOKUP)
		return false;
	struct retry *r = retry_of(fuse_req_userdata(req), req);

	if (r == NULL)
		return false;
	return is_change ? retry_on_change(req, r, request)
			 : on_retry_lookup(req, r, request->ino, request->name,
					   reply_dir);
}
