/* SPDX-License-Identifier: MIT */
#include "fs/vfs/pages.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "fs/vfs/vfs.h"
#include "gossip/base/util.h"

#define UNKNOWN_SIZE ((off_t)-1)
/* Cached instead of an unknown size. No reader gets that far. */
#define ENDLESS_SIZE ((off_t)1 << 50)
/* A splice asks by readahead and then for the page. A page fault asks once more. */
#define SPLICE_ATTEMPTS 2

enum contents {
	CONTENTS_LIVE,	   /* each read returns the current contents */
	CONTENTS_SNAPSHOT, /* each open file has a copy in its text */
	CONTENTS_FETCHED,  /* only a getattr has the size */
	CONTENTS_STREAM,   /* there is no size, and a read consumes the bytes */
};

/* An inode is identified by its directory and its id. The directory of an
 * inherited file is not known, so its struct files stands in for it. */
struct inode_key {
	const void *table;
	uint64_t id;
};

/* An inode that is open for reading. */
struct cached_inode {
	struct inode_key key;
	enum contents contents;
	unsigned n_open;
	/* Some were served. Any of the open files can read them without a request. */
	bool has_pages;
	/* By a reply, which the kernel drops if another one overtakes it. */
	bool is_resized;
	/* The file had shrunk before it was opened. A short reply to a read corrects
	 * the cached size, but if a rename overtakes it, the kernel pads the file
	 * with zeros. So only a thread that has asked for the size gets pages. */
	bool may_be_larger;
	pid_t asker;	/* -1: none; 0 is any thread of another PID namespace */
	off_t size;	/* what the kernel has cached, or UNKNOWN_SIZE */
	off_t expected; /* what it will have cached after the writes so far */
	uint64_t version;   /* of the contents that were opened or served */
	bool is_refused;    /* no pages are served until the last close */
	struct text served; /* see pages_record() */
	uint64_t n_served;
	UT_hash_handle hh;
};

/* For recently looked up inodes, the range of the sizes that the kernel was told. It
 * has one of them, whichever replies it has dropped. */
#define N_RANGES 1021 /* a prime, so that the directory counts, too */

static struct size_range {
	fuse_ino_t ino;
	off_t min, max;
} ranges[N_RANGES];

/* Widen the range of ino to include size, and return it. */
static struct size_range tell_size(fuse_ino_t ino, off_t size)
{
	struct size_range *r = &ranges[ino % N_RANGES];

	if (r->ino != ino)
		return (struct size_range){ino, 0, ENDLESS_SIZE};
	if (size < r->min)
		r->min = size;
	if (size > r->max)
		r->max = size;
	return *r;
}

/* The kernel's own handling is right for these: the contents of an inode never
 * change, only grow, or change only by local writes. */
static bool is_ordinary(const struct dir *d)
{
	return d->which == TREE_STATUS || d->which == TREE_EVENTS ||
	       d->which == TREE_SCRATCH || d->which == TREE_DRAFT;
}

static struct cached_inode *find_key(const struct tree *t, const void *table,
				     uint64_t id)
{
	const struct inode_key key = {table, id};
	struct cached_inode *inode = NULL;

	HASH_FIND(hh, t->cached_inodes, &key, sizeof(key), inode);
	return inode;
}

static struct cached_inode *find(const struct tree *t, fuse_ino_t ino)
{
	if (t->cached_inodes == NULL)
		return NULL;
	const struct node n = tree_node(t, ino);

	if (n.files == NULL)
		return NULL;
	struct cached_inode *inode = find_key(t, n.in, n.id);

	return inode != NULL ? inode : find_key(t, n.files, n.id);
}

static enum contents contents_of(const struct handle *h, bool is_stream)
{
	if (is_stream)
		return CONTENTS_STREAM;
	if (h->files->get_size != NULL)
		return CONTENTS_FETCHED;
	return h->files->read == NULL ? CONTENTS_SNAPSHOT : CONTENTS_LIVE;
}

static struct cached_inode *add(struct tree *t, struct inode_key key,
				const struct handle *h, bool is_stream)
{
	struct cached_inode *inode = xcalloc(1, sizeof(*inode));

	inode->key = key;
	inode->contents = contents_of(h, is_stream);
	inode->size = UNKNOWN_SIZE;
	inode->asker = -1;
	/* An append begins at the cached size, which RLIMIT_FSIZE limits. */
	if (is_stream)
		inode->size = h->flags & O_APPEND ? 1 : ENDLESS_SIZE;
	inode->is_refused = is_stream;
	HASH_ADD(hh, t->cached_inodes, key, sizeof(inode->key), inode);
	return inode;
}

static void set_size(struct cached_inode *inode, off_t size)
{
	if (inode->contents == CONTENTS_LIVE)
		inode->is_resized |= size != inode->expected;
	inode->size = inode->expected = size;
	inode->has_pages &= size != 0;
}

/* ---- Opening and closing ---- */

/* Return the size of what h would read now, or UNKNOWN_SIZE. Set *version to a
 * number that distinguishes contents of the same size. */
static off_t measure(struct tree *t, const struct handle *h, uint64_t *version)
{
	const struct node n = tree_node(t, h->ino);
	struct stat st;

	*version = 0;
	if (h->cached->contents == CONTENTS_SNAPSHOT) {
		if (h->text.len > 0)
			*version = XXH3_64bits(h->text.base, h->text.len);
		return (off_t)h->text.len;
	}
	if (h->cached->contents != CONTENTS_LIVE ||
	    tree_attr(t, n.in, n.id, &st) != 0)
		return UNKNOWN_SIZE;
	*version = XXH3_64bits(&st.st_mtim, sizeof(st.st_mtim));
	return st.st_size;
}

/* Remove the pages of ino from the cache, and make the kernel drop the replies that
 * it has not processed yet. The kernel locks each page, so nobody may have the file
 * open for reading: a request would hold a lock and wait for the loop (fuse 1). */
static void drop_pages(const struct tree *t, fuse_ino_t ino)
{
	if (t->session != NULL)
		fuse_lowlevel_notify_inval_inode(t->session, ino, 0, 0);
}

/* Make the cached size at least size, by storing a last byte. Nobody reads that
 * byte, because the kernel drops all pages when the open succeeds. This locks a page,
 * too. */
static void raise_size(const struct tree *t, fuse_ino_t ino, off_t size)
{
	char byte = 0;
	struct fuse_bufvec last = FUSE_BUFVEC_INIT(1);

	last.buf[0].mem = &byte;
	if (t->session != NULL && size > 0)
		fuse_lowlevel_notify_store(t->session, ino, size - 1, &last, 0);
}

static void open_first(const struct call *c, const struct node *n)
{
	struct handle *h = c->handle;
	struct cached_inode *inode =
		add(c->tree, (struct inode_key){n->in, n->id}, h, c->is_stream);

	h->cached = inode;
	if (inode->contents == CONTENTS_FETCHED)
		inode->size = ENDLESS_SIZE;
	else if (!c->is_stream)
		inode->size = measure(c->tree, h, &inode->version);
	inode->expected = inode->size;
	/* The reply to a CREATE has the size, and O_TRUNC resets it. */
	if (c->what != CALL_OPEN || h->flags & O_TRUNC)
		return;
	const struct size_range range = tell_size(h->ino, inode->size);

	inode->may_be_larger = range.max > inode->size;
	if (range.min == range.max)
		return;
	if (inode->size != ENDLESS_SIZE)
		drop_pages(c->tree, h->ino);
	raise_size(c->tree, h->ino, inode->size);
}

/* Return whether the reader of c can share pages with the earlier readers. */
static bool can_share(const struct call *c)
{
	const struct cached_inode *inode = c->handle->cached;
	uint64_t version = 0;

	if (inode->contents != CONTENTS_SNAPSHOT)
		return inode->contents == CONTENTS_LIVE && !c->is_stream;
	measure(c->tree, c->handle, &version);
	return version == inode->version;
}

void pages_open(const struct call *c)
{
	struct handle *h = c->handle;

	if (c->what == CALL_CREATE)
		h->ino = tree_ino_of(c->dir->which, c->id);
	const struct node n = tree_node(c->tree, h->ino);

	if (c->what == CALL_CREATE)
		tell_size(h->ino, 0);
	if (h->flags & O_TRUNC)
		pages_on_write(c->tree, h->ino, 0);
	if ((h->flags & O_ACCMODE) == O_WRONLY || is_ordinary(n.in))
		return;
	h->cached = find(c->tree, h->ino);
	if (h->cached == NULL)
		open_first(c, &n);
	else if (!can_share(c))
		h->cached->is_refused = true;
	h->n_served = h->cached->n_served;
	h->cached->n_open++;
}

void pages_inherit(struct tree *t, struct handle *h)
{
	uint64_t id = h->node_id != 0 ? h->node_id : h->id;
	bool is_stream = h->files == t->dirs[TREE_CALL_CMD]->files ||
			 h->files == t->dirs[TREE_SERVE]->files;

	for (unsigned i = 0; i < TREE_N_DIRS; i++)
		if (t->dirs[i]->files == h->files && is_ordinary(t->dirs[i]))
			return;
	if ((h->flags & O_ACCMODE) == O_WRONLY)
		return;
	h->cached = find_key(t, h->files, id);
	if (h->cached == NULL)
		h->cached =
			add(t, (struct inode_key){h->files, id}, h, is_stream);
	h->cached->is_refused = true;
	if (h->cached->contents == CONTENTS_SNAPSHOT &&
	    (off_t)h->text.len > h->cached->size)
		h->cached->size = (off_t)h->text.len;
	h->cached->n_open++;
}

void pages_close(struct tree *t, struct handle *h)
{
	if (h->cached == NULL || --h->cached->n_open > 0)
		return;
	/* A pipe may still hold the pages. If they stayed in the cache, a new size
	 * would overwrite their ends with zeros. */
	if (h->cached->has_pages)
		drop_pages(t, h->ino);
	HASH_DEL(t->cached_inodes, h->cached);
	text_finish(&h->cached->served);
	free(h->cached);
}

/* ---- Reading and writing ---- */

/* Apply rule 2 to c. */
static bool can_serve(const struct call *c)
{
	struct cached_inode *inode = c->handle->cached;
	uint64_t version = 0;

	if (inode->is_refused || inode->is_resized ||
	    inode->size == UNKNOWN_SIZE || inode->size == ENDLESS_SIZE)
		return false;
	if (inode->may_be_larger && inode->asker != c->pid)
		return false;
	/* A file that fetches its size calls pages_fit() itself. */
	if (inode->contents != CONTENTS_FETCHED &&
	    measure(c->tree, c->handle, &version) != inode->size)
		return false;
	if (inode->has_pages && version != inode->version)
		return false;
	inode->version = version;
	inode->has_pages = true;
	inode->may_be_larger = false;
	inode->n_served++;
	return true;
}

bool pages_admit(const struct call *c, enum pages_use use)
{
	struct handle *h = c->handle;

	if (h->cached->contents == CONTENTS_STREAM)
		return false;
	if (use != PAGES_MAPPED && can_serve(c))
		return true;
	/* A splice that has got some pages succeeds, so its caller makes a second one. */
	uint64_t n_splices = h->n_served == h->cached->n_served ? 1 : 2;

	h->n_refused += use == PAGES_USE_UNKNOWN;
	h->is_mapped = use == PAGES_MAPPED ||
		       h->n_refused > n_splices * SPLICE_ATTEMPTS;
	return h->is_mapped;
}

bool pages_fit(const struct handle *h, uint64_t size)
{
	return h->is_mapped || size == (uint64_t)h->cached->size;
}

void pages_record(const struct call *c)
{
	struct cached_inode *inode = c->handle->cached;

	if (!pages_are_wanted(&c->fi) || !pages_need_admission(c->handle))
		return;
	inode->served.len = 0;
	text_add(&inode->served, c->handle->text.base, c->handle->text.len);
}

bool pages_resume(const struct call *c)
{
	struct handle *h = c->handle;
	const struct cached_inode *inode = h->cached;

	if (inode == NULL || pages_are_wanted(&c->fi) ||
	    h->n_served == inode->n_served)
		return false;
	h->n_served = inode->n_served;
	if (c->offset == 0 || inode->served.len == 0)
		return false;
	h->text.len = 0;
	text_add(&h->text, inode->served.base, inode->served.len);
	return true;
}

void pages_on_write(struct tree *t, fuse_ino_t ino, off_t end)
{
	struct cached_inode *inode = find(t, ino);

	tell_size(ino, end);
	if (end == 0 && ranges[ino % N_RANGES].ino == ino)
		ranges[ino % N_RANGES].max = 0;
	if (inode == NULL)
		return;
	if (inode->contents != CONTENTS_LIVE) {
		inode->is_refused = true;
		return;
	}
	inode->size = UNKNOWN_SIZE;
	inode->served.len = 0; /* the writer must read what it has written */
	if (end == 0) /* the kernel drops all pages and pending replies */
		inode->has_pages = inode->is_resized = inode->may_be_larger =
			false;
	if (end == 0 || end > inode->expected)
		inode->expected = end;
}

/* ---- Replies with a size ---- */

/* Return whether the kernel must keep its cached size instead of taking size. A
 * reader must not reach a wrong end, because it sends no request there that could
 * be refused. */
static bool keeps_size(const struct cached_inode *inode, off_t size)
{
	if (inode->size == UNKNOWN_SIZE)
		return false;
	switch (inode->contents) {
	case CONTENTS_LIVE:
		return inode->has_pages || size == 0;
	case CONTENTS_SNAPSHOT:
		return inode->has_pages || size < inode->size;
	case CONTENTS_FETCHED: /* it may grow by appending */
		return inode->has_pages && size < inode->size;
	case CONTENTS_STREAM:
		break;
	}
	return true;
}

/* Return the size to put in a reply that only the cache sees. size is that of
 * the file's attributes. */
static off_t size_to_cache(struct cached_inode *inode, off_t size)
{
	if (inode == NULL)
		return size;
	if (keeps_size(inode, size))
		return inode->size;
	if (inode->contents == CONTENTS_FETCHED) {
		/* The kernel would ignore a getattr that this reply overtakes. */
		inode->is_refused = true;
		size = ENDLESS_SIZE;
	}
	set_size(inode, size);
	return size;
}

int pages_reply_entry(fuse_req_t req, const struct fuse_entry_param *e)
{
	struct cached_inode *inode = find(fuse_req_userdata(req), e->ino);
	struct fuse_entry_param cached = *e;

	cached.attr.st_size = size_to_cache(inode, e->attr.st_size);
	if (cached.attr.st_size != e->attr.st_size)
		cached.attr_timeout = 0;
	if (ranges[e->ino % N_RANGES].ino != e->ino)
		ranges[e->ino % N_RANGES] =
			(struct size_range){e->ino, ENDLESS_SIZE, 0};
	tell_size(e->ino, cached.attr.st_size);
	return fuse_reply_entry(req, &cached);
}

int pages_reply_setattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st)
{
	struct cached_inode *inode = find(fuse_req_userdata(req), ino);
	struct stat cached = *st;

	cached.st_size = size_to_cache(inode, st->st_size);
	tell_size(ino, cached.st_size);
	return fuse_reply_attr(req, &cached, 0);
}

/* Return whether the size in the reply to a getattr may be cached. */
static bool may_cache(struct cached_inode *inode, off_t size, bool is_seek)
{
	if (size != inode->size && keeps_size(inode, size) &&
	    (!is_seek || inode->contents == CONTENTS_STREAM)) {
		/* The kernel then also ignores a short reply to a pending read. */
		inode->is_refused |= inode->contents == CONTENTS_SNAPSHOT;
		return false;
	}
	set_size(inode, size);
	return true;
}

int pages_reply_getattr(fuse_req_t req, fuse_ino_t ino, const struct stat *st,
			double timeout_s, bool is_seek)
{
	const struct tree *t = fuse_req_userdata(req);
	struct cached_inode *inode = find(t, ino);

	/* If the attributes are invalidated during a request, the kernel gives
	 * the reply to stat(2), but does not cache it. With a negative offset,
	 * it locks no page. */
	if (inode != NULL && !may_cache(inode, st->st_size, is_seek) &&
	    t->session != NULL)
		fuse_lowlevel_notify_inval_inode(t->session, ino, -1, 0);
	if (inode != NULL)
		inode->asker = fuse_req_ctx(req)->pid;
	tell_size(ino, st->st_size);
	return fuse_reply_attr(req, st, timeout_s);
}
