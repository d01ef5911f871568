/* SPDX-License-Identifier: MIT */
/* Hands the open drafts over to the next program in an upgrade. */
#include "fs/keys/draft_impl.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/keys/keyfile_impl.h"
#include "fs/keys/maker.h"
#include "fs/vfs/save.h"
#include "gossip/base/fields.h"

#define TAG_SUBMISSION 1 /* in a file of submit/ that 2.0.0 has saved */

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

/* ---- The top-level submissions of 2.0.0 ---- */

/* Replace the data of h by a draft. 2.0.0 has committed every write, so the key has the
 * note. */
static struct draft *convert(struct tree *t, struct handle *h)
{
	const struct ring_key *key = ring_find_id(t->ring, h->id);
	const struct keyfile old = *(const struct keyfile *)h->data;
	bool is_open = key != NULL && key->submitting &&
		       ring_key_first_token(key) <= old.token;

	keyfile_release(t, h);
	maker_forget(t, h->id);
	h->files = t->dirs[TREE_DRAFT]->files;
	h->id |= DRAFT_INHERITED;
	struct draft *d = draft_add(t, h, RING_TOP, is_open ? key->name : "");

	d->key_id = h->id & ~DRAFT_INHERITED;
	d->first_token = is_open ? ring_key_first_token(key) : old.token;
	d->is_torn = old.is_torn;
	h->text.len = 0;
	if (is_open) {
		d->gid = key->gid;
		d->is_partial = key->flags & RING_FLAG_PARTIAL;
		text_add(&h->text, key->note, key->note_len);
	}
	return d;
}

void draft_inherit(struct tree *t, struct handle *h, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);
	struct field f;

	if (!keyfile_created(h) || !field_next(&fields, &f) ||
	    f.tag != TAG_SUBMISSION)
		return;
	struct draft *d = convert(t, h);

	producers_load(&d->producers, &f.value);
	d->producers.newest_pid = (pid_t)bytes_u32(&f.value);
	producers_set_flags(&d->producers, bytes_u8(&f.value));
	d->producers.lacks_note = bytes_u8(&f.value) != 0;
	int error = -(int)bytes_u32(&f.value);

	draft_set_failed(d, error == 0 && d->path.name[0] == '\0' ? -ESTALE
								  : error);
	d->tid = d->producers.all[0];
	in->bad |= f.value.bad;
}

void draft_redirect(const struct tree *t, struct node *n)
{
	const struct draft *d = draft_find(t, n->id | DRAFT_INHERITED);

	if (d != NULL && d->handle != NULL)
		*n = (struct node){.in = t->dirs[TREE_DRAFT],
				   .files = t->dirs[TREE_DRAFT]->files,
				   .id = d->id};
}
