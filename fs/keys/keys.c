/* SPDX-License-Identifier: MIT */
/* keys/: all unfinished keys of the cluster. Creating a file claims the key. */
#include <errno.h>

#include "fs/keys/keyfile.h"
#include "fs/posix/maker.h"

static void create(struct call *c)
{
	c->creates = 1u << RING_VIEW_KEYS;
	keyfile_create(c, RING_CLAIM);
}

static void receive(struct call *c)
{
	c->creates = 1u << RING_VIEW_KEYS;
	keyfile_receive(c, RING_CLAIM, tree_received);
}

/* Return whether key certainly exists. Only this node can finish the keys that
 * it holds; for others, our copy may be outdated. That includes what is offered
 * here, since an offer can move or be open to all nodes. */
static bool is_ours(const struct tree *t, const struct ring_key *key)
{
	return key != NULL && ring_shows(t->ring, key, RING_VIEW_OWNED);
}

/* Refuse the open if the key still exists. Otherwise reply with ESTALE: the
 * kernel then looks up the name again, finds nothing, and creates it. */
static void refuse_if_there(struct call *c, int rc)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);

	if (rc == 0)
		rc = key != NULL && ring_shows(c->tree->ring, key,
					       RING_VIEW_KEYS)
			     ? -EEXIST
			     : -ESTALE;
	call_reply(c, rc);
}

/* Open a key. A plain touch of an existing key is an open for writing, and must
 * not look like a claim (fuse 6). But it must not be refused because of a key
 * that was finished on another node before the call began. */
static void open_key(struct call *c)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);

	if ((c->fi.flags & O_ACCMODE) == O_RDONLY && !(c->fi.flags & O_TRUNC))
		keyfile_open(c);
	else if (is_ours(c->tree, key))
		call_reply(c, -EEXIST);
	else
		call_catch_up(c, refuse_if_there);
}

static void write_note(struct call *c, const char *bytes, size_t n, off_t off)
{
	c->modifies = 1u << RING_VIEW_KEYS;
	keyfile_write(c, bytes, n, off);
}

static void set_attr(struct call *c, const struct stat *st, int to_set)
{
	c->modifies = 1u << RING_VIEW_KEYS;
	keyfile_setattr(c, st, to_set);
}

static const struct files key_files = {
	.attr = keyfile_attr,
	.open = open_key,
	.read = keyfile_read,
	.write = write_note,
	.setattr = set_attr,
	.fsync = keyfile_fsync,
	.lock = keyfile_lock,
	.release = keyfile_release,
	.save = keyfile_save,
	.load = keyfile_load,
	.xattr_names = keyfile_xattr_names,
	.xattr = keyfile_xattr,
};

const struct dir dir_keys = {
	.which = TREE_KEYS,
	.name = "keys",
	.flags = DIR_WRITABLE | DIR_HERALDED | DIR_BEST_EFFORT | DIR_DELAYED,
	.files = &key_files,
	.view = RING_VIEW_KEYS,
	.lookup = keyfile_lookup,
	.list = keyfile_list,
	.name_of = keyfile_name_of,
	.create = create,
	.unlink = keyfile_finish,
	.receive = receive,
	.on_change = keyfile_on_change,
	.finish = maker_finish,
	.save = maker_save,
	.load = maker_load,
};
