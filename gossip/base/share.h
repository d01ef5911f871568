/* SPDX-License-Identifier: MIT */
/* Per-user quotas on shared resources.
 *
 * Anything that a member of the mount's group adds is charged to that user, the
 * *payer*. One payer may use a quarter of the capacity, and all payers together half.
 * One user therefore cannot lock out another, and all users together cannot lock out
 * root. No I/O. */
#ifndef GOSSIP_BASE_SHARE_H
#define GOSSIP_BASE_SHARE_H

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#include "gossip/base/hash.h"

/* A payer is a user id plus 1. Root and a mount's owner have no quota, and use this
 * value. */
#define SHARE_NO_PAYER 0

/* A hash table of the usage of each payer whose usage is not 0. An empty table is NULL. */
struct shares {
	uint32_t payer;
	uint64_t used;
	UT_hash_handle hh;
};

static inline uint32_t share_payer(uint32_t uid)
{
	return uid + 1;
}

/* Return one payer's quota, given the total capacity `room`. */
static inline uint64_t share_max(uint64_t room)
{
	return room / 4;
}

/* Add n, which may be negative, to the usage of payer. */
static inline void shares_add(struct shares **table, uint32_t payer, int64_t n)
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

/* Return whether payer can use n more without exceeding the quota. */
static inline bool shares_admit(const struct shares *table, uint32_t payer,
				uint64_t n, uint64_t room)
{
	const struct shares *s;

	if (payer == SHARE_NO_PAYER)
		return true;
	HASH_FIND(hh, table, &payer, sizeof(payer), s);
	return (s != NULL ? s->used : 0) + n <= share_max(room);
}

#endif
