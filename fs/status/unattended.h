/* SPDX-License-Identifier: MIT */
/* Finds keys of this node that have been idle for longer than the policy `unattended`.
 *
 * A timer for each key would cost every claim time and memory. So the keys that this
 * node holds are examined in turn, a slice each second. Thread: the loop. */
#ifndef FS_STATUS_UNATTENDED_H
#define FS_STATUS_UNATTENDED_H

#include "fs/status/facts.h"

struct tree;

/* Start from {0}. */
struct unattended {
	uint64_t ids[FACTS_ROWS]; /* n_ids keys that were found */
	size_t n_ids;
	size_t next;	 /* position in the keys of this node */
	uint64_t due_ms; /* time of the next slice */
};

/* Examine some keys if that is due. Call this in each turn of the loop. */
void unattended_step(struct unattended *u, struct tree *t, uint64_t now_ms);

/* Fill f->unattended with the keys that were found and are still idle. */
void unattended_gather(const struct unattended *u, struct tree *t,
		       struct facts *f);

#endif
