/* SPDX-License-Identifier: MIT */
/* recover/: keys that are offered to this node and not yet taken by a worker.
 * Moving one to owned/ takes it, and so does flock. If many try, one wins. */
#include "fs/keys/held.h"
#include "fs/keys/keyfile.h"
#include "fs/keys/worker.h"

/* Attributes never fail here. A program that opens a file to lock it may be too
 * late at any step: the lookup found the key, and now it is finished. It still
 * gets a file, which has no key, and flock(2) reports the rest: see
 * worker.h. */
static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	keyfile_attr(t, id, st);
	return 0;
}

static void open_offered(struct call *c)
{
	bool reads = (c->fi.flags & O_ACCMODE) == O_RDONLY;

	if (reads && ring_find_id(c->tree->ring, c->id) == NULL)
		worker_open_late(c);
	else
		held_open(c);
}

static const struct files recover_files = {
	.attr = attr,
	.open = open_offered,
	.read = keyfile_read,
	.write = held_write,
	.setattr = held_setattr,
	.fsync = keyfile_fsync,
	.flock = worker_flock,
	.lock = keyfile_lock,
	.release = worker_release,
	.save = worker_save,
	.load = worker_load,
	.xattr_names = keyfile_xattr_names,
	.xattr = keyfile_xattr,
};

const struct dir dir_recover = {
	.which = TREE_RECOVER,
	.name = "recover",
	.flags = DIR_WRITABLE | DIR_HERALDED,
	.files = &recover_files,
	.view = RING_VIEW_RECOVER,
	.lookup = keyfile_lookup,
	.list = keyfile_list,
	.name_of = keyfile_name_of,
	.create = worker_create,
	.unlink = keyfile_finish,
	.rename = keyfile_move,
	.on_flush = worker_tick,
	.finish = worker_finish,
	.save = worker_save_late,
	.load = worker_load_late,
	.is_busy = worker_is_busy,
};
