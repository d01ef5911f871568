/* SPDX-License-Identifier: MIT */
/* Detects inodes of keys that the kernel got from an earlier daemon of a
 * persistent mount. A descriptor that was opened under that daemon must not see
 * or change a later attempt.
 *
 * A key keeps its node id across a restart, and requests such as GETXATTR name no
 * open file. But each daemon has its own generation number, so the kernel
 * invalidates the old inode at the next lookup. Until then, the daemon refuses
 * the node id.
 *
 * The file of a worker that has kept its key is an exception, because close(2) of an
 * invalidated inode fails with EIO. So that key's inodes in keys/ and recover/ keep
 * their generation.
 *
 * Linux compares generation numbers since 5.14 and 5.10.63 (commit 15db16837a35).
 * An older kernel keeps the inode, so after the lookup such requests reach the key.
 *
 * Thread: the loop. */
#ifndef FS_VFS_GENERATION_H
#define FS_VFS_GENERATION_H

#include <stdint.h>

#include "gossip/base/buf.h"

struct generation {
	/* The inode generation of all files, not only keys. Files that were
	 * opened under an earlier daemon must not share cached pages with new
	 * ones. */
	uint32_t number;
	uint64_t last_old_key; /* highest key id when the mount was adopted */
	/* Node ids of keys up to last_old_key that were looked up after the
	 * adoption. */
	struct renewed *renewed;
	struct kept_inode *kept;
};

struct journal;

/* Record that this daemon has answered a lookup with ino, so that the inode is no
 * longer stale. key is the id of the file's key. */
void generation_renew(struct generation *g, uint64_t key, uint64_t ino);

/* Return whether ino is stale: its key existed before this daemon adopted the
 * mount, and ino has not been looked up since. */
bool generation_is_old(const struct generation *g, uint64_t key, uint64_t ino);

/* Give ino the generation that it has had under an earlier daemon, from now on. */
void generation_keep(struct generation *g, uint64_t ino, uint32_t number);
bool generation_is_kept(const struct generation *g, uint64_t ino);
/* Return the generation of the file ino. */
uint32_t generation_of(const struct generation *g, uint64_t ino);

/* Write the records JOURNAL_GENERATION to a new journal, that of the daemon first. */
void generation_record(const struct generation *g, struct journal *j);

/* Save and restore g across an upgrade. g->number is not saved, because it is
 * derived from tree_config.first_id. */
void generation_save(const struct generation *g, struct buf *out);
void generation_load(struct generation *g, struct bytes_in *in);
/* The same for the kept inodes. */
void generation_save_kept(const struct generation *g, struct buf *out);
void generation_load_kept(struct generation *g, struct bytes_in *in);

void generation_finish(struct generation *g);

#endif
