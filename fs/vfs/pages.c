/* SPDX-License-Identifier: MIT */
#include "fs/vfs/pages.h"

#include <errno.h>
#include <stdlib.h>
#include <utlist.h>
#include <xxhash.h>

#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

#define UNKNOWN_SIZE ((off_t)-1)
/* The size reported to the kernel if the real one is unknown. It is so large that
 * no reader reaches it. */
#define ENDLESS_SIZE ((off_t)1 << 50)
/* The size that the kernel caches for `take`. It exceeds the length of any
 * attempt's path. */
#define TAKE_SIZE 512

enum contents {
	CONTENTS_LIVE,	   /* each read returns the current contents */
	CONTENTS_SNAPSHOT, /* each open file has a copy in its text */
	CONTENTS_FETCHED,  /* the size is unknown until getattr fetches it */
	CONTENTS_STREAM,   /* there is no size, and a read consumes the bytes */
};

/* The hash key of an inode. `table` is its struct dir. For a file opened before an
 * upgrade, the directory is unknown, and `table` is its struct files. */
struct inode_key {
	const void *table;
	uint64_t id;
};

/* How sure the daemon is that the kernel has cached the size sent last. The kernel
 * ignores a reply if it has processed a concurrent one first. A cached size that is
 * too large would pad the file with zeros. */
enum certainty {
	SIZE_CERTAIN,
	SIZE_WRITTEN, /* certain once the kernel has finished a write */
	SIZE_CHANGED, /* replies with different sizes may be under way */
	SIZE_SETTLED, /* no such replies; certain after a reader's getattr */
};

/* A file that is open for reading. */
struct page_reader {
	struct cached_inode *inode;
	const struct handle *handle;
	pid_t opener; /* thread id; 0 if in another PID namespace */
	/* A thread that has sent a getattr since the open, preferably the opener;
	 * or -1. */
	pid_t getattr_tid;
	bool may_have_old_size; /* was open before SIZE_SETTLED */
	bool is_mapped;	 /* may use mmap(2), so rules 2 and 3 do not apply */
	bool has_pages;	 /* can read cached pages without a request */
	bool may_resume; /* pages were served since its last read(2) */
	/* Identifies the reader's snapshot or command output. For live contents,
	 * it identifies the pages that were served. */
	uint64_t version;
	struct page_reader *prev, *next;
};

/* An inode that is open for reading. */
struct cached_inode {
	struct inode_key key;
	enum contents contents;
	struct page_reader *readers; /* oldest first */
	off_t size; /* last size sent to the kernel, or UNKNOWN_SIZE */
	enum certainty certainty;
	bool refuses_splice; /* stays set until the last close */
	bool is_filled;	     /* the cache may have pages */
	struct text served;  /* see pages_save_served() */
	UT_hash_handle hh;
};

/* The smallest and largest size sent to the kernel, for recently looked up
 * inodes. The cached size is in this range, whichever replies the kernel has
 * ignored. Only the first open of an inode uses the range. */
#define N_RANGES 1021 /* prime, so an id's directory bits affect the slot */

static struct size_range {
	fuse_ino_t ino;
	off_t min, max;
} ranges[N_RANGES];

static struct size_range *range_slot(fuse_ino_t ino)
{
	return &ranges[ino % N_RANGES];
}

/* Widen the range of ino to include size, and return the range. An inode that is
 * not in the table may have any size. */
static struct size_range record_sent_size(fuse_ino_t ino, off_t size)
{
	struct size_range *r = range_slot(ino);

	if (r->ino != ino)
		return (struct size_range){ino, 0, ENDLESS_SIZE};
	if (size < r->min)
		r->min = size;
	if (size > r->max)
		r->max = size;
	return *r;
}

/* Return whether the files in d are exempt from the rules in pages.h. Their
 * contents never change, only grow, or change only by local writes, all of which
 * the kernel handles correctly. `take` has its own rule. */
static bool is_exempt_dir(const struct dir *d)
{
	return d->which == TREE_STATUS || d->which == TREE_EVENTS ||
	       d->which == TREE_SCRATCH || d->which == TREE_DRAFT ||
	       d->which == TREE_TAKE;
}

static struct cached_inode *find_inode_by_key(const struct tree *t,
					      const void *table, uint64_t id)
{
	const struct inode_key key = {table, id};
	struct cached_inode *inode = NULL;

	HASH_FIND(hh, t->cached_inodes, &key, sizeof(key), inode);
	return inode;
}

static struct cached_inode *find_inode(const struct tree *t, fuse_ino_t ino)
{
	if (t->cached_inodes == NULL)
		return NULL;
	const struct node n = tree_node(t, ino);

	if (n.files == NULL)
		return NULL;
	struct cached_inode *inode = find_inode_by_key(t, n.in, n.id);

	return inode != NULL ? inode : find_inode_by_key(t, n.files, n.id);
}

static enum contents classify_contents(const struct handle *h, bool is_stream)
{
	if (is_stream)
		return CONTENTS_STREAM;
	if (h->files->get_size != NULL)
		return CONTENTS_FETCHED;
	return h->files->read == NULL ? CONTENTS_SNAPSHOT : CONTENTS_LIVE;
}

static struct cached_inode *add_inode(struct tree *t, struct inode_key key,
				      const struct handle *h, bool is_stream)
{
	struct cached_inode *inode = xcalloc(1, sizeof(*inode));

	inode->key = key;
	inode->contents = classify_contents(h, is_stream);
	inode->size = UNKNOWN_SIZE;
	/* An append begins at the cached size, which RLIMIT_FSIZE limits. */
	if (is_stream)
		inode->size = h->flags & O_APPEND ? 1 : ENDLESS_SIZE;
	HASH_ADD(hh, t->cached_inodes, key, sizeof(inode->key), inode);
	return inode;
}

/* Return whether any reader may have spliced pages. Checking the oldest is
 * enough, because has_pages is set for all readers at once. */
static bool has_pages(const struct cached_inode *inode)
{
	return inode->readers != NULL && inode->readers->has_pages;
}

/* Return whether the thread tid has just looked up ino, and forget that. */
static bool take_lookup(const struct tree *t, pid_t tid, fuse_ino_t ino)
{
	struct caller *caller = caller_find(t, tid);

	if (caller == NULL || caller->looked_up != ino)
		return false;
	caller->looked_up = 0;
	return true;
}

/* ---- Opening and closing ---- */

static void add_reader(struct cached_inode *inode, struct handle *h,
		       pid_t opener)
{
	h->reader = xmalloc(sizeof(*h->reader));
	*h->reader = (struct page_reader){.inode = inode,
					  .handle = h,
					  .opener = opener,
					  .getattr_tid = -1};
	DL_APPEND(inode->readers, h->reader);
}

/* Return the size of what h would read now, or UNKNOWN_SIZE. Set *version to a
 * number that distinguishes its contents from others. */
static off_t measure_contents(struct tree *t, const struct handle *h,
			      uint64_t *version)
{
	const struct node n = tree_node(t, h->ino);
	enum contents contents = h->reader->inode->contents;
	struct stat st;

	*version = h->version;
	if (contents == CONTENTS_SNAPSHOT) {
		if (h->text.len > 0)
			*version = XXH3_64bits(h->text.base, h->text.len);
		return (off_t)h->text.len;
	}
	if (contents != CONTENTS_LIVE || tree_attr(t, n.in, n.id, &st) != 0)
		return UNKNOWN_SIZE;
	*version = XXH3_64bits(&st.st_mtim, sizeof(st.st_mtim));
	return st.st_size;
}

/* Invalidate the kernel's cached attributes of ino, including those in replies that
 * it has not processed yet. The negative offset leaves the pages alone, so the
 * kernel takes no page lock. */
static void invalidate_attributes(const struct tree *t, fuse_ino_t ino)
{
	if (t->session != NULL)
		fuse_lowlevel_notify_inval_inode(t->session, ino, -1, 0);
}

/* An inode that was kept through a restart may have readers that we do not know. */
static bool knows_all_readers(const struct tree *t, fuse_ino_t ino)
{
	return !generation_is_kept(&t->generation, ino);
}

/* Remove the pages of ino from the cache, and make the kernel drop the replies that
 * it has not processed yet. The kernel locks each page, so nobody may have the file
 * open for reading: a request would hold a lock and wait for the loop (fuse 1). */
static void invalidate_pages(const struct tree *t, fuse_ino_t ino)
{
	if (t->session != NULL && knows_all_readers(t, ino))
		fuse_lowlevel_notify_inval_inode(t->session, ino, 0, 0);
}

/* Make the cached size at least size, by storing a byte at the offset size - 1 in
 * the page cache. Nobody reads that byte, because the kernel drops all pages when
 * the open succeeds. This locks a page, so the restriction of invalidate_pages()
 * applies. */
static void raise_cached_size(const struct tree *t, fuse_ino_t ino, off_t size)
{
	char byte = 0;
	struct fuse_bufvec last = FUSE_BUFVEC_INIT(1);

	last.buf[0].mem = &byte;
	if (t->session != NULL && size > 0 && knows_all_readers(t, ino))
		fuse_lowlevel_notify_store(t->session, ino, size - 1, &last, 0);
}

/* Handle the open of an inode's first reader (rule 1 in pages.h). size is that of
 * the contents, or UNKNOWN_SIZE. */
static void init_cached_size(const struct call *c, off_t size)
{
	const struct handle *h = c->handle;
	struct cached_inode *inode = h->reader->inode;

	if (inode->contents == CONTENTS_FETCHED)
		inode->size = ENDLESS_SIZE;
	else if (!c->is_stream)
		inode->size = size;
	/* The reply to a CREATE has the size, and O_TRUNC resets it. */
	if (c->what != CALL_OPEN || h->flags & O_TRUNC)
		return;
	const struct size_range range = record_sent_size(h->ino, inode->size);

	if (range.max > inode->size)
		inode->certainty = SIZE_SETTLED;
	if (range.min == range.max)
		return;
	if (inode->size != ENDLESS_SIZE)
		invalidate_pages(c->tree, h->ino);
	raise_cached_size(c->tree, h->ino, inode->size);
	/* Linux 5.10 would otherwise answer fstat(2) with ENDLESS_SIZE. */
	if (inode->size == ENDLESS_SIZE)
		invalidate_attributes(c->tree, h->ino);
}

/* Handle new contents of h, whose inode already has readers. If the size may have
 * changed, invalidate the cached attributes, so that the next fstat(2) corrects
 * it. */
static void invalidate_size_if_changed(const struct tree *t,
				       const struct handle *h, off_t size)
{
	struct cached_inode *inode = h->reader->inode;

	if (inode->certainty != SIZE_CHANGED &&
	    (size == inode->size || size == UNKNOWN_SIZE))
		return;
	invalidate_attributes(t, h->ino);
	inode->certainty = SIZE_SETTLED;
	for (struct page_reader *r = inode->readers; r != NULL; r = r->next)
		r->may_have_old_size = r != h->reader;
}

void pages_open(const struct call *c)
{
	struct handle *h = c->handle;

	if (c->what == CALL_CREATE)
		h->ino = tree_ino_of(c->dir->which, c->id);
	const struct node n = tree_node(c->tree, h->ino);

	if (c->what == CALL_CREATE)
		record_sent_size(h->ino, 0);
	if (h->flags & O_TRUNC)
		pages_on_write(c->tree, h->ino, 0);
	take_lookup(c->tree, c->pid, h->ino);
	if ((h->flags & O_ACCMODE) == O_WRONLY || is_exempt_dir(n.in))
		return;
	struct cached_inode *inode = find_inode(c->tree, h->ino);

	if (inode == NULL)
		inode = add_inode(c->tree, (struct inode_key){n.in, n.id}, h,
				  c->is_stream);
	inode->refuses_splice |=
		c->is_stream || !knows_all_readers(c->tree, h->ino);
	add_reader(inode, h, c->pid);
	off_t size = measure_contents(c->tree, h, &h->reader->version);

	if (inode->readers == h->reader)
		init_cached_size(c, size);
	else
		invalidate_size_if_changed(c->tree, h, size);
}

void pages_on_renewal(struct tree *t, const struct handle *h)
{
	if (h->reader == NULL || h->ino == 0)
		return;
	uint64_t before = h->reader->version;
	off_t size = measure_contents(t, h, &h->reader->version);

	if (h->reader->version == before)
		return;
	h->reader->inode->refuses_splice |= h->reader->has_pages;
	invalidate_size_if_changed(t, h, size);
}

void pages_inherit(struct tree *t, struct handle *h)
{
	uint64_t id = h->node_id != 0 ? h->node_id : h->id;
	bool is_stream = h->files == t->dirs[TREE_CALL_CMD]->files ||
			 h->files == t->dirs[TREE_SERVE]->files;

	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->files == h->files && is_exempt_dir(t->dirs[i]))
			return;
	if ((h->flags & O_ACCMODE) == O_WRONLY)
		return;
	struct cached_inode *inode = find_inode_by_key(t, h->files, id);

	if (inode == NULL)
		inode = add_inode(t, (struct inode_key){h->files, id}, h,
				  is_stream);
	inode->refuses_splice = true;
	if (inode->contents == CONTENTS_SNAPSHOT &&
	    (off_t)h->text.len > inode->size)
		inode->size = (off_t)h->text.len;
	add_reader(inode, h, 0);
}

void pages_close(struct tree *t, struct handle *h)
{
	if (h->reader == NULL)
		return;
	struct cached_inode *inode = h->reader->inode;

	DL_DELETE(inode->readers, h->reader);
	free(h->reader);
	if (inode->readers != NULL)
		return;
	/* A pipe may still hold the pages. If they stayed in the cache, a new size
	 * would overwrite their ends with zeros. */
	if (inode->is_filled)
		invalidate_pages(t, h->ino);
	HASH_DEL(t->cached_inodes, inode);
	text_finish(&inode->served);
	free(inode);
}

/* ---- Reading and writing ---- */

bool pages_need_admission(const struct handle *h)
{
	return h->reader != NULL && !h->reader->is_mapped;
}

bool pages_is_stream(const struct handle *h)
{
	return h->reader->inode->contents == CONTENTS_STREAM;
}

/* Return whether the thread that opened the file of c, or the one that reads it
 * now, has sent a GETATTR since the open. */
static bool has_sent_getattr(const struct call *c)
{
	const struct page_reader *r = c->handle->reader;

	return r->getattr_tid == r->opener || r->getattr_tid == c->pid;
}

/* Return whether every reader of inode may get pages of this version. */
static bool can_share_pages(struct tree *t, const struct cached_inode *inode,
			    uint64_t version)
{
	for (struct page_reader *r = inode->readers; r != NULL; r = r->next) {
		if (inode->contents == CONTENTS_SNAPSHOT && !r->has_pages &&
		    (r->handle->flags & O_ACCMODE) == O_RDWR)
			measure_contents(t, r->handle, &r->version);
		if (r->version != version &&
		    (r->has_pages || inode->contents != CONTENTS_LIVE))
			return false;
	}
	return true;
}

/* Return whether the splice c may be served (rule 2 in pages.h). If so, record
 * that all readers of the inode have pages. */
static bool admit_splice(const struct call *c)
{
	struct cached_inode *inode = c->handle->reader->inode;
	uint64_t version = 0;

	if (inode->certainty == SIZE_SETTLED && has_sent_getattr(c) &&
	    !c->handle->reader->may_have_old_size)
		inode->certainty = SIZE_CERTAIN;
	if (inode->refuses_splice || inode->certainty != SIZE_CERTAIN ||
	    inode->size == UNKNOWN_SIZE || inode->size == ENDLESS_SIZE)
		return false;
	/* A file that fetches its size calls pages_can_serve_size() itself. */
	if (measure_contents(c->tree, c->handle, &version) != inode->size &&
	    inode->contents != CONTENTS_FETCHED)
		return false;
	if (!can_share_pages(c->tree, inode, version))
		return false;
	for (struct page_reader *r = inode->readers; r != NULL; r = r->next) {
		r->version = version;
		r->has_pages = r->may_resume = true;
	}
	return true;
}

bool pages_admit(const struct call *c, enum pages_use use)
{
	struct page_reader *r = c->handle->reader;

	if (pages_is_stream(c->handle))
		return false;
	/* A caller must know the size to map a file. If the size has to be
	 * fetched and the caller has not requested it, this is a splice. */
	if (use == PAGES_USE_UNKNOWN &&
	    r->inode->contents == CONTENTS_FETCHED &&
	    !r->inode->refuses_splice && !has_sent_getattr(c))
		use = PAGES_SPLICED;
	if (use == PAGES_SPLICED && !admit_splice(c))
		return false;
	r->is_mapped |= use != PAGES_SPLICED;
	r->inode->is_filled = true;
	return true;
}

bool pages_can_serve_size(const struct handle *h, uint64_t size)
{
	return h->reader->is_mapped || size == (uint64_t)h->reader->inode->size;
}

void pages_save_served(const struct call *c)
{
	if (!pages_is_cache_fill(&c->fi) || !pages_need_admission(c->handle))
		return;
	struct text *served = &c->handle->reader->inode->served;

	served->len = 0;
	text_add(served, c->handle->text.base, c->handle->text.len);
}

bool pages_continue_read(const struct call *c, bool is_sequential)
{
	struct handle *h = c->handle;

	if (h->reader == NULL || !h->reader->may_resume ||
	    pages_is_cache_fill(&c->fi))
		return is_sequential;
	const struct text *served = &h->reader->inode->served;

	h->reader->may_resume = false;
	if (is_sequential || c->offset == 0 || served->len == 0)
		return is_sequential;
	h->text.len = 0;
	text_add(&h->text, served->base, served->len);
	return true;
}

void pages_on_write(struct tree *t, fuse_ino_t ino, off_t end)
{
	struct cached_inode *inode = find_inode(t, ino);

	if (end == 0 && range_slot(ino)->ino == ino)
		range_slot(ino)->max = 0;
	record_sent_size(ino, end);
	if (inode == NULL || inode->contents == CONTENTS_STREAM)
		return;
	if (end > inode->size)
		inode->size = end;
	if (inode->contents != CONTENTS_LIVE) {
		inode->certainty = SIZE_CHANGED;
		return;
	}
	inode->served.len = 0; /* the writer must read what it has written */
	if (end == 0 || inode->certainty == SIZE_CERTAIN)
		inode->certainty = SIZE_WRITTEN;
	else if (inode->certainty == SIZE_SETTLED)
		inode->certainty = SIZE_CHANGED;
	if (end != 0)
		return;
	/* After O_TRUNC, the kernel drops all pages and pending replies. */
	inode->size = 0;
	for (struct page_reader *r = inode->readers; r != NULL; r = r->next)
		r->has_pages = false;
}

/* ---- Replies with a size ---- */

static bool has_longer_snapshot(const struct cached_inode *inode, off_t size)
{
	const struct page_reader *r = inode->readers;

	while (r != NULL && (off_t)r->handle->text.len <= size)
		r = r->next;
	return r != NULL;
}

/* Return whether the kernel must keep its cached size instead of taking size. At
 * the cached size, a reader gets end-of-file without a request, so the daemon
 * could not prevent a truncated read. */
static bool must_keep_size(const struct cached_inode *inode, off_t size)
{
	if (inode->size == size || inode->size == UNKNOWN_SIZE ||
	    inode->certainty == SIZE_WRITTEN)
		return false;
	switch (inode->contents) {
	case CONTENTS_LIVE:
		return has_pages(inode) || size == 0;
	case CONTENTS_SNAPSHOT:
		return has_pages(inode) ||
		       (size < inode->size && has_longer_snapshot(inode, size));
	case CONTENTS_FETCHED: /* it may grow by appending */
		return has_pages(inode) && size < inode->size;
	case CONTENTS_STREAM:
		break;
	}
	return true;
}

static void set_size(struct cached_inode *inode, off_t size)
{
	if (size != inode->size && inode->contents != CONTENTS_FETCHED)
		inode->certainty = SIZE_CHANGED;
	else if (inode->certainty == SIZE_WRITTEN)
		inode->certainty = SIZE_CERTAIN;
	inode->size = size;
}

/* Choose and record the size for a LOOKUP or SETATTR reply, which the kernel caches
 * but does not return to the caller. This is the file's real size, unless that must
 * be fetched or would disturb a current reader. */
static off_t size_to_cache(struct cached_inode *inode, off_t size)
{
	if (inode == NULL)
		return size;
	if (inode->contents == CONTENTS_FETCHED)
		size = inode->size > 0 ? inode->size : ENDLESS_SIZE;
	if (!must_keep_size(inode, size))
		set_size(inode, size);
	return inode->size;
}

static bool is_take_file(const struct tree *t, fuse_ino_t ino)
{
	return tree_dir_of(t, ino) == t->dirs[TREE_TAKE];
}

/* Return whether each fstat(2) of inode must reach the daemon. */
static bool needs_getattr(const struct cached_inode *inode)
{
	return inode != NULL && inode->certainty == SIZE_SETTLED;
}

/* Return whether a reader of inode has a snapshot of another size. */
static bool has_other_snapshot(const struct cached_inode *inode, off_t size)
{
	if (inode == NULL || inode->contents != CONTENTS_SNAPSHOT)
		return false;
	const struct page_reader *r = inode->readers;

	while (r != NULL && (off_t)r->handle->text.len == size)
		r = r->next;
	return r != NULL;
}

/* Return the size of ino for a write through h, or with NULL for its latest writer. Readers
 * see size. */
static off_t size_for_writer(fuse_req_t req, fuse_ino_t ino, off_t size,
			     const struct handle *h)
{
	struct tree *t = fuse_req_userdata(req);
	const struct node n = tree_node(t, ino);

	if (n.files == NULL || n.files->size_for_writer == NULL ||
	    (h != NULL &&
	     (h->files != n.files || (h->flags & O_ACCMODE) == O_RDONLY)))
		return size;
	off_t own = n.files->size_for_writer(t, n.id, h);

	return own >= 0 ? own : size;
}

/* Return whether each reader of inode, which may be NULL, was opened with one of these
 * flags. */
static bool all_readers_have(const struct cached_inode *inode, int flags)
{
	const struct page_reader *r = inode != NULL ? inode->readers : NULL;

	while (r != NULL && r->handle->flags & flags)
		r = r->next;
	return r == NULL;
}

int pages_reply_entry(fuse_req_t req, const struct fuse_entry_param *e)
{
	struct cached_inode *inode = find_inode(fuse_req_userdata(req), e->ino);
	off_t written = size_for_writer(req, e->ino, e->attr.st_size, NULL);
	struct fuse_entry_param cached = *e;
	pid_t tid = fuse_req_ctx(req)->pid;

	if (is_take_file(fuse_req_userdata(req), e->ino))
		cached.attr.st_size = TAKE_SIZE;
	else if (inode == NULL)
		cached.attr.st_size = written;
	else
		cached.attr.st_size = size_to_cache(inode, e->attr.st_size);
	if (cached.attr.st_size != e->attr.st_size || needs_getattr(inode))
		cached.attr_timeout = 0;
	if (has_other_snapshot(inode, e->attr.st_size) ||
	    written != e->attr.st_size) {
		caller_of(fuse_req_userdata(req), tid)->looked_up = e->ino;
		cached.attr_timeout = 0;
	}
	if (range_slot(e->ino)->ino != e->ino)
		*range_slot(e->ino) =
			(struct size_range){e->ino, ENDLESS_SIZE, 0};
	record_sent_size(e->ino, cached.attr.st_size);
	return fuse_reply_entry(req, &cached);
}

int pages_reply_setattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st)
{
	struct cached_inode *inode = find_inode(fuse_req_userdata(req), ino);
	struct stat cached = *st;

	if (all_readers_have(inode, O_RDWR))
		cached.st_size = size_for_writer(req, ino, st->st_size, NULL);
	cached.st_size = size_to_cache(inode, cached.st_size);
	record_sent_size(ino, cached.st_size);
	return fuse_reply_attr(req, &cached, 0);
}

/* Record a getattr by the thread tid. Returns whether the kernel may cache the
 * size in the reply. */
static bool accept_getattr_size(struct cached_inode *inode, off_t size,
				pid_t tid, bool is_seek)
{
	for (struct page_reader *r = inode->readers; r != NULL; r = r->next)
		if (r->getattr_tid != r->opener)
			r->getattr_tid = tid;
	if (must_keep_size(inode, size) &&
	    (!is_seek || inode->contents == CONTENTS_STREAM)) {
		/* pages_reply_getattr() invalidates the attributes, which makes
		 * the kernel ignore all other pending replies too. */
		inode->certainty = SIZE_CHANGED;
		return false;
	}
	set_size(inode, size);
	return true;
}

/* Choose the size for an fstat(2) by the thread tid, which names no open file. It covers
 * the snapshot that the thread has opened last, and the later ones, which other threads may
 * have opened for it. If it has opened none, it may have inherited any. */
static off_t size_for_thread(const struct cached_inode *inode, off_t size,
			     pid_t tid)
{
	for (struct page_reader *r = inode->readers; r != NULL; r = r->next) {
		off_t len = (off_t)r->handle->text.len;

		if (r->opener == tid || len > size)
			size = len;
	}
	return size;
}

int pages_reply_getattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st,
			double timeout_s, const struct handle *h)
{
	const struct tree *t = fuse_req_userdata(req);
	struct cached_inode *inode = find_inode(t, ino);
	pid_t tid = fuse_req_ctx(req)->pid;
	bool is_seek = h != NULL, is_by_path = take_lookup(t, tid, ino);
	struct stat shown = *st;

	/* stat(2) returns the attributes in the reply even if invalidate_attributes()
	 * keeps them out of the cache. */
	if (is_take_file(t, ino)) {
		if (!is_seek)
			invalidate_attributes(t, ino);
		return fuse_reply_attr(req, st, 0);
	}
	if (has_other_snapshot(inode, st->st_size)) {
		if (is_seek && h->reader != NULL)
			shown.st_size = (off_t)h->text.len;
		else if (!is_seek && !is_by_path)
			shown.st_size =
				size_for_thread(inode, st->st_size, tid);
		timeout_s = 0;
	}
	off_t written = size_for_writer(req, ino, st->st_size, NULL);

	if (is_seek && (h->flags & O_ACCMODE) != O_RDONLY)
		shown.st_size = size_for_writer(req, ino, shown.st_size, h);
	else if (written != st->st_size && !is_by_path &&
		 all_readers_have(inode, O_TRUNC))
		shown.st_size = written;
	if (written != st->st_size || shown.st_size != st->st_size)
		timeout_s = 0;
	if (inode != NULL
		    ? !accept_getattr_size(inode, shown.st_size, tid, is_seek)
		    : !is_seek && shown.st_size != written)
		invalidate_attributes(t, ino);
	record_sent_size(ino, shown.st_size);
	return fuse_reply_attr(req, &shown,
			       needs_getattr(inode) ? 0 : timeout_s);
}
