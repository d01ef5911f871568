/* SPDX-License-Identifier: MIT */
#include "fs/callers/creator.h"

#include <stdlib.h>
#include <time.h>

#include "fs/vfs/save.h"
#include "gossip/base/fields.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

enum {
	CREATORS_MAX = 16384, /* then the oldest record is dropped */
	TAG_CREATOR = 2,      /* in an upgrade; 1.11.0 has used 1 */
};

struct creator {
	fuse_ino_t ino;
	fuse_ino_t copy_ino; /* see creator_copy(); or 0 */
	pid_t tid;
	uid_t uid;
	struct timespec created; /* wall-clock time */
	uint64_t until_ms;
	UT_hash_handle hh; /* by ino, oldest first */
};

static struct creator **creators_of(struct tree *t)
{
	return (struct creator **)tree_data(t, TREE_SUBMIT);
}

static struct creator *find_creator(struct tree *t, fuse_ino_t ino)
{
	struct creator *r = NULL;

	HASH_FIND(hh, *creators_of(t), &ino, sizeof(ino), r);
	return r;
}

static void remove_creator(struct tree *t, struct creator *r)
{
	HASH_DEL(*creators_of(t), r);
	free(r);
}

static void put_creator(struct tree *t, struct creator value)
{
	struct creator **all = creators_of(t);
	struct creator *r = find_creator(t, value.ino);

	if (r == NULL && *all != NULL &&
	    (HASH_COUNT(*all) == CREATORS_MAX || (*all)->until_ms <= boot_ms()))
		r = *all;
	if (r != NULL)
		remove_creator(t, r);
	r = xmalloc(sizeof(*r));
	*r = value;
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): removal has updated *all */
	HASH_ADD(hh, *all, ino, sizeof(r->ino), r);
}

void creator_add(const struct call *c, fuse_ino_t ino)
{
	struct creator r = {
		.ino = ino,
		.tid = c->pid,
		.uid = c->uid,
		.until_ms = boot_ms() + (uint64_t)(CREATED_ENTRY_S * 1000),
	};

	clock_gettime(CLOCK_REALTIME, &r.created);
	put_creator(c->tree, r);
}

fuse_ino_t creator_key_ino(uint64_t id)
{
	return tree_ino_of(TREE_SUBMIT, id);
}

void creator_copy(struct tree *t, fuse_ino_t ino, fuse_ino_t new_ino)
{
	struct creator *r = find_creator(t, ino);

	if (r == NULL)
		return;
	struct creator copy = *r;

	r->copy_ino = new_ino;
	copy.ino = new_ino;
	put_creator(t, copy);
}

void creator_on_reopen(fuse_req_t req, fuse_ino_t ino)
{
	struct tree *t = fuse_req_userdata(req);
	const struct fuse_ctx *caller = fuse_req_ctx(req);
	struct creator *r = find_creator(t, ino);

	if (r == NULL || r->tid != caller->pid || r->uid != caller->uid)
		return;
	fuse_ino_t copy_ino = r->copy_ino;

	remove_creator(t, r);
	r = find_creator(t, copy_ino);
	if (r != NULL)
		remove_creator(t, r);
}

static enum creator_right right_to_time(const struct creator *r,
					struct timespec time)
{
	if (time.tv_sec == r->created.tv_sec && time.tv_nsec == 0)
		return CREATOR_IF_KEY_EXISTS;
	bool is_earlier = time.tv_sec != r->created.tv_sec
				  ? time.tv_sec < r->created.tv_sec
				  : time.tv_nsec <= r->created.tv_nsec;

	return is_earlier ? CREATOR_ALLOWED : CREATOR_REFUSED;
}

enum creator_right creator_may_set(fuse_req_t req, fuse_ino_t ino,
				   const struct stat *st, int to_set)
{
	const struct fuse_ctx *caller = fuse_req_ctx(req);
	const struct creator *r = find_creator(fuse_req_userdata(req), ino);

	if (r == NULL || r->tid != caller->pid || r->uid != caller->uid ||
	    boot_ms() >= r->until_ms ||
	    to_set & (FUSE_SET_ATTR_SIZE | FUSE_SET_ATTR_MTIME_NOW))
		return CREATOR_REFUSED;
	/* The copy has read its source, so the access time may be recent. */
	if (to_set & FUSE_SET_ATTR_MTIME)
		return right_to_time(r, st->st_mtim);
	return to_set & FUSE_SET_ATTR_ATIME ? CREATOR_REFUSED : CREATOR_ALLOWED;
}

void creator_save(struct tree *t, struct buf *out)
{
	struct buf fields = {0};

	for (const struct creator *r = *creators_of(t); r; r = r->hh.next) {
		struct buf one = {0};

		buf_u64(&one, r->ino);
		buf_u32(&one, (uint32_t)r->tid);
		buf_u32(&one, r->uid);
		tree_save_time(&r->created, &one);
		buf_u64(&one, r->until_ms);
		field_put_nested(&fields, TAG_CREATOR, &one);
		free(one.base);
	}
	tree_save_fields(&fields, out);
}

void creator_load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);

	for (struct field f; field_next(&fields, &f);) {
		if (f.tag != TAG_CREATOR)
			continue;
		struct creator r = {.ino = bytes_u64(&f.value)};

		r.tid = (pid_t)bytes_u32(&f.value);
		r.uid = bytes_u32(&f.value);
		tree_load_time(&r.created, &f.value);
		r.until_ms = bytes_u64(&f.value);
		in->bad |= f.value.bad;
		put_creator(t, r);
	}
}

void creator_finish(struct tree *t)
{
	HASH_FREE_ALL(*creators_of(t));
}
