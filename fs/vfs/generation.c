/* SPDX-License-Identifier: MIT */
#include "fs/vfs/generation.h"

#include "gossip/base/hash.h"
#include "gossip/base/mem.h"

struct renewed {
	uint64_t ino;
	UT_hash_handle hh;
};

void generation_renew(struct generation *g, uint64_t key, uint64_t ino)
{
	if (generation_is_old(g, key, ino)) {
		struct renewed *r = xmalloc(sizeof(*r));

		r->ino = ino;
		HASH_ADD(hh, g->renewed, ino, sizeof(r->ino), r);
	}
}

bool generation_is_old(const struct generation *g, uint64_t key, uint64_t ino)
{
	const struct renewed *r = NULL;

	if (key == 0 || key > g->last_old_key)
		return false;
	HASH_FIND(hh, g->renewed, &ino, sizeof(ino), r);
	return r == NULL;
}

void generation_finish(struct generation *g)
{
	HASH_FREE_ALL(g->renewed);
}
