/* SPDX-License-Identifier: MIT */
/* The end of a rename that has made a key, or the note of a key, from a
 * file. */
#include <string.h>

#include "fs/posix/scratch.h"

/* The note has arrived, so the key that had it is not needed any more. If both
 * changes were one commit, the key would be gone even if the note came too
 * late. */
static void finish_source(struct call *c)
{
	const struct ring_key *key = ring_find_id(c->tree->ring, c->id);

	if (key == NULL) {
		call_reply(c, 0);
		return;
	}
	memcpy(c->name, key->name, key->name_len + 1u);
	c->creates = 0;
	c->deletes = 1u << RING_VIEW_OWNED;
	c->op = (struct ring_op){
		.type = RING_FINISH,
		.id = key->id,
		.token = key->token,
		.uid = c->uid,
		.gid = c->gid,
		.as_owner = call_may_administer(c) == 0,
	};
	call_commit(c, NULL);
}

void tree_received(struct call *c, int rc)
{
	if (rc == 0 && c->dir->which == TREE_OWNED) {
		finish_source(c);
		return;
	}
	if (rc == 0)
		scratch_remove(c->tree, c->id);
	call_reply(c, rc);
}
