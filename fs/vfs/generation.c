/* SPDX-License-Identifier: MIT */
#include "fs/vfs/generation.h"

#include "gossip/base/hash.h"
#include "gossip/base/mem.h"

/* An inode from an earlier daemon that has since been looked up again. */
struct renewed {
	uint64_t ino;
	UT_hash_handle hh;
};

static void add_renewed(struct generation *g, uint64_t ino)
{
	struct renewed *r = xmalloc(sizeof(*r));

	r->ino = ino;
	HASH_ADD(hh, g->renewed, ino, sizeof(r->ino), r);
}

void generation_renew(struct generation *g, uint64_t key, uint64_t ino)
{
	if (generation_is_old(g, key, ino))
		add_renewed(g, ino);
}

bool generation_is_old(const struct generation *g, uint64_t key, uint64_t ino)
{
	const struct renewed *r = NULL;

	if (key == 0 || key > g->last_old_key)
		return false;
	HASH_FIND(hh, g->renewed, &ino, sizeof(ino), r);
	return r == NULL;
}

void generation_save(const struct generation *g, struct buf *out)
{
	buf_u64(out, g->last_old_key);
	for (const struct renewed *r = g->renewed; r != NULL; r = r->hh.next)
		buf_u64(out, r->ino);
}

void generation_load(struct generation *g, struct bytes_in *in)
{
	g->last_old_key = bytes_u64(in);
	while (bytes_left(in) > 0 && !in->bad)
		add_renewed(g, bytes_u64(in));
}

void generation_finish(struct generation *g)
{
	HASH_FREE_ALL(g->renewed);
}
