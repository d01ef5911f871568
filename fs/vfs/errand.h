/* SPDX-License-Identifier: MIT */
/* Errands: operations that the ring must carry out although no caller may wait
 * for them any more, for example after a file was closed. An errand is repeated
 * until the ring has carried it out, or says that there is nothing left to do.
 *
 * The end of the mount also ends the errands: the other nodes, or the next
 * start of this one, offer again what this node has left behind. Thread: the
 * loop. */
#ifndef FS_VFS_ERRAND_H
#define FS_VFS_ERRAND_H

#include "fs/vfs/vfs.h"

/* Submit op until it is carried out. It may be carried out twice, or much later,
 * so it must have an id, and either a token or args.is_producer. op, its
 * name and its note are copied. c, if not NULL, is answered after
 * the first attempt, always with 0: the ring may be unavailable for long. */
void errand_run(struct tree *t, const struct ring_op *op, struct call *c);

/* The same without a caller, waiting up to cork_ms to share a commit. */
void errand_run_corked(struct tree *t, const struct ring_op *op,
		       uint8_t cork_ms);

/* Return whether an errand is about to take key away from its holder. */
bool errand_releases(const struct tree *t, const struct ring_key *key);

/* Repeat the errands that were refused. Returns when the next call is due. */
uint64_t errand_tick(struct tree *t, uint64_t now_ms);

/* Release all errands. No request may be under way. */
void errand_finish(struct tree *t);

#endif
