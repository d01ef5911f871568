/* SPDX-License-Identifier: MIT */
#include "gossip/base/share.h"

#include <assert.h>
#include <stdlib.h>

#include "gossip/base/hash.h"

/* A payer who uses nothing is not listed. */
struct shares {
	uint32_t payer;
	uint64_t used;
	UT_hash_handle hh;
};

void shares_add(struct shares **table, uint32_t payer, int64_t n)
{
	struct shares *s;

	if (payer == SHARE_NO_PAYER || n == 0)
		return;
	HASH_FIND(hh, *table, &payer, sizeof(payer), s);
	if (s == NULL) {
		s = xcalloc(1, sizeof(*s));
		s->payer = payer;
		HASH_ADD(hh, *table, payer, sizeof(s->payer), s);
	}
	assert(n > 0 || s->used >= (uint64_t)-n);
	s->used += (uint64_t)n;
	if (s->used > 0)
		return;
	HASH_DEL(*table, s);
	free(s);
}

bool shares_admit(const struct shares *table, uint32_t payer, uint64_t n,
		  uint64_t room)
{
	const struct shares *s;

	if (payer == SHARE_NO_PAYER)
		return true;
	HASH_FIND(hh, table, &payer, sizeof(payer), s);
	return (s != NULL ? s->used : 0) + n <= share_max(room);
}

void shares_finish(struct shares **table)
{
	struct shares *s = *table;

	HASH_CLEAR(hh, *table);
	while (s != NULL) {
		struct shares *next = s->hh.next;

		free(s);
		s = next;
	}
}
