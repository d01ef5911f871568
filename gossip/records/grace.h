/* SPDX-License-Identifier: MIT */
/* Values that another member has removed, and may be about to set again.
 *
 * install(1) removes a value before it writes the new one, so a removal is delayed. Usually
 * its writer does that. But a removal that a commit has named is sent at once, because the
 * readers of all values wait for that version. Each receiver then keeps the old value here
 * for the same time, its grace period, and only the readers of that name wait (S12).
 *
 * Thread: loop. Private to gossip/. */
#ifndef GOSSIP_RECORDS_GRACE_H
#define GOSSIP_RECORDS_GRACE_H

#include "gossip/base/hash.h"
#include "gossip/records/model.h"

/* A value in its grace period. A pointer to the oldest one, or NULL, is the table. */
struct grace {
	uint64_t since_us; /* when its removal arrived */
	struct gossip_id writer;
	uint64_t counter;
	const char *bytes;
	size_t len;
	UT_hash_handle hh;
	char name[];
};

/* Begin the grace period of a value, which is copied. Its name must not have one. */
void grace_begin(struct grace **all, const struct model_view *value,
		 uint64_t now_us);
/* Look up a name. NULL if it has no grace period. */
struct grace *grace_find(struct grace *all, const char *name, size_t len);
/* Return when the oldest grace period is over; UINT64_MAX if there is none. */
uint64_t grace_due_us(const struct grace *all);
/* Free one, which may be NULL. */
void grace_end(struct grace **all, struct grace *one);

#endif
