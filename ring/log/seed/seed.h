/* SPDX-License-Identifier: MIT */
/* A log that begins with a snapshot instead of a first entry: that of a cluster
 * which is restored from a backup, or converted from another format.
 *
 * Thread: any; blocks. */
#ifndef RING_LOG_SEED_H
#define RING_LOG_SEED_H

#include "ring/disk/store.h"
#include "ring/log/group.h"
#include "ring/ring.h"

struct group_seed {
	const char *dir; /* has neither a log nor a store */
	struct gossip_id cluster, node;
	uint64_t server; /* raft id; 0: a new one */
	uint32_t generation;
	uint64_t term;	/* the current one; at least SEED_TERM */
	uint64_t index; /* of the snapshot, and of its machine; above 1 */
	/* The servers, as the library encodes them. Empty: this server is the
	 * only one. */
	struct buf configuration;
};

/* Write the log and the store, durably. batch has the records and the meta of
 * the machine, and is given its snapshot here.
 *
 * 0; else errmsg is filled, and dir may have a part of both: -ENOSPC, -EIO, ...;
 * -EUCLEAN: the configuration is malformed. */
int group_seed(const struct group_seed *seed, struct store_batch *batch,
	       char errmsg[RING_ERRMSG_SIZE]);

#endif
