/* SPDX-License-Identifier: MIT */
/* Converts the data of a node of release a6dedb8: its log, its store, and the
 * members that it knows. Thread: the only one; blocks. */
#ifndef FS_MIGRATE_CONVERT_H
#define FS_MIGRATE_CONVERT_H

#include "ring/migrate/migrate.h"

struct conversion {
	const char *from; /* the old state; it is only read */
	const char *log;  /* a folder with a copy of from/wal */
	const char *to;	  /* gets wal, store and gossip */
	struct ring_migration_ids ids;
	size_t n_keys, n_members; /* output */
	bool has_lost_members;	  /* output: the members file is damaged */
};

/* Get the id that the cluster has after the conversion. Every node derives the
 * same one. It differs from the old id, because the two releases would take each
 * other's messages for their own. */
void convert_cluster_id(const struct gossip_id *old, struct gossip_id *out);

/* Convert, and check that today's code reads the result. 0; else errmsg is
 * filled: -EUCLEAN, -ELIBACC, -ENOSPC, ... */
int convert_run(struct conversion *c, char errmsg[RING_ERRMSG_SIZE]);

#endif
