/* SPDX-License-Identifier: MIT */
/* A hold is a read-only open file that keeps one attempt of a session alive after the
 * session was closed. A worker lets its command inherit this file instead of the session.
 *
 *   open -> unbound -- begin --> bound -- the session ends --> owns the worker
 *
 * Every lookup of ctl gives a new inode. A worker makes a hold by opening the inode of
 * its session again, through /proc, which needs one FUSE request. The path of the attempt
 * would need three. O_SYNC distinguishes this open from an ordinary read-only one.
 * Thread: the loop. */
#ifndef FS_CTL_HOLD_H
#define FS_CTL_HOLD_H

#include "fs/keys/worker.h"

/* After a downgrade, an earlier release would never give back the key of a hold. */
#define HOLD_LEVEL 9

struct hold;

static inline bool hold_is_supported(const struct tree *t)
{
	return ring_level(t->ring) >= HOLD_LEVEL;
}

/* Return a hold for h, a ctl that is being opened, or NULL if h does not ask for one. */
struct hold *hold_create(struct tree *t, struct handle *h);
/* Call this at the last close. Accepts NULL. */
void hold_destroy(struct tree *t, struct hold *hold);

/* Bind the nth newest hold of the session's file and user to the attempt with this
 * token, in place of its former hold. nth counts from 1. Does nothing if there is no such
 * hold, or if it is already bound. */
void hold_bind(const struct handle *session, uint64_t nth, uint64_t token);
/* Take ownership of w, whose session has ended. w ends when the hold of its attempt
 * is closed, or at once if there is no hold. */
void hold_take_worker(struct worker *w);

/* For upgrades. */
void hold_save(const struct hold *hold, struct buf *out);
struct hold *hold_load(struct tree *t, struct handle *h, struct bytes_in *in);

#endif
