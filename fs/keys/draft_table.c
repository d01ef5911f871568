/* SPDX-License-Identifier: MIT */
/* The table of drafts, by id and by name. */
#include "fs/keys/draft_impl.h"

#include <assert.h>
#include <string.h>

#include "gossip/base/util.h"

struct draft *draft_find(const struct tree *t, uint64_t id)
{
	struct draft *d = NULL;

	HASH_FIND(hh, drafts_of(t)->by_id, &id, sizeof(id), d);
	return d;
}

struct draft_name draft_name_of(uint32_t queue, const char *name)
{
	struct draft_name path = {.queue = queue};

	memcpy(path.name, name, strnlen(name, RING_NAME_MAX));
	return path;
}

struct draft *draft_add(struct tree *t, struct handle *h, uint32_t queue,
			const char *name)
{
	struct draft *d = xcalloc(1, sizeof(*d));

	d->tree = t;
	d->id = h->id;
	d->path = draft_name_of(queue, name);
	d->handle = h;
	d->uid = h->uid;
	h->data = d;
	HASH_ADD(hh, drafts_of(t)->by_id, id, sizeof(d->id), d);
	HASH_ADD(by_name, drafts_of(t)->by_name, path, sizeof(d->path), d);
	return d;
}

void draft_set_failed(struct draft *d, int error)
{
	assert(d->error == 0); /* or it has left by_name already */
	if (error != 0 && d->handle != NULL)
		HASH_DELETE(by_name, drafts_of(d->tree)->by_name, d);
	d->error = error;
}
