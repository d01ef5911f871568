/* SPDX-License-Identifier: MIT */
/* Converts the log and the store of "the old release": commit a6dedb8, before 1.0.0.
 *
 * Its log entries cannot be translated one by one, because the current state machine
 * would move different keys and assign different tokens. They are applied to a replica
 * of the old state machine instead, and the result becomes the initial snapshot of a
 * new log. Uncommitted entries are applied too. If the first leader lacks them, the
 * node that has them discards its log (ring/log/moved.c).
 *
 * Thread: any; blocks. */
#ifndef RING_MIGRATE_MIGRATE_H
#define RING_MIGRATE_MIGRATE_H

#include "ring/ring.h"

struct ring_migration;

struct ring_migration *ring_migration_create(void);
void ring_migration_destroy(struct ring_migration *m);

/* Load one row of the old store: a key, the state machine's metadata, or the snapshot's
 * metadata. An empty store has none of them. The bytes are copied. Each function
 * returns 0 or -EBADMSG. */
int ring_migration_load_key(struct ring_migration *m, const void *bytes,
			    size_t len);
int ring_migration_load_meta(struct ring_migration *m, const void *bytes,
			     size_t len);
int ring_migration_load_snapshot(struct ring_migration *m, const void *bytes,
				 size_t len);

struct ring_migration_ids {
	struct gossip_id node;
	struct gossip_id old_cluster, new_cluster;
};

/* Replay the log in from/wal, which must be a copy, because a torn last write is
 * truncated. Then create to/wal and to/store, unless the log never had an entry.
 *
 * Returns 0, or a negative errno with errmsg: -EUCLEAN if the log is damaged or
 * missing, or an I/O error such as -ENOSPC. */
int ring_migration_run(struct ring_migration *m, const char *from,
		       const char *to, const struct ring_migration_ids *ids,
		       char errmsg[RING_ERRMSG_SIZE]);

size_t ring_migration_n_keys(const struct ring_migration *m);
/* Get the name of a node, borrowed from m; NULL if the log does not know it. */
const char *ring_migration_node_name(const struct ring_migration *m,
				     const struct gossip_id *node);

#endif
