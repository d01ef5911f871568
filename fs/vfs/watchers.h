/* SPDX-License-Identifier: MIT */
/* Keeps the event of a top-level offer until somebody can hear it.
 *
 * A watch pins its inode. So after a prune (prune.h), the kernel forgets recover/ at once, or
 * when the last watch, open file or working directory there is gone. From then until the next
 * lookup, no process can hear an event. A kernel that cannot prune never gives this proof, and
 * the directory counts as watched from its first lookup on.
 *
 * An offer is *seen* once it was announced, listed or looked up, and stays so while it is offered
 * to this node, also through restarts and partitions. No script can be working on an unseen
 * one. So only those are announced late, or go to another node (ring/node/forward.c).
 *
 * watchers_core.h makes the decisions. Thread: the loop. */
#ifndef FS_VFS_WATCHERS_H
#define FS_VFS_WATCHERS_H

#include "fs/herald/herald.h"
#include "fs/vfs/dir.h"
#include "fs/vfs/request.h"

struct pruner;

/* Return whether n is the top-level recover/. */
bool watchers_is_dir(const struct node *n);
struct pruner *watchers_pruner(struct tree *t);

/* ---- Requests of the kernel ---- */

/* Count a lookup of the directory. is_own: it comes from the daemon or its herald. Returns
 * whether the kernel may cache the name. */
bool watchers_on_lookup(struct tree *t, bool is_own);
/* The kernel drops n references to ino, which may be any inode. */
void watchers_on_forget(struct tree *t, fuse_ino_t ino, uint64_t n);
/* Call this before r is answered, wherever it is. is_own: it comes from the herald. */
void watchers_on_request(struct tree *t, const struct request *r, bool is_own);
/* A process begins to list the directory. */
void watchers_on_listing(struct tree *t);
/* The directory was closed, or a file that may be in it. */
void watchers_on_close(struct tree *t);

/* ---- Keys ---- */

/* Return whether to raise this event in the directory now. */
bool watchers_admit_event(struct tree *t, const char *name,
			  enum herald_what what);
/* Return whether no process can know of this node's offer key; if key is NULL, whether
 * there may be such an offer. */
bool watchers_is_unseen(const struct tree *t, const struct ring_key *key);
/* Return whether a process may be watching the directory. */
bool watchers_may_exist(const struct tree *t);
/* Return whether the kernel can show that the directory is not watched. */
bool watchers_can_tell(const struct tree *t);
/* Return whether it is watched, or keys were taken from it lately. */
bool watchers_is_active(const struct tree *t);

/* ---- Restarts ---- */

/* Write to t->journal what the next daemon must know. */
void watchers_record(struct tree *t);
/* Continue from that. Call this when the directories are replayed, before any event. */
void watchers_replay(struct tree *t, struct bytes_in records);

/* Callbacks for the struct dir of recover/. */
void watchers_init(struct tree *t);
void watchers_finish(struct tree *t);
void watchers_on_change(struct tree *t, const struct ring_change *change);
uint64_t watchers_tick(struct tree *t, uint64_t now_ms);
void watchers_save(struct tree *t, struct buf *out);
void watchers_load(struct tree *t, struct bytes_in *in);

/* Return whether a helper thread is in the mount (prune.h). The daemon must keep reading FUSE
 * requests for it to end. None starts while work is paused by tree_hold(). */
bool watchers_is_busy(const struct tree *t);

#endif
