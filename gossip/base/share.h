/* SPDX-License-Identifier: MIT */
/* The share that one user has of something that all users need.
 *
 * Whatever a member of the mount's group adds has him as its *payer*. No payer
 * gets more than a quarter of the room, and all together get half, so none can
 * shut out another, nor all of them root. Pure. */
#ifndef GOSSIP_BASE_SHARE_H
#define GOSSIP_BASE_SHARE_H

#include <stdbool.h>
#include <stdint.h>

/* A payer is a user id plus 1. Root and a mount's owner do not pay. */
#define SHARE_NO_PAYER 0

/* What each payer uses. NULL is the empty table. */
struct shares;

static inline uint32_t share_payer(uint32_t uid)
{
	return uid + 1;
}

/* Return how much of room one payer may use. */
static inline uint64_t share_max(uint64_t room)
{
	return room / 4;
}

/* Count n more for payer, or less if n is negative. */
void shares_add(struct shares **table, uint32_t payer, int64_t n);

/* Return whether payer would stay within his share of room with n more. */
bool shares_admit(const struct shares *table, uint32_t payer, uint64_t n,
		  uint64_t room);

void shares_finish(struct shares **table);

#endif
