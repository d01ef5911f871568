/* SPDX-License-Identifier: MIT */
/* Converts the log and the store of release a6dedb8, "the old release" here.
 *
 * Its entries cannot be translated one by one: today's machine would move other
 * keys for them, and give out other tokens. So they are applied to a machine
 * that acts as the old one did, and the result becomes the snapshot with which a
 * new log begins. Entries that no majority had are applied, too. If the first
 * leader lacks them, the node that has them gives up its log (ring/log/moved.c).
 *
 * Thread: any; blocks. */
#ifndef RING_MIGRATE_MIGRATE_H
#define RING_MIGRATE_MIGRATE_H

#include "ring/ring.h"

struct ring_migration;

struct ring_migration *ring_migration_create(void);
void ring_migration_destroy(struct ring_migration *m);

/* Add what the old store has: the record of each key, and, unless the store is
 * empty, the machine's meta and that of the snapshot. Everything is copied. 0
 * or -EBADMSG. */
int ring_migration_key(struct ring_migration *m, const void *bytes, size_t len);
int ring_migration_meta(struct ring_migration *m, const void *bytes,
			size_t len);
int ring_migration_snapshot(struct ring_migration *m, const void *bytes,
			    size_t len);

struct ring_migration_ids {
	struct gossip_id node;
	struct gossip_id old_cluster, new_cluster;
};

/* Apply the log in from/wal, which must be a copy: a torn end is cut off. Then
 * write wal and store into the folder to, unless the log never had an entry.
 *
 * 0; else errmsg is filled: -EUCLEAN, -ENOENT, -ENOSPC, ... */
int ring_migration_run(struct ring_migration *m, const char *from,
		       const char *to, const struct ring_migration_ids *ids,
		       char errmsg[RING_ERRMSG_SIZE]);

size_t ring_migration_n_keys(const struct ring_migration *m);
/* Get the name of a node, borrowed from m; NULL if the log does not know it. */
const char *ring_migration_name(const struct ring_migration *m,
				const struct gossip_id *node);

#endif
