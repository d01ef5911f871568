/* SPDX-License-Identifier: MIT */
/* Standing for election: locking an open file in leaders/ (ringfs-tree.5).
 *
 *   flock -> stands -> leads -> 0
 *                   -> waits -> leads -> 0
 *                   -> EWOULDBLOCK, ENOLCK, ESTALE
 *   ... -> EINTR: a signal. The place is kept for GRACE_MS, for the same file
 *   ... -> ETIMEDOUT: the kernel's request timeout is near. The same applies
 *   LOCK_UN, or the last close: stands no more, and the next one leads
 *
 * After each change, the state of an open file is derived anew by comparing it
 * with the ring. A caller is told that it leads only if the ring says so, and
 * the node's own clock agrees. A candidate of this node without an open file is
 * withdrawn, however it came to stand.
 *
 * Thread: the loop. */
#ifndef FS_ELECTION_ELECT_H
#define FS_ELECTION_ELECT_H

#include "fs/vfs/vfs.h"

/* Prepare h, a new open file of the election whose id is file. name is copied;
 * NULL: there is no such election. */
void elect_open(struct tree *t, struct handle *h, uint64_t file,
		const char *name);

bool elect_is_open(const struct tree *t, uint64_t file);

/* Get the name of an open file, even if its election is gone; else NULL. */
const char *elect_name_of(const struct tree *t, uint64_t file);

/* Return the name of the election id if it was removed recently, and otherwise NULL. */
const char *elect_removed_name(const struct tree *t, uint64_t id);

/* Get the election to which a file refers now, even after an eviction, or NULL. */
const struct ring_election *elect_find(const struct tree *t, uint64_t file);

/* For struct files. Replies: 0, EWOULDBLOCK, EINTR, ESTALE (it led, and does so
 * no more), ETIMEDOUT (ask again), and ENOLCK (everything else). */
void elect_flock(struct call *c, int op);
bool elect_is_urgent(struct handle *h, unsigned wanted);
void elect_release(struct tree *t, struct handle *h);
void elect_save(struct tree *t, const struct handle *h, struct buf *out);
void elect_load(struct tree *t, struct handle *h, struct bytes_in *in);

/* Set the value of c->handle, which is one line; before the file stands, this
 * is the value for later. Replies with c->size; err EINVAL, EFBIG, ESTALE and
 * the ring's. */
void elect_write(struct call *c, const char *bytes, size_t n);

/* Record that the command of this node's leader in term has exited with status. The ring
 * learns of it when that leader resigns. 0; -ESTALE: e has no such leader on this node;
 * -EPERM: the leader is another user's. */
int elect_set_exit(const struct call *c, const struct ring_election *e,
		   uint64_t term, uint8_t status);

/* Return the term in which the file leads, or 0. */
uint64_t elect_term_of(const struct handle *h);

/* Return whether the file led and does so no more. */
bool elect_has_lost(const struct handle *h);

/* Return whether c belongs to this process, and to an open file. */
bool elect_is_ours(const struct tree *t, const struct ring_candidate *c);

/* Return the user who stands as c, which must be ours. */
uid_t elect_user_of(const struct tree *t, const struct ring_candidate *c);

/* Return whether a caller on this node was told that it leads an election. */
bool elect_is_leading(const struct tree *t);

/* What becomes of a seat that a draining node has. */
struct elect_handover {
	const char *name; /* of the election */
	enum elect_fate {
		ELECT_MOVING, /* it has notice (stop.h), or its resignation is under way */
		ELECT_NO_STANDBY,
		ELECT_LOCKED, /* it is not a service, or its leader takes no notice */
	} fate;
};

/* Return the seats of this node if it drains, as a new array of *n that free() releases.
 * The names are borrowed until the next turn of the loop. */
struct elect_handover *elect_handovers(const struct tree *t, size_t *n);

/* For struct dir of leaders/. */
void elect_on_election(struct tree *t,
		       const struct ring_election_change *change);
void elect_on_status(struct tree *t);
uint64_t elect_tick(struct tree *t, uint64_t now_ms);
void elect_finish(struct tree *t);
void elect_save_all(struct tree *t, struct buf *out);
void elect_load_all(struct tree *t, struct bytes_in *in);
bool elect_is_busy(const struct tree *t);

/* Return the names of the elections that this node leads, as a new array of *n
 * that free() releases, and the number of all elections. The names are borrowed
 * until the next turn of the loop. */
const char **dir_leading_all(struct tree *t, size_t *n, size_t *n_elections);

#endif
