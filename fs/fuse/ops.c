/* SPDX-License-Identifier: MIT */
/* Passes requests of the kernel to the directory or file that they concern. */
#include "fs/fuse/requests.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "fs/callers/creator.h"
#include "fs/callers/mapping.h"
#include "fs/posix/permit.h"
#include "fs/posix/scratch.h"
#include "fs/vfs/late_size.h"
#include "fs/vfs/sharing.h"
#include "fs/vfs/splice.h"
#include "fs/workarounds/workarounds.h"
#include "gossip/base/util.h"

/* The kernel limits the number of background requests, and these include
 * closes. Writes that wait for a reader must not use them up, or no file could
 * be closed any more. */
static void on_init(void *userdata, struct fuse_conn_info *conn)
{
	(void)userdata;
	conn->want &= ~(unsigned)FUSE_CAP_ASYNC_DIO;
}

/* Return whether the handler may go on with req, which has changed nothing yet. Otherwise
 * one of these steps has answered it or holds it. The steps that defer a request dispatch
 * it again, and it then passes all steps once more. */
static bool admit(fuse_req_t req, struct request r)
{
	/* Every answer may leave a name in the kernel's cache, so this comes first. */
	if (tree_track_names(req, &r))
		return false;
	/* A retry was admitted when its system call began. */
	if (sharing_takes(req, &r, tree_reply_dir))
		return false;
	/* The herald never waits, because others wait for it. */
	if (announce_asks(fuse_req_userdata(req), req))
		return !announce_takes(req, &r);
	if (workarounds_defer(req, &r))
		return false;
	/* These come last, because their decisions are soon outdated. */
	return !tree_lookup_defers(req, &r) && !late_size_defers(req, &r) &&
	       !tree_rename_restarts(req, &r);
}

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	if (admit(req, (struct request){REQUEST_LOOKUP, parent, .name = name}))
		tree_lookup(req, parent, name);
}

/* ---- Creating and removing names ---- */

/* Valid replies: entry or create; err EPERM, ENAMETOOLONG, EROFS and the
 * directory's. */
static void create_in(fuse_req_t req, const struct node *n, const char *name,
		      mode_t mode, const struct fuse_file_info *fi)
{
	int error = permit_name(req, n, name);
	bool scratch = scratch_is_name(fuse_req_userdata(req), n, name);

	if (error == 0 && !scratch && n->dir->create == NULL)
		error = EPERM;
	if (error == 0 && fi != NULL &&
	    workarounds_forbid_create(fuse_req_ctx(req)->pid, mode, fi->flags))
		error = EPERM;
	if (error != 0) {
		fuse_reply_err(req, error);
		return;
	}
	const struct files *files = scratch ? dir_scratch.files : n->dir->files;
	struct handle *h =
		fi != NULL ? handle_make(req, files, 0, fi->flags) : NULL;

	if (fi != NULL && h == NULL) {
		fuse_reply_err(req, EMFILE);
		return;
	}
	struct call *c =
		call_in(req, fi != NULL ? CALL_CREATE : CALL_MKNOD, n, name);

	c->mode = mode;
	c->files = files;
	c->handle = h;
	if (fi != NULL)
		c->fi = *fi;
	(scratch ? scratch_create : n->dir->create)(c);
}

static void on_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		      mode_t mode, struct fuse_file_info *fi)
{
	struct node n = tree_node(fuse_req_userdata(req), parent);

	if (admit(req, (struct request){REQUEST_CREATE, parent, name,
					.flags = fi->flags | O_CREAT}))
		create_in(req, &n, name, mode, fi);
}

static void on_mknod(fuse_req_t req, fuse_ino_t parent, const char *name,
		     mode_t mode, dev_t rdev)
{
	struct node n = tree_node(fuse_req_userdata(req), parent);

	(void)rdev;
	if (!admit(req, (struct request){REQUEST_MKNOD, parent, .name = name}))
		return;
	if (!S_ISREG(mode))
		fuse_reply_err(req, EPERM);
	else
		create_in(req, &n, name, mode, NULL);
}

/* Valid replies: err 0, EPERM, EROFS, ENOENT and the directory's. */
static void on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, parent);

	if (!admit(req, (struct request){REQUEST_UNLINK, parent, .name = name}))
		return;
	int error = permit_name(req, &n, name);
	bool scratch = scratch_is_name(t, &n, name);

	if (error == 0 && !scratch && n.dir->unlink == NULL)
		error = EPERM;
	if (error != 0)
		fuse_reply_err(req, error);
	else
		(scratch ? scratch_unlink
			 : n.dir->unlink)(call_in(req, CALL_PLAIN, &n, name));
}

static void on_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
		      fuse_ino_t new_parent, const char *new_name,
		      unsigned flags)
{
	if (admit(req, (struct request){REQUEST_RENAME, parent, name,
					.new_parent = new_parent,
					.new_name = new_name}))
		tree_rename(req, parent, name, new_parent, new_name, flags);
}

/* mode is that of a new directory, or 0 to remove one. Valid replies: those of
 * the directory; err EPERM, ENAMETOOLONG, EROFS. */
static void change_dir(fuse_req_t req, const struct node *n, const char *name,
		       mode_t mode, void (*change)(struct call *c))
{
	int error = change == NULL ? EPERM : permit_name(req, n, name);

	if (error != 0) {
		fuse_reply_err(req, error);
		return;
	}
	struct call *c =
		call_in(req, mode != 0 ? CALL_MKNOD : CALL_PLAIN, n, name);

	c->mode = mode;
	change(c);
}

static void on_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name,
		     mode_t mode)
{
	struct node n = tree_node(fuse_req_userdata(req), parent);

	if (admit(req, (struct request){REQUEST_MKDIR, parent, .name = name}))
		change_dir(req, &n, name, S_IFDIR | mode,
			   n.dir != NULL ? n.dir->mkdir : NULL);
}

static void on_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct node n = tree_node(fuse_req_userdata(req), parent);

	if (admit(req, (struct request){REQUEST_RMDIR, parent, .name = name}))
		change_dir(req, &n, name, 0,
			   n.dir != NULL ? n.dir->rmdir : NULL);
}

/* The tree never supports these operations. */
static void on_symlink(fuse_req_t req, const char *link, fuse_ino_t parent,
		       const char *name)
{
	(void)link;
	(void)parent;
	(void)name;
	fuse_reply_err(req, EPERM);
}

static void on_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent,
		    const char *new_name)
{
	(void)ino;
	(void)new_parent;
	(void)new_name;
	fuse_reply_err(req, EPERM);
}

/* ---- Attributes ---- */

/* Make a call about a file; fi is NULL if it is not open. */
static struct call *call_on(fuse_req_t req, enum call_what what,
			    const struct node *n,
			    const struct fuse_file_info *fi)
{
	struct call *c = call_make(req, what);

	c->dir = n->in;
	c->files = n->files;
	c->id = n->id;
	c->queue = n->queue;
	if (fi != NULL) {
		c->fi = *fi;
		c->handle = handle_find(c->tree, fi->fh);
	}
	return c;
}

static bool is_stale(fuse_req_t req, const struct node *n)
{
	return n->files != NULL && n->files->is_stale != NULL &&
	       n->files->is_stale(fuse_req_userdata(req), n->id,
				  fuse_req_ctx(req)->pid);
}

/* A daemon that hangs must not block `ls -l` in the mount point's parent. */
static double dir_attr_timeout(fuse_ino_t ino)
{
	return ino == FUSE_ROOT_ID ? CACHED_S : DIR_ATTR_S;
}

/* Valid replies: attr; err ENOENT, ESTALE. For an open file ESTALE is correct;
 * for a path, it lets the kernel look up the name again and find that it is gone. */
static void on_getattr(fuse_req_t req, fuse_ino_t ino,
		       struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);
	struct stat st;

	if (!admit(req, (struct request){REQUEST_GETATTR, .ino = ino}))
		return;
	if (n.ghost) {
		struct fuse_entry_param e;

		tree_ghost(t, t->dirs[n.id], &e);
		st = e.attr;
	} else if (n.files == NULL) {
		tree_attr_dir(t, n.dir, n.queue, &st);
		st.st_ino = ino;
		fuse_reply_attr(req, &st, dir_attr_timeout(ino));
		return;
	} else if (n.in->hides != NULL &&
		   n.in->hides(t, ino, fuse_req_ctx(req)->pid)) {
		fuse_reply_err(req, ENOENT);
		return;
	} else if (is_stale(req, &n) || tree_attr(t, n.in, n.id, &st) != 0) {
		caller_reply_error(req, ESTALE);
		return;
	} else if (n.files->get_size != NULL) {
		n.files->get_size(call_on(req, CALL_ATTR, &n, NULL));
		return;
	}
	/* With a cached entry, cached attributes would answer stat(2) without us. */
	bool may_cache = !n.ghost && n.files->is_stale == NULL;

	pages_reply_getattr(req, ino, &st,
			    may_cache ? tree_attr_timeout(n.in) : 0,
			    fi != NULL ? handle_find(t, fi->fh) : NULL);
}

/* rsync and tar set mode and times of directories that they have written to.
 * These are not stored, but that is no reason to fail. */
static void setattr_dir(fuse_req_t req, const struct node *n)
{
	const struct dir *d = n->dir;
	struct stat st;

	if (d == NULL || (d->flags & DIR_WRITABLE) == 0) {
		fuse_reply_err(req, EPERM);
		return;
	}
	tree_attr_dir(fuse_req_userdata(req), d, n->queue, &st);
	fuse_reply_attr(req, &st, DIR_ATTR_S);
}

/* The attributes are not stored, so the creator's change succeeds even if the job has ended. */
static void setattr_stale(fuse_req_t req, fuse_ino_t ino, const struct stat *st,
			  int to_set)
{
	struct stat result;

	if (creator_may_set(req, ino, st, to_set) != CREATOR_ALLOWED) {
		caller_reply_error(req, ESTALE);
		return;
	}
	tree_attr_default(fuse_req_userdata(req), &result);
	result.st_uid = fuse_req_ctx(req)->uid;
	pages_reply_setattr(req, ino, &result);
}

/* Valid replies: attr; err EPERM, ENOENT, EROFS, ESTALE and the files'. */
static void on_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *st,
		       int to_set, struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);

	if (!admit(req, (struct request){REQUEST_SETATTR, .ino = ino}))
		return;
	if (is_stale(req, &n)) {
		setattr_stale(req, ino, st, to_set);
		return;
	}
	/* What is open for writing may also be truncated. */
	int error = fi != NULL ? 0 : permit_setattr(req, &n, st, to_set);

	if (error != 0)
		fuse_reply_err(req, error);
	else if (n.files == NULL)
		setattr_dir(req, &n);
	else if (n.files->setattr == NULL)
		fuse_reply_err(req, EPERM);
	else if (t->draining)
		fuse_reply_err(req, EROFS);
	else
		n.files->setattr(call_on(req, CALL_ATTR, &n, fi), st, to_set);
}

/* The kernel asks this for access(2) and chdir(2). Valid replies: err 0,
 * EACCES, ESTALE. */
static void on_access(fuse_req_t req, fuse_ino_t ino, int mask)
{
	struct node n = tree_node(fuse_req_userdata(req), ino);

	if (admit(req, (struct request){REQUEST_ACCESS, ino, .flags = mask}))
		fuse_reply_err(req, is_stale(req, &n)
					    ? ESTALE
					    : permit(req, &n, (unsigned)mask));
}

/* Valid replies: readlink; err EINVAL, ENOENT. */
static void on_readlink(fuse_req_t req, fuse_ino_t ino)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);
	struct text x = {0};
	int rc = -EINVAL;

	if (n.files != NULL && n.files->readlink != NULL)
		rc = n.files->readlink(t, n.id, &x);
	text_add(&x, "", 1); /* libfuse needs a NUL */
	if (rc != 0)
		fuse_reply_err(req, -rc);
	else
		fuse_reply_readlink(req, x.base);
	text_finish(&x);
}

/* Valid replies: statfs. Reports free space, so that df shows the mount. */
static void on_statfs(fuse_req_t req, fuse_ino_t ino)
{
	struct tree *t = fuse_req_userdata(req);
	struct statvfs st = {
		.f_bsize = 4096,
		.f_frsize = 4096,
		.f_blocks = 1 << 20,
		.f_bfree = 1 << 20,
		.f_bavail = 1 << 20,
		.f_ffree = 1 << 20,
		.f_favail = 1 << 20,
		.f_namemax = RING_NAME_MAX,
	};

	(void)ino;
	st.f_files = st.f_ffree + ring_count(t->ring, RING_VIEW_KEYS);
	for (const struct ring_queue *q = ring_next_queue(t->ring, NULL);
	     q != NULL; q = ring_next_queue(t->ring, q))
		st.f_files += q->n_keys;
	fuse_reply_statfs(req, &st);
}

/* ---- Open files ---- */

static bool for_writing(int flags)
{
	return (flags & O_ACCMODE) != O_RDONLY || flags & O_TRUNC;
}

static unsigned rights_for(int flags)
{
	unsigned read = (flags & O_ACCMODE) != O_WRONLY ? PERMIT_READ : 0;

	return for_writing(flags) ? read | PERMIT_WRITE : read;
}

static void open_rendered(struct call *c)
{
	int rc = 0;

	if (for_writing(c->fi.flags))
		rc = -EPERM;
	else if (c->files->render != NULL)
		rc = handle_render(c->tree, c->handle);
	call_reply(c, rc);
}

static void open_file(fuse_req_t req, const struct node *n,
		      struct fuse_file_info *fi)
{
	struct handle *h = handle_make(req, n->files, n->id, fi->flags);

	if (h == NULL) {
		fuse_reply_err(req, EMFILE);
		return;
	}
	struct call *c = call_on(req, CALL_OPEN, n, fi);

	h->ino = tree_ino_of(n->in->which, n->id);
	c->handle = h;
	if (!for_writing(fi->flags))
		c->reply_error = scanner_open_or_fail;
	if (n->files->open != NULL)
		n->files->open(c);
	else
		open_rendered(c);
}

/* Make the kernel look up the name again. It does so only once, so a writer's lookup must
 * not find another file that is about to become stale. */
static void open_stale(fuse_req_t req, const struct node *n,
		       const struct fuse_file_info *fi)
{
	struct call *c = call_on(req, CALL_OPEN, n, NULL);

	if (for_writing(fi->flags))
		caller_set_reopen(c->tree, c->pid, REOPEN_DRAFT, true);
	else
		c->reply_error = scanner_open_or_fail;
	call_reply(c, -ESTALE);
}

/* Valid replies: open; err EPERM, EROFS, ENOENT, EMFILE and the files'. After
 * ESTALE the kernel would look up the name and repeat the request, so no key may
 * reply that. */
static void on_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);
	int error;

	if (!admit(req,
		   (struct request){REQUEST_OPEN, ino, .flags = fi->flags}))
		return;
	if (for_writing(fi->flags))
		creator_on_reopen(req, ino);
	if (n.ghost || n.root || n.files == NULL) {
		fuse_reply_err(req, ENOENT);
	} else if (is_stale(req, &n)) {
		open_stale(req, &n, fi);
	} else if ((error = permit_open(req, &n, rights_for(fi->flags))) != 0) {
		fuse_reply_err(req, error);
	} else if (t->draining && for_writing(fi->flags)) {
		fuse_reply_err(req, EROFS);
	} else {
		open_file(req, &n, fi);
	}
}

static void read_file(struct call *c)
{
	if (c->files->read == NULL || c->handle->files == &announce_files)
		call_reply_slice(c, &c->handle->text);
	else
		c->files->read(c);
}

/* Valid replies: buf; err ESTALE, EINVAL (pages.h, splice.h) and the files'. */
static void on_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		    struct fuse_file_info *fi)
{
	struct node n = tree_node(fuse_req_userdata(req), ino);
	struct call *c = call_on(req, CALL_READ, &n, fi);

	c->size = size;
	c->offset = off;
	splice_on_read(c);
	mapping_admit(c, read_file);
}

/* Valid replies: write; err EPERM, EFBIG, ESTALE, EROFS and the files'. */
static void on_write(fuse_req_t req, fuse_ino_t ino, const char *bytes,
		     size_t size, off_t off, struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);

	if (n.files->write == NULL) {
		fuse_reply_err(req, EPERM);
	} else if (t->draining) {
		fuse_reply_err(req, EROFS);
	} else if (off < 0) {
		fuse_reply_err(req, EFBIG); /* off + size would wrap around */
	} else {
		struct call *c = call_on(req, CALL_WRITE, &n, fi);

		c->size = size;
		pages_on_write(t, ino, (off_t)least(off + size, INT64_MAX));
		n.files->write(c, bytes, size, off);
	}
}

/* Valid replies: err 0 and the files'. */
static void on_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);

	if (n.files == NULL || n.files->flush == NULL ||
	    handle_find(t, fi->fh)->files != n.files) {
		fuse_reply_err(req, 0);
		return;
	}
	struct call *c = call_on(req, CALL_PLAIN, &n, fi);

	c->is_close = true;
	n.files->flush(c);
}

/* Valid replies: err 0, ESTALE and the files'. */
static void on_fsync(fuse_req_t req, fuse_ino_t ino, int datasync,
		     struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);
	struct handle *h = handle_find(t, fi->fh);
	int rc = 0;

	(void)datasync;
	if (n.files->fsync != NULL && h->files != &announce_files)
		rc = n.files->fsync(t, h);
	fuse_reply_err(req, -rc);
}

/* Valid replies: poll. ENOSYS would disable polling for the whole mount. */
static void on_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		    struct fuse_pollhandle *poller)
{
	struct handle *h = handle_find(fuse_req_userdata(req), fi->fh);

	(void)ino;
	if (h->files->poll != NULL)
		h->files->poll(req, h);
	bool is_urgent = h->files->is_urgent != NULL &&
			 h->files->is_urgent(h, fi->poll_events);

	fuse_reply_poll(req,
			handle_poll(h, poller) | (is_urgent ? POLLPRI : 0));
}

/* For files and directories. */
static void on_release(fuse_req_t req, fuse_ino_t ino,
		       struct fuse_file_info *fi)
{
	struct tree *t = fuse_req_userdata(req);

	(void)ino;
	handle_free(t, handle_find(t, fi->fh));
	fuse_reply_err(req, 0);
}

/* ---- Locks ---- */

static bool is_lock_local(struct tree *t, const struct handle *h, int op)
{
	const struct files *f = h->files;

	return f->flock == NULL ||
	       (f->is_lock_local != NULL && f->is_lock_local(t, h, op));
}

/* Valid replies: err 0, EWOULDBLOCK, EINTR, ENOLCK, ESTALE. */
static void on_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		     int op)
{
	struct tree *t = fuse_req_userdata(req);
	struct handle *h = handle_find(t, fi->fh);

	h->locker = fuse_req_ctx(req)->pid;
	if (is_lock_local(t, h, op)) {
		tree_lock_ask(req, ino, h, op);
		return;
	}
	struct call *c = call_make(req, CALL_PLAIN);

	c->files = h->files;
	c->id = h->id;
	c->handle = h;
	h->files->flock(c, op);
}

/* Valid replies: err ENOLCK. */
static void on_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		     struct flock *lock, int sleep)
{
	(void)ino;
	(void)fi;
	(void)lock;
	(void)sleep;
	fuse_reply_err(req, ENOLCK);
}

static void on_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		     struct flock *lock)
{
	on_setlk(req, ino, fi, lock, 0);
}

/* ---- Directories ---- */

/* fsync(2) of a directory is a barrier: everything that any node had committed
 * before is visible here afterwards. Valid replies: err 0 and the ring's. */
static void on_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync,
			struct fuse_file_info *fi)
{
	const struct tree *t = fuse_req_userdata(req);

	(void)ino;
	(void)datasync;
	(void)fi;
	if (t->draining)
		fuse_reply_err(req, EROFS);
	else
		call_catch_up(call_make(req, CALL_PLAIN), call_reply);
}

/* Not implemented: write_buf (it would use pipes), readdirplus (it would count
 * lookups) and lseek (the kernel's default is correct). */
const struct fuse_lowlevel_ops tree_ops = {
	.init = on_init,
	.lookup = on_lookup,
	.forget = tree_forget_refs,
	.forget_multi = tree_forget_batch,
	.getattr = on_getattr,
	.setattr = on_setattr,
	.access = on_access,
	.readlink = on_readlink,
	.mknod = on_mknod,
	.mkdir = on_mkdir,
	.unlink = on_unlink,
	.rmdir = on_rmdir,
	.symlink = on_symlink,
	.rename = on_rename,
	.link = on_link,
	.open = on_open,
	.read = on_read,
	.write = on_write,
	.flush = on_flush,
	.release = on_release,
	.fsync = on_fsync,
	.poll = on_poll,
	.opendir = tree_opendir,
	.readdir = tree_readdir,
	.releasedir = on_release,
	.fsyncdir = on_fsyncdir,
	.statfs = on_statfs,
	.setxattr = tree_setxattr,
	.getxattr = tree_getxattr,
	.listxattr = tree_listxattr,
	.removexattr = tree_removexattr,
	.create = on_create,
	.getlk = on_getlk,
	.setlk = on_setlk,
	.flock = on_flock,
};
