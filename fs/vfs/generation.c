/* SPDX-License-Identifier: MIT */
#include "fs/vfs/generation.h"

#include "fs/vfs/journal.h"
#include "gossip/base/hash.h"
#include "gossip/base/mem.h"

/* An inode from an earlier daemon that has since been looked up again. */
struct renewed {
	uint64_t ino;
	UT_hash_handle hh;
};

struct kept_inode {
	uint64_t ino;
	uint32_t number;
	UT_hash_handle hh;
};

static struct kept_inode *find_kept(const struct generation *g, uint64_t ino)
{
	struct kept_inode *k = NULL;

	HASH_FIND(hh, g->kept, &ino, sizeof(ino), k);
	return k;
}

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

void generation_keep(struct generation *g, uint64_t ino, uint32_t number)
{
	struct kept_inode *k = find_kept(g, ino);

	if (k == NULL) {
		k = xmalloc(sizeof(*k));
		k->ino = ino;
		HASH_ADD(hh, g->kept, ino, sizeof(k->ino), k);
	}
	k->number = number;
}

bool generation_is_kept(const struct generation *g, uint64_t ino)
{
	return find_kept(g, ino) != NULL;
}

uint32_t generation_of(const struct generation *g, uint64_t ino)
{
	const struct kept_inode *k = find_kept(g, ino);

	return k != NULL ? k->number : g->number;
}

void generation_record(const struct generation *g, struct journal *j)
{
	journal_add(j, JOURNAL_GENERATION, 0, NULL, (uint64_t)g->number + 1);
	for (const struct kept_inode *k = g->kept; k != NULL; k = k->hh.next)
		journal_add(j, JOURNAL_GENERATION, k->ino, NULL,
			    (uint64_t)k->number + 1);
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

void generation_save_kept(const struct generation *g, struct buf *out)
{
	for (const struct kept_inode *k = g->kept; k != NULL; k = k->hh.next) {
		buf_u64(out, k->ino);
		buf_u32(out, k->number);
	}
}

void generation_load_kept(struct generation *g, struct bytes_in *in)
{
	while (bytes_left(in) > 0 && !in->bad) {
		uint64_t ino = bytes_u64(in);

		generation_keep(g, ino, bytes_u32(in));
	}
}

void generation_finish(struct generation *g)
{
	HASH_FREE_ALL(g->kept);
	HASH_FREE_ALL(g->renewed);
}
