/* SPDX-License-Identifier: MIT */
#include "fs/keys/held.h"

#include <errno.h>

#include "fs/keys/keyfile.h"
#include "fs/posix/maker.h"

/* Check that the note may be written: only the node that works on the key may
 * do that, so the key must be in owned/. */
static int may_write(const struct call *c)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);

	if (key == NULL)
		return c->what == CALL_WRITE ? -ESTALE : -ENOENT;
	if (key->state == RING_HELD || key->state == RING_RELEASING)
		return 0;
	return c->what == CALL_WRITE ? -ESTALE : -EPERM;
}

void held_open(struct call *c)
{
	bool writes =
		(c->fi.flags & O_ACCMODE) != O_RDONLY || c->fi.flags & O_TRUNC;
	int rc = writes ? may_write(c) : 0;

	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	c->modifies = 1u << RING_VIEW_OWNED;
	keyfile_open(c);
}

void held_write(struct call *c, const char *bytes, size_t n, off_t off)
{
	int rc = may_write(c);

	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	c->modifies = 1u << RING_VIEW_OWNED;
	keyfile_write(c, bytes, n, off);
}

/* Changes of times and modes are accepted for files that may be written, for cp
 * -p, install and rsync. But only the current time is stored: touch says that
 * the work goes on. If the same touch has just made the key, that is already
 * recorded. */
static void set_others(struct call *c, int to_set)
{
	if (to_set & FUSE_SET_ATTR_MTIME_NOW &&
	    maker_is(c, c->id) != MAKER_OPEN)
		keyfile_touch(c);
	else
		call_reply(c, 0);
}

void held_setattr(struct call *c, const struct stat *st, int to_set)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);
	int rc = key == NULL ? -ENOENT : may_write(c);

	if (rc == -ENOENT && c->handle != NULL)
		rc = -ESTALE;
	if (rc == -EPERM && (to_set & ~KEYFILE_OWNER) == 0 &&
	    keyfile_same(key, st, to_set))
		call_reply(c, 0); /* no change */
	else if (rc != 0)
		call_reply(c, rc);
	else if (to_set & FUSE_SET_ATTR_SIZE) {
		c->modifies = 1u << RING_VIEW_OWNED;
		keyfile_resize(c, st->st_size);
	} else {
		set_others(c, to_set);
	}
}

const struct files held_files = {
	.attr = keyfile_attr,
	.open = held_open,
	.read = keyfile_read,
	.write = held_write,
	.setattr = held_setattr,
	.fsync = keyfile_fsync,
	.lock = keyfile_lock,
	.release = keyfile_release,
	.save = keyfile_save,
	.load = keyfile_load,
	.xattr_names = keyfile_xattr_names,
	.xattr = keyfile_xattr,
};
