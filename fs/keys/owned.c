/* SPDX-License-Identifier: MIT */
/* owned/: the keys this node works on. Creating a file claims the key, removing
 * it finishes the key. Moving it to recover/ gives the key back, to parked/
 * parks it, and to done/ finishes and remembers it. */
#include "fs/keys/held.h"
#include "fs/keys/keyfile.h"

static void create(struct call *c)
{
	c->creates = 1u << RING_VIEW_OWNED;
	keyfile_create(c, RING_CLAIM);
}

static void receive(struct call *c)
{
	const struct ring_key *key = ring_find(c->tree->ring, c->name);

	if (key != NULL && ring_shows(c->tree->ring, key, RING_VIEW_OWNED)) {
		keyfile_replace(c, key);
		return;
	}
	c->creates = 1u << RING_VIEW_OWNED;
	keyfile_receive(c, RING_CLAIM, tree_received);
}

const struct dir dir_owned = {
	.which = TREE_OWNED,
	.name = "owned",
	.flags = DIR_WRITABLE | DIR_HERALDED | DIR_DELAYED,
	.files = &held_files,
	.view = RING_VIEW_OWNED,
	.lookup = keyfile_lookup,
	.list = keyfile_list,
	.name_of = keyfile_name_of,
	.create = create,
	.unlink = keyfile_finish,
	.receive = receive,
	.rename = keyfile_move,
};
