/* SPDX-License-Identifier: MIT */
/* Hands the open drafts over to the next program in an upgrade. */
#include "fs/keys/draft_impl.h"

#include <stdlib.h>

enum {
	SAVED_PARTIAL = 1 << 0,
	/* The first token follows. Replacements need a feature level that excludes the
	 * releases that cannot read this. */
	SAVED_REPLACEMENT = 1 << 1,
};

/* Serialize an open draft for an upgrade. It has no pending ring request, because
 * blocks_upgrade() waits for those. */
void draft_save(struct tree *t, const struct handle *h, struct buf *out)
{
	(void)t;
	const struct draft *d = h->data;
	bool is_replacement = d->first_token != d->key_id;

	buf_u32(out, d->path.queue);
	buf_string(out, d->path.name);
	buf_u32(out, d->gid);
	buf_u32(out, (uint32_t)d->tid);
	producers_save(&d->producers, out);
	buf_u8(out, producers_get_flags(&d->producers));
	buf_u64(out, d->key_id);
	buf_u8(out, (d->is_partial ? SAVED_PARTIAL : 0) |
			    (is_replacement ? SAVED_REPLACEMENT : 0));
	if (is_replacement)
		buf_u64(out, d->first_token);
	buf_u8(out, d->is_dirty);
	buf_u8(out, d->is_torn);
	buf_u8(out, d->producers.lacks_note);
	buf_u32(out, (uint32_t)-d->error);
	attributes_save(&d->attributes, out);
}

void draft_load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	uint32_t queue = bytes_u32(in);
	char *name = buf_string_of(in);
	struct draft *d = draft_add(t, h, queue, name);

	free(name);
	d->gid = bytes_u32(in);
	d->tid = (pid_t)bytes_u32(in);
	producers_load(&d->producers, in);
	producers_set_flags(&d->producers, bytes_u8(in));
	d->key_id = bytes_u64(in);
	uint8_t saved = bytes_u8(in);

	d->is_partial = saved & SAVED_PARTIAL;
	d->first_token = saved & SAVED_REPLACEMENT ? bytes_u64(in) : d->key_id;
	d->is_dirty = bytes_u8(in) != 0;
	d->is_torn = bytes_u8(in) != 0;
	d->producers.lacks_note = bytes_u8(in) != 0;
	draft_set_failed(d, -(int)bytes_u32(in));
	attributes_load(&d->attributes, in);
}

void draft_redirect(const struct tree *t, struct node *n)
{
	const struct draft *d = draft_find(t, n->id | DRAFT_INHERITED);

	if (d != NULL && d->handle != NULL)
		*n = (struct node){.in = t->dirs[TREE_DRAFT],
				   .files = t->dirs[TREE_DRAFT]->files,
				   .id = d->id};
}
