/* SPDX-License-Identifier: MIT */
/* The file tree: maps FUSE requests to directories, and directories to the
 * ring.
 *
 * A node id tells what it stands for: the top byte is the class, the rest is
 * the class's own id (the life of a key, the index of a node, the position of a
 * file). Nothing is stored per looked-up name, so there is nothing to forget.
 * An id is never reused for something else, because the ids of lives only grow.
 * A key has a different node id in each directory that shows it.
 *
 * Lookups, listings and attributes are answered from memory at once. A change
 * becomes a struct call that waits for the ring. It is answered exactly once:
 * with the ring's result, or with EINTR when the caller is interrupted. */
#ifndef FS_VFS_TREE_H
#define FS_VFS_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "gossip/base/line.h"
#include "gossip/base/shown.h"
#include "ring/ring.h"

struct tree;
struct cluster;
struct herald;
struct fuse_lowlevel_ops;

extern const struct fuse_lowlevel_ops tree_ops;

struct tree_config {
	struct ring *ring;
	struct herald *herald;
	const char *mountpoint; /* copied */
	uid_t uid;		/* the mount's owner */
	gid_t gid;
	mode_t write_mode; /* 0755, or 0775 with a group */
	const char *version;
	const char *address;	   /* ADDR:PORT of this node */
	struct cluster *cluster;   /* borrowed; NULL: there is no cluster */
	uint32_t expect;	   /* expected number of nodes, for status/ */
	uint32_t restart_grace_ms; /* for status/limits */
	/* Begin an upgrade, and report its progress by tree_on_upgrade().
	 * Return 0 or -EBUSY. May be NULL. */
	int (*on_upgrade)(void *data);
	/* Write a backup to fd, in a forked child. Return 0 or a negative errno.
	 * May be NULL. */
	int (*write_backup)(void *data, int fd);
	void *data;
};

struct tree *tree_create(const struct tree_config *config);
void tree_destroy(struct tree *t);

/* Fill in which directories the herald announces, and how, by index in the
 * table. */
struct herald_config;
void tree_herald_dirs(struct herald_config *config);

/* Called for events of the ring. */
void tree_on_change(struct tree *t, const struct ring_change *change);
void tree_on_status(struct tree *t);
void tree_on_election(struct tree *t,
		      const struct ring_election_change *change);
/* Called for events of the cluster. */
void tree_on_peers(struct tree *t);
void tree_on_value(struct tree *t, const char *name);
void tree_on_topic(struct tree *t, const char *topic, enum gossip_topic news);
void tree_on_kept(struct tree *t, uint64_t ticket, int rc);
struct gossip_line *tree_on_dialled(struct tree *t,
				    const struct gossip_id *from);

/* Answer callers that have waited too long. Call this once per turn, before the
 * loop sleeps. Returns the milliseconds until the next call is due. */
uint32_t tree_flush(struct tree *t, uint64_t now_ms);

/* Return whether a process works on a key that this node holds, as far as the
 * locks on its files tell. */
bool tree_has_workers(const struct tree *t);

/* Refuse new calls, and abandon those that wait. Call this before
 * unmounting. */
void tree_drain(struct tree *t);

/* Set the content of status/upgrade: a word and a sentence, copied. */
void tree_on_upgrade(struct tree *t, const char *said);

/* ---- Takeover by another process (passed.c) ---- */

/* Return whether something is under way that cannot be saved. It ends soon,
 * even if no request is received. */
bool tree_is_busy(const struct tree *t);

/* Return whether a conversation with another node is under way. It cannot be
 * saved, and ends only if requests are received. While tree_hold() is on, none
 * begins. */
bool tree_is_talking(const struct tree *t);
void tree_hold(struct tree *t, bool on);

/* Save the tree; and restore it, right after tree_create(). Return 0 or
 * -EBADMSG. tree_save() writes the format of ringfs 1.0.0, and may be used only
 * if tree_fits_fixed(). */
struct buf;
struct bytes_in;
void tree_save_tagged(struct tree *t, struct buf *out);
void tree_save(struct tree *t, struct buf *out);
int tree_load(struct tree *t, struct bytes_in *in);
bool tree_fits_fixed(void);

/* Save the names of the directories; and return whether this program has all
 * that were saved, under the same numbers. It may have more. */
void tree_save_dirs(struct buf *out);
bool tree_has_dirs(struct bytes_in in);

#endif
