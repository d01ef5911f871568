/* SPDX-License-Identifier: MIT */
/* The requests `ends` and `all-ends` of the form `list` (fs/README.md), which list how keys
 * have ended. They read this node's record, fill the gaps from those of other members
 * (fs/ended/merge.h), and what is left from done/. Thread: the loop. */
#ifndef FS_CTL_ENDS_H
#define FS_CTL_ENDS_H

#include "fs/ctl/stream.h"

struct ends;

/* Begin to answer the request r. The queue must exist. Returns 0, -EINVAL, -ENOSPC, or
 * -EOPNOTSUPP if the tree has no record. */
int ends_begin(struct stream *s, const struct record *r, struct ends **out);
void ends_destroy(struct ends *e); /* accepts NULL */

/* Advance each request by a bounded amount of work. Call this in each loop iteration.
 * Returns the deadline for the next call. */
uint64_t ends_tick(uint64_t now_ms);

/* Stop answering other members. */
void ends_finish(void);

#endif
