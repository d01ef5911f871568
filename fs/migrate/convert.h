/* SPDX-License-Identifier: MIT */
/* Converts a node's log, store and member list from the release before 1.0.0 (commit
 * a6dedb8). The conversion blocks and forks, so the process must be single-threaded. */
#ifndef FS_MIGRATE_CONVERT_H
#define FS_MIGRATE_CONVERT_H

#include "ring/migrate/migrate.h"

struct conversion {
	const char *from; /* the old state directory; only read */
	const char *log;  /* a directory with a copy of from/wal */
	const char *to;	  /* where wal, store and gossip are created */
	struct ring_migration_ids ids;
	size_t n_keys, n_members; /* output */
	bool has_lost_members;	  /* output: the members file is damaged */
};

/* Get the id that the cluster has after the conversion. Every node derives the same
 * one. It differs from the old id, so that nodes of the two releases reject each
 * other's messages instead of misreading them. */
void convert_cluster_id(const struct gossip_id *old, struct gossip_id *out);

/* Convert the data, and check that this release can read the result. Returns 0, or a
 * negative errno with errmsg: -EUCLEAN for damaged data, -ELIBACC if liblmdb is
 * missing, or an I/O error such as -ENOSPC. */
int convert_run(struct conversion *c, char errmsg[RING_ERRMSG_SIZE]);

#endif
